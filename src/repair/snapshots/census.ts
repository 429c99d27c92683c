/**
 * Counts the files of a snapshot that are lost or have one copy, from the catalogues and caches of the
 * reachable peers. The owners of a segment are asked first, and all others only for what these lack.
 *
 * When a member has gone away or come back, one peer counts each snapshot: the first on the ring from its root that
 * is not away. Its report has the result, so a status costs no count.
 */
import { sleep, type Clock } from '../../base/clock.ts';
import { groupBy } from '../../base/collections/group-by.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import { ownersOfCopies, hasSecondCopy } from '../../base/model/copies.ts';
import { riskText, type SnapshotRisk } from '../../base/model/snapshot-risk.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import { segmentKeysOf, type SegmentKey } from '../../cache/segment-cache.ts';
import type { RepairNetwork } from '../repair-network.ts';
import { MergedCatalogue, type CatalogueNetwork } from '../verify/merged-catalogue.ts';
import { firstOnRing } from '../../base/model/stand-ins.ts';
import {
  groupsOf,
  type SnapshotGroup,
  type KeptSnapshot,
  type SnapshotView,
} from './kept-snapshots.ts';
import { Patrol } from './patrol.ts';
import { spacesOf } from '../../cache/sharing/shared-spaces.ts';
import type { Owners } from '../../base/model/placement.ts';

export interface CensusOptions extends SnapshotView {
  readonly network: CatalogueNetwork & Pick<RepairNetwork, 'holds'>;
  readonly recountEverywhere: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface CopyCount extends Pick<SnapshotRisk, 'lostFiles' | 'singleCopyFiles'> {
  /** Some of the lost files whose names are known. */
  readonly examples: readonly string[];
  /** Members that were left out, because they cannot be reached or have failed to respond. */
  readonly unasked: readonly PeerId[];
}

type Counted = Pick<KeptSnapshot, 'space' | 'fileCount'>;

interface CountedFile {
  readonly record: FileRecord;
  /** By the space of a snapshot: the peers that have its record. */
  readonly homeCounts: Map<string, number>;
  /** 1 or 2: further copies are not looked for. */
  readonly wantedCount: number;
  readonly segments: readonly { readonly key: SegmentKey; readonly holders: Set<PeerId> }[];
}

/** Segments and records that are counted together. */
const BATCH_MAX_COUNT = 1000;
const EXAMPLE_MAX_COUNT = 10;
/** The rescue of a small snapshot is over by then. */
const SETTLE_MS = 1000;
/** So many rounds wait for a member that does not respond and is not suspect: it may be restarting. */
const PATIENT_ROUND_COUNT = 3;

export class Census {
  readonly #options: CensusOptions;
  readonly #patrol: Patrol;
  /** By space. */
  readonly #risks = new Map<string, SnapshotRisk>();

  constructor(options: CensusOptions) {
    this.#options = options;
    this.#patrol = new Patrol({ ...options, round: (...given) => this.#round(...given) });
  }

