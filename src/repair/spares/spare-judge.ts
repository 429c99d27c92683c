/**
 * Drops those of some copies on this peer that are spare (`spare-rule.ts`), and tells other peers what this one keeps.
 *
 * Each record of the version has its own copies, and a copy has to be spare by all of them. The records are those of
 * all peers near the file, and that of a snapshot which has let go of the copy. Without any, a segment that was read
 * through has one copy. So has a version that a check has ended, and one in a directory with snapshots, which
 * lease the copies that they need. Any other loaded one waits for its record.
 *
 * A copy also stays
 * - while it is leased, and if a load has ended since its records were read, which may have asked for more copies;
 * - unless the owners respond under the same ring. A pinned copy needs owners at which it is pinned too;
 * - if an owner runs a release that cannot tell;
 * - if this peer has promised it meanwhile (`promised-segments.ts`).
 */
import { type Call, gather } from '../../base/calls/peer-call.ts';
import { groupBy } from '../../base/collections/group-by.ts';
import { RingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Copies } from '../../base/model/copies.ts';
import type { RepairPlacement } from '../../base/model/repair-placement.ts';
import type { FileCatalog, FileRecord } from '../../cache/file-catalog.ts';
import type { KeptCopies, KeptCopy, SegmentKey } from '../../cache/segment-cache.ts';
import { PromisedSegments } from '../../cache/snapshots/promised-segments.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { changesWithin } from '../../cluster/state/records/change-search.ts';
import { peersNearFile, recordsNear } from '../../versions/loads/records-near.ts';
import { peersOn } from '../ring-moves.ts';
import { isSpare, type Ownership, ownershipOf } from './spare-rule.ts';

export interface KeptRequest {
  readonly epoch: number;
  readonly keys: readonly SegmentKey[];
}

/** For each segment. Null: the peer lacks it. */
export type KeptReply = readonly ('pinned' | 'cached' | null)[];

export interface SpareJudgeOptions {
  readonly self: PeerId;
  readonly copies: KeptCopies;
  readonly catalog: Pick<FileCatalog, 'getAll'>;
  readonly calls: {
    readonly records: Pick<Call<readonly string[], readonly FileRecord[]>, 'ask'>;
    readonly repairKept: Pick<Call<KeptRequest, KeptReply>, 'ask'>;
  };
  readonly ring: { repairPlacement(): RepairPlacement };
  readonly state: { readonly current: ClusterState };
}

type Layout = Copies & Pick<FileRecord, 'segmented'>;

export interface Suspect {
  readonly key: SegmentKey;
  /** Of the snapshot that has let go of the copy. Absent: only a pinned copy is judged. */
  readonly released?: Layout;
}

export interface Judged {
  readonly droppedCount: number;
  /** Their owners lack them, or their records. */
  readonly lacked: readonly Suspect[];
  /** A peer has not responded, or the cluster has changed. */
  readonly unknown: readonly Suspect[];
}

interface Case extends KeptCopy {
  readonly suspect: Suspect;
  /** By each record. */
  readonly ownerships: Ownership[];
  readonly keepers: Set<PeerId>;
  isUnknown: boolean;
}

const READ_THROUGH: Layout = { replicaCount: 1, segmented: true };

export class SpareJudge {
  readonly #options: SpareJudgeOptions;
  readonly #promised = new PromisedSegments();

  constructor(options: SpareJudgeOptions) {
    this.#options = options;
  }

  /** @throws overloaded if this peer has another ring, or does not know yet what it protects */
  async kept({ epoch, keys }: KeptRequest): Promise<KeptReply> {
    const { copies, ring } = this.#options;
    await copies.confirm();
    if (!copies.isKnown() || ring.repairPlacement().epoch !== epoch)
      throw new RingloadError('overloaded', 'this peer has another state of the cluster');
    return keys.map((key) => {
      this.#promised.promise(key);
      const copy = copies.find(key);
      return copy ? (copy.isPinned ? 'pinned' : 'cached') : null;
    });
  }

