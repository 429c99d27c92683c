/**
 * The marks that every catalogue has in format 6, one for each file that was written below the root of a
 * snapshot. That log forgets these paths when it folds, and peers take the marks from each other.
 *
 * So until the cluster uses format 7, this peer keeps marks too, and readers get them beside the changes.
 * Then the leader brings its marks into the log, and all peers delete theirs.
 */
import { errorFields } from '../base/errors.ts';
import type { PeerId } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import {
  nameOf,
  type FileCatalog,
  type FileRecord,
  type ScanRequest,
} from '../cache/file-catalog.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { CHANGES_FORMAT, type Change } from '../cluster/state/records/changes.ts';
import { snapshotRoots } from '../cluster/state/snapshots/snapshot-record.ts';
import { mergeRuns } from '../read/snapshots/runs.ts';
import { recordsBelow, scanIn } from '../read/snapshots/spaces.ts';
import type { Write } from './later-writes/later-write.ts';
import type { LoggedWrites } from './later-writes/snapshot-writes.ts';
import { isAmong } from '../stores/path.ts';
import type { ChangesInForce } from '../versions/changes-in-force.ts';
import { hasStoredMarks, type ImportCommand } from './old-log.ts';

export interface StoredMarksOptions {
  readonly state: { readonly current: ClusterState; onChange(listener: () => void): () => void };
  readonly changes: Pick<ChangesInForce, 'since' | 'onChange'>;
  /** Those that the changes have. */
  readonly writes: LoggedWrites;
  readonly catalog: Pick<FileCatalog, 'getAll' | 'putAll' | 'deleteAll' | 'scan'>;
  /** Other members that are reachable, those first that have been members for longest. */
  readonly others: () => readonly PeerId[];
  readonly scanAt: (peer: PeerId, request: ScanRequest) => Promise<readonly FileRecord[]>;
  readonly isLeading: () => boolean;
  readonly commit: (command: ImportCommand) => Promise<unknown>;
  /** Drops what is remembered of a file that has got a mark from another peer. */
  readonly forget: (path: string) => void;
  readonly logger: Logger;
}

const SPACE = '!';
const SOURCE_MAX_COUNT = 3;
/** Marks in one command. */
const IMPORT_MAX_COUNT = 64;

export class StoredMarks implements LoggedWrites {
  readonly #options: StoredMarksOptions;
  readonly #unsubscribe: (() => void)[];
  /** Changes of the marks, one after the other. */
  #stored: Promise<void> = Promise.resolve();
  #takeover: Promise<void> | undefined;
  #ending: Promise<void> | undefined;
  #isEnded = false;

  constructor(options: StoredMarksOptions) {
    const { changes, state } = options;
    this.#options = options;
    this.#note(changes.since(0).files);
    this.#unsubscribe = [
      changes.onChange(({ files, marks }) => {
        // The log has folded changes that this peer has not seen one by one.
        if (marks.length > 0) this.#takeover = undefined;
        this.#note(files);
      }),
      state.onChange(() => this.#follow()),
    ];
    this.#follow();
  }

  async has(...file: Parameters<LoggedWrites['has']>): Promise<boolean> {
    return (await this.#isMarked(...file)) || this.#options.writes.has(...file);
  }

  hasAny(...directory: Parameters<LoggedWrites['hasAny']>): boolean {
    const { state, writes } = this.#options;
    return hasStoredMarks(state.current) || writes.hasAny(...directory);
  }

  leftAt(path: string): ReturnType<LoggedWrites['leftAt']> {
    return this.#options.writes.leftAt(path);
  }

  async #isMarked(...[snapshot, path]: Parameters<LoggedWrites['has']>): Promise<boolean> {
    const { state, catalog } = this.#options;
    if (!hasStoredMarks(state.current)) return false;
    await this.#untilKnown();
    const [mark] = await catalog.getAll([nameOf({ path, space: SPACE })]);
    return numberOf(mark) >= snapshot.number;
  }

  async list(...[snapshot, request]: Parameters<LoggedWrites['list']>) {
    const { state, catalog, writes } = this.#options;
    if (!hasStoredMarks(state.current)) return writes.list(snapshot, request);
    await this.#untilKnown();
    const page = await catalog.scan(scanIn(SPACE, request));
    const items = page.flatMap((it) => (numberOf(it) >= snapshot.number ? { path: it.path } : []));
    const run = await writes.list(snapshot, request);
    const stored = { items, end: page[request.limit - 1]?.path };
    return { ...mergeRuns([run, stored], request.limit), trees: run.trees };
  }