  /** Of the snapshots that this peer counts. */
  risks(): SnapshotRisk[] {
    if (this.#risks.size === 0) return [];
    return this.#own().flatMap(({ space }) => this.#risks.get(space) ?? []);
  }

  request(isInOrder?: boolean): void {
    // Another peer may count these snapshots from now on, and has to find what this one has found.
    if (isInOrder && !this.#patrol.isAtRest) this.#options.recountEverywhere();
    this.#patrol.request(isInOrder);
  }

  close(): void {
    this.#patrol.close();
  }

  async count(snapshot: Counted): Promise<CopyCount> {
    const [[, count]] = (await this.#countAll({ name: snapshot.space, snapshots: [snapshot] })) as [
      [Counted, CopyCount],
    ];
    return count;
  }

  async #countAll<Snapshot extends Counted>(
    { name, snapshots }: SnapshotGroup<Snapshot>,
    signal?: StopSignal,
  ): Promise<[Snapshot, CopyCount][]> {
    const placement = this.#options.placement();
    const catalogue = new MergedCatalogue([name], this.#options.network, placement);
    const counts = snapshots.map((snapshot) => ({
      snapshot,
      lostFiles: snapshot.fileCount,
      singleCopyFiles: 0,
      examples: [] as string[],
    }));
    let batch: CountedFile[] = [];
    let batchCount = 0;
    const countBatch = async (): Promise<void> => {
      signal?.throwIfAborted();
      await this.#findHolders(batch, catalogue.unread);
      for (const { record, homeCounts, wantedCount, segments } of batch) {
        const holderCount = segments.reduce(
          (min, { holders }) => Math.min(min, holders.size),
          Infinity,
        );
        for (const count of counts) {
          const homeCount = homeCounts.get(count.snapshot.space);
          if (homeCount === undefined) continue;
          const least = Math.min(homeCount, holderCount);
          if (least > 0) count.lostFiles -= 1;
          else if (count.examples.length < EXAMPLE_MAX_COUNT) count.examples.push(record.path);
          if (least > 0 && least < wantedCount) count.singleCopyFiles += 1;
        }
      }
      [batch, batchCount] = [[], 0];
    };
    let lastPath: string | undefined;
    /** Of that path, by space. It comes again while some peer has a further joint record of it. */
    const versions = new Map<string, CountedFile>();
    for await (const { path, records } of catalogue.files()) {
      if (path !== lastPath) versions.clear();
      if (path !== lastPath && batchCount >= BATCH_MAX_COUNT) await countBatch();
      lastPath = path;
      for (const record of records.values()) {
        let added: CountedFile | undefined;
        for (const space of spacesOf(record)) {
          const file = versions.get(space) ?? (added ??= countedFileOf(record, placement));
          versions.set(space, file);
          file.homeCounts.set(space, (file.homeCounts.get(space) ?? 0) + 1);
        }
        if (!added) continue;
        batch.push(added);
        batchCount += Math.max(1, added.segments.length);
      }
    }
    await countBatch();
    return counts.map(({ snapshot, ...count }) => [
      snapshot,
      { ...count, unasked: [...catalogue.unread] },
    ]);
  }

  /** @param unasked gets the peers that fail */
  async #findHolders(files: readonly CountedFile[], unasked: Set<PeerId>): Promise<void> {
    const placement = this.#options.placement();
    const segments = files.flatMap((file) => file.segments.map((each) => ({ ...each, ...file })));
    const ask = async (peer: PeerId, asked: typeof segments): Promise<void> => {
      if (unasked.has(peer) || asked.length === 0) return;
      const keys = asked.map(({ key }) => key);
      const held = await this.#options.network
        .holds(peer, keys)
        .catch(() => void unasked.add(peer));
      for (const [at, { holders }] of asked.entries()) if (held?.[at] === true) holders.add(peer);
    };
    const byOwner = groupBy(segments, ({ record, key: { path, index } }) => {
      const owners = ownersOfCopies(
        placement,
        { path, index, segmented: record.segmented },
        record,
      );
      return owners.slice(0, record.replicaCount + 1);
    });
    await Promise.all([...byOwner].map(([peer, owned]) => ask(peer, owned)));
    const short = segments.filter(({ holders, wantedCount }) => holders.size < wantedCount);
    await Promise.all(placement.members.map((peer) => ask(peer, short)));
  }

  async #round(failureCount: number, signal: StopSignal): Promise<boolean> {
    const { clock, isAway } = this.#options;
    await sleep(clock, SETTLE_MS, signal);
    const own = this.#own();
    for (const space of this.#risks.keys())
      if (!own.some((snapshot) => snapshot.space === space)) this.#risks.delete(space);
    let isInOrder = true;
    for (const group of groupsOf(own))
      for (const [snapshot, count] of await this.#countAll(group, signal)) {
        const { lostFiles, singleCopyFiles, unasked } = count;
        if (lostFiles + singleCopyFiles === 0) {
          this.#risks.delete(snapshot.space);
          continue;
        }
        isInOrder = false;
        if (failureCount < PATIENT_ROUND_COUNT && !unasked.every(isAway)) continue;
        const { root, id, fileCount, space } = snapshot;
        this.#note(space, { root, id, fileCount, lostFiles, singleCopyFiles });
      }
    return isInOrder;
  }

  #note(space: string, risk: SnapshotRisk): void {
    const { snapshots, logger } = this.#options;
    // The records of a snapshot that was removed during the count are gone.
    if (!snapshots().some((snapshot) => snapshot.space === space)) return;
    if (risk.lostFiles > (this.#risks.get(space)?.lostFiles ?? 0)) logger.warn(riskText(risk));
    this.#risks.set(space, risk);
  }

  #own(): KeptSnapshot[] {
    const { self, snapshots, isAway } = this.#options;
    const placement = this.#options.placement();
    return snapshots().filter(({ root }) => {
      const place = { path: root, index: 0, segmented: true };
      return firstOnRing(placement, place, 1, (peer) => !isAway(peer))[0] === self;
    });
  }
}

function countedFileOf(record: FileRecord, placement: Owners): CountedFile {
  const segments = [...segmentKeysOf(record)].map((key) => ({ key, holders: new Set<PeerId>() }));
  const wantedCount = hasSecondCopy(record, placement) ? 2 : 1;
  return { record, homeCounts: new Map(), wantedCount, segments };
}
