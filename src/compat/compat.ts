/**
 * All that the stored data of earlier releases and a cluster before format 7 need of the log of changes.
 * The other folders know only that log: this one translates to it, and the simulators run without.
 */
import type { Clock } from '../base/clock.ts';
import type { PeerId } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import type { FileCatalog } from '../cache/file-catalog.ts';
import type { ClusterParts } from '../coordination/cluster-parts.ts';
import type { Command } from '../cluster/state/commands.ts';
import { CHANGES_FORMAT, type ChangeDraft } from '../cluster/state/records/changes.ts';
import type { LaterWrites } from '../read/snapshots/later-writes.ts';
import type { ChangeQueue } from '../versions/change-queue.ts';
import { GoneWriters } from './gone-writers.ts';
import { SnapshotWrites } from './later-writes/snapshot-writes.ts';
import { WrittenSources } from './later-writes/written-sources.ts';
import { unorderedIn, type JournalEntry } from './old-journal.ts';
import { NOTE_CALLS, OldNotes, type WriteNote } from './old-notes.ts';
import { OldWitnesses } from './old-witnesses.ts';
import { StoredMarks } from './stored-marks.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { rootsOf } from '../cluster/state/records/job-record.ts';
import { RootSet } from '../cluster/state/root-set.ts';

export interface OldFiles {
  readonly notes: readonly WriteNote[];
  /** Paths of writes that some member has missed. */
  readonly unsent: readonly string[];
  readonly journal: readonly JournalEntry[];
  /** Removes both from the disk. */
  readonly removeUnsent: () => Promise<void>;
}

export interface CompatOptions {
  readonly cluster: ClusterParts;
  readonly files: OldFiles;
  readonly catalog: FileCatalog;
  /** What the serving threads share. */
  readonly shared: { forget(path: string): void };
  readonly clock: Clock;
  readonly logger: Logger;
}

export class Compat {
  readonly #options: CompatOptions;
  readonly #notes: OldNotes;
  readonly #witnesses: OldWitnesses;
  readonly #writers: GoneWriters;
  #marks: StoredMarks | undefined;

  constructor(options: CompatOptions) {
    const { cluster, files } = options;
    this.#options = options;
    this.#notes = new OldNotes(cluster.bindCalls(NOTE_CALLS).notes, files.notes);
    this.#witnesses = new OldWitnesses(options);
    this.#writers = new GoneWriters(cluster, options.clock);
    this.#followFrees();
  }

  /** Enters the stored writes that the log lacks. It waits until the state has this start, and so is current. */
  orderUnsent(queue: Pick<ChangeQueue, 'addPatiently'>): void {
    const { cluster, files } = this.#options;
    const { id, generation } = cluster.announcement;
    if (files.unsent.length + files.journal.length === 0) return;
    const unfollow = cluster.state.onChange((state) => {
      if (state.members.get(id)?.generation !== generation) return;
      unfollow();
      const changes = [
        ...files.unsent.map((path) => this.#changeOf(state, path)),
        ...unorderedIn(files.journal, cluster.changes),
      ];
      void queue.addPatiently(changes).then(files.removeUnsent);
    });
  }

  laterWrites(): LaterWrites {
    const { cluster, catalog, shared, logger } = this.#options;
    const { self, calls, proposer } = cluster;
    const marks = (this.#marks = new StoredMarks({
      ...cluster,
      writes: new SnapshotWrites(cluster.changes, logger),
      catalog,
      logger,
      others: () => this.#others(),
      scanAt: calls.scan.ask,
      isLeading: () => cluster.leader() === self,
      commit: (command) => proposer.commitAsLeader(command as unknown as Command),
      forget: (path) => shared.forget(path),
    }));
    return {
      has: (snapshot, path) => marks.has(snapshot, path),
      hasAny: (snapshot, root) => marks.hasAny(snapshot, root),
      list: (snapshot, request) => marks.list(snapshot, request),
      readerOf: (options, files) => new WrittenSources(marks, options, files),
    };
  }

  learnNotes(): Promise<void> {
    return this.#notes.learnFrom(this.#others());
  }

  isWrittenSince(submittedMs: number, path: string): boolean {
    return this.#notes.isWrittenSince(submittedMs, path);
  }

  async close(): Promise<void> {
    this.#writers.close();
    await Promise.all([this.#marks?.close(), this.#witnesses.close()]);
  }

  /** The record of a file that may have been loaded since its write is compared, and not dropped. */
  #changeOf({ jobs }: ClusterState, path: string): ChangeDraft {
    const isLoadedSince = [...jobs.values()].some(
      ({ spec, createdAtMs }) =>
        RootSet.of(rootsOf(spec)).covers(path) && !this.#notes.isWrittenSince(createdAtMs, path),
    );
    return { kind: 'removal', path, ...(isLoadedSince && { isDeep: true }) };
  }

  #others(): PeerId[] {
    const { self, members, isReachable } = this.#options.cluster.ring.readPlacement();
    return members.filter((peer) => peer !== self && isReachable(peer));
  }

  #followFrees(): void {
    const { cluster } = this.#options;
    let before = cluster.state.current;
    cluster.state.onChange((state) => {
      const { lastFree, format } = before;
      // Such frees have no number in the log.
      if (format < CHANGES_FORMAT && state.lastFree > lastFree) {
        const roots = state.frees.flatMap(({ number, path }) => (number > lastFree ? path : []));
        cluster.changes.notice({ roots });
      }
      before = state;
    });
  }
}