  async close(): Promise<void> {
    this.#isEnded = true;
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    await Promise.all([this.#stored, this.#ending]);
  }

  #note(changes: readonly Change[]): void {
    const { current } = this.#options.state;
    if (current.lastSnapshot === 0 || current.format >= CHANGES_FORMAT) return;
    const roots = snapshotRoots(current);
    const marks = changes.flatMap(({ path, afterSnapshot }: Change & Write) =>
      afterSnapshot && isAmong(roots, path) ? markOf(path, afterSnapshot) : [],
    );
    if (marks.length > 0) void this.#store(marks);
  }

  async #untilKnown(): Promise<void> {
    await (this.#takeover ?? this.#takeOver());
    await this.#stored;
  }

  /** From all sources, since any of them may be new itself. If none has responded, the next call tries again. */
  #takeOver(): Promise<void> | undefined {
    const { state, others, scanAt, forget } = this.#options;
    const sources = state.current.changes.marks.length > 0 ? others() : [];
    if (sources.length === 0) return undefined;
    const takeFrom = async (peer: PeerId): Promise<void> => {
      for await (const marks of recordsBelow((request) => scanAt(peer, request), SPACE)) {
        await this.#store(marks);
        for (const { path } of marks) forget(path);
      }
    };
    const ends = Promise.allSettled(sources.slice(0, SOURCE_MAX_COUNT).map(takeFrom));
    return (this.#takeover = ends.then((all) => {
      if (all.every(({ status }) => status === 'rejected')) this.#takeover = undefined;
    }));
  }

  #store(marks: readonly FileRecord[]): Promise<void> {
    const { catalog, logger } = this.#options;
    const store = async (): Promise<void> => {
      const known = await catalog.getAll(marks.map(nameOf));
      const newer = marks.filter((mark, at) => numberOf(mark) > numberOf(known[at]));
      await catalog.putAll(newer.sort((a, b) => numberOf(a) - numberOf(b)));
    };
    return (this.#stored = this.#stored.then(store).catch((thrown: unknown) => {
      this.#takeover = undefined;
      logger.warn('writes below a snapshot were not marked', errorFields(thrown));
    }));
  }

  /** What fails is tried again at the next change of the state. */
  #follow(): void {
    const { state, isLeading, logger } = this.#options;
    if (state.current.format < CHANGES_FORMAT || this.#isEnded || this.#ending) return;
    const isImporting = hasStoredMarks(state.current);
    if (isImporting && !isLeading()) return;
    this.#ending = (isImporting ? this.#import() : this.#delete()).then(
      () => {
        this.#ending = undefined;
        this.#follow();
      },
      (thrown: unknown) => {
        this.#ending = undefined;
        logger.warn('the marks of writes are not in the log yet', errorFields(thrown));
      },
    );
  }

  async #import(): Promise<void> {
    const { commit } = this.#options;
    await this.#untilKnown();
    for await (const page of this.#pages()) {
      for (let at = 0; at < page.length; at += IMPORT_MAX_COUNT) {
        const marks = page.slice(at, at + IMPORT_MAX_COUNT);
        const files = marks.map((mark) => [mark.path, numberOf(mark)] as const);
        await commit({ kind: 'changes.import', files, isLast: false });
      }
    }
    if (!this.#isEnded) await commit({ kind: 'changes.import', files: [], isLast: true });
  }

  async #delete(): Promise<void> {
    await this.#stored;
    for await (const page of this.#pages()) await this.#options.catalog.deleteAll(page.map(nameOf));
    this.#isEnded = true;
  }

  async *#pages(): AsyncGenerator<readonly FileRecord[]> {
    for await (const page of recordsBelow((scan) => this.#options.catalog.scan(scan), SPACE)) {
      if (this.#isEnded) return;
      yield page;
    }
  }
}

function markOf(path: string, number: number): FileRecord {
  const nothing = { sizeBytes: 0, mtimeMs: 0, segmentSizeBytes: 1, segmented: true };
  return { path, space: SPACE, version: String(number), replicaCount: 1, ...nothing };
}

function numberOf(mark: FileRecord | undefined): number {
  return Number(mark?.version ?? 0);
}