  async judge(suspects: readonly Suspect[]): Promise<Judged> {
    const { self, copies, state } = this.#options;
    const [ring, before] = [this.#options.ring.repairPlacement(), state.current];
    // A member that drains is no owner of anything, and takes its copies along.
    if (!peersOn(ring).includes(self)) return { droppedCount: 0, lacked: [], unknown: [] };
    if (!copies.isKnown()) return { droppedCount: 0, lacked: [], unknown: suspects };
    const strays = await this.#straysAmong(suspects, ring);
    return this.#promised.during(async (isPromised) => {
      await this.#askOwners(strays, ring);
      const { epoch, loadedPaths } = state.current;
      const isSame = epoch === ring.epoch && loadedPaths === before.loadedPaths && copies.isKnown();
      const [lacked, unknown]: [Suspect[], Suspect[]] = [[], []];
      const drops: Promise<boolean>[] = [];
      for (const { suspect, ownerships, keepers, isUnknown } of strays) {
        if (!isSame || isUnknown || isPromised(suspect.key)) unknown.push(suspect);
        else if (ownerships.length > 0 && ownerships.every((it) => isSpare(it, keepers)))
          drops.push(copies.drop(suspect.key));
        else lacked.push(suspect);
      }
      return { droppedCount: (await Promise.all(drops)).filter(Boolean).length, lacked, unknown };
    });
  }

  /** The copies that no record wants on this peer. Most others need no request, and many no record. */
  async #straysAmong(suspects: readonly Suspect[], ring: RepairPlacement): Promise<Case[]> {
    const { self, copies, catalog, calls, state } = this.#options;
    const isEnded = ({ path, version }: SegmentKey): boolean =>
      changesWithin(state.current.changes, [path]).some(
        (it) => it.isSeen && it.version === version,
      );
    const hasSnapshots = ({ path }: SegmentKey): boolean =>
      state.current.snapshots.covering(path).length > 0;
    const ownership = ({ key: { path, index } }: Suspect, layout: Layout): Ownership =>
      ownershipOf(self, ring, { path, index, segmented: layout.segmented }, layout);
    const isAlwaysOwn = (suspect: Suspect): boolean =>
      ownership(suspect, READ_THROUGH).isOwn &&
      (suspect.key.index === 0 || ownership(suspect, { replicaCount: 1, segmented: false }).isOwn);
    const mayBeStray = ({ ownerships }: Case): boolean => !ownerships.some(({ isOwn }) => isOwn);
    const pathsOf = (cases: readonly Case[]): string[] => [
      ...new Set(cases.map(({ suspect }) => suspect.key.path)),
    ];
    const withRecords = (cases: Case[], records: readonly (FileRecord | undefined)[]): Case[] => {
      const known = records.filter((record) => record !== undefined);
      const byPath = Map.groupBy(known, ({ path }) => path);
      for (const { suspect, ownerships } of cases)
        for (const record of byPath.get(suspect.key.path) ?? [])
          if (isRecordOf(suspect.key, record)) ownerships.push(ownership(suspect, record));
      return cases.filter(mayBeStray);
    };
    let cases = suspects.flatMap((suspect): Case | [] => {
      const { key, released } = suspect;
      const copy = copies.find(key);
      if (!copy || copy.isLeased || !(copy.isPinned || released) || isAlwaysOwn(suspect)) return [];
      const ownerships = released ? [ownership(suspect, released)] : [];
      return { ...copy, suspect, ownerships, keepers: new Set(), isUnknown: false };
    });
    cases = withRecords(cases, await catalog.getAll(pathsOf(cases)));
    const { found, heard } = await recordsNear(calls.records, ring, pathsOf(cases));
    const records = found.map(({ record }) => record);
    return withRecords(cases, records).filter((each) => {
      const { suspect, ownerships, isLoaded } = each;
      each.isUnknown = !peersNearFile(ring, suspect.key.path).every((peer) => heard.has(peer));
      if (
        ownerships.length === 0 &&
        (!isLoaded || isEnded(suspect.key) || hasSnapshots(suspect.key))
      )
        ownerships.push(ownership(suspect, READ_THROUGH));
      return mayBeStray(each);
    });
  }

  async #askOwners(
    strays: readonly Case[],
    { epoch, isReachable }: RepairPlacement,
  ): Promise<void> {
    const { calls } = this.#options;
    const byOwner = groupBy(strays, ({ ownerships, isUnknown }) =>
      isUnknown ? [] : [...new Set(ownerships.flatMap(({ owners }) => owners))],
    );
    const { responses } = await gather([...byOwner.keys()].filter(isReachable), (owner) => {
      const keys = byOwner.get(owner)?.map(({ suspect }) => suspect.key) ?? [];
      return calls.repairKept.ask(owner, { epoch, keys });
    });
    for (const [owner, asked] of byOwner) {
      const reply = responses.get(owner);
      for (const [at, each] of asked.entries()) {
        if (!reply) each.isUnknown = true;
        else if (each.isPinned ? reply[at] === 'pinned' : reply[at]) each.keepers.add(owner);
      }
    }
  }
}

function isRecordOf({ version, segmentSizeBytes }: SegmentKey, record: FileRecord): boolean {
  return record.version === version && record.segmentSizeBytes === segmentSizeBytes;
}
