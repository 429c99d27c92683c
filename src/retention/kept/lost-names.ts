/**
 * The last resort for records that a kept path has lost, and that no witness can confirm
 * (`witnessed-names.ts`). It *guesses* the records, in three tries:
 * - from the records of witnesses, and for a snapshot also from the plain records;
 * - from these together with a listing of the store;
 * - from the listing alone, because those records may be outdated.
 *
 * Guesses are accepted only if the known and the guessed records add up to exactly the digest of the load. So
 * no file comes back that the load has not seen, and none comes back in another version.
 */
import { type Clock, withTimeout } from '../../base/clock.ts';
import { copiesOf } from '../../base/model/copies.ts';
import { withPart } from '../../base/model/part.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import { DigestSum, recordDigestText } from '../../cache/digest.ts';
import {
  type FileRecord,
  type WitnessedRecord,
  WITNESS_SPACE,
  nameOf,
} from '../../cache/file-catalog.ts';
import { frozenFileOf } from '../../cache/sharing/stored-forms.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { snapshotSettingsOf } from '../../cluster/state/snapshot-settings.ts';
import { takerOf } from './load-files.ts';
import type { WatchedPath } from './watched-paths.ts';
import { MergedCatalogue } from '../../repair/verify/merged-catalogue.ts';
import type { CountParts } from '../../repair/verify/ring-names.ts';
import type { UnderStores } from '../../stores/under-store.ts';
import type { ChangesInForce } from '../../versions/changes-in-force.ts';
import type { CompileFilters } from '../../versions/loads/mark-table.ts';
import { newestRecord, firstNumberOf } from '../../versions/record-order.ts';
import { recordsAround } from '../../cluster/state/records/loaded-paths.ts';
import type { RingView } from '../../cluster/membership/ring-view.ts';
import { handToHomes, type WitnessesOptions } from '../../versions/loads/witnesses.ts';

export interface LostNamesOptions extends CountParts {
  readonly state: ClusterState;
  readonly changes: Pick<ChangesInForce, 'loadMarks'>;
  readonly stores: Pick<UnderStores, 'storeOf'>;
  readonly compileFilters: CompileFilters;
  /** The segment size to assume if neither a record of the path nor its job is left. */
  readonly defaultSegmentBytes: number;
  readonly ring: RingView;
  readonly calls: WitnessesOptions['calls'];
  readonly clock: Clock;
  readonly signal: StopSignal;
}

type Records = AsyncGenerator<FileRecord, undefined>;
/** The files at and below a path, in order. */
type Source = (root: string) => Records;

const PAGE_COUNT = 1000;
const LIST_MAX_MS = 60_000;

/**
 * Guesses the lost records, and sends them to their homes. Resolves with false if no guess completes the
 * digest.
 * @throws what the store or a home throws
 */
export async function restoreNames(
  options: LostNamesOptions,
  watched: WatchedPath,
): Promise<boolean> {
  const { load, snapshot } = watched;
  const proof = snapshot
    ? { digest: snapshot.digest, atMs: snapshot.createdAtMs }
    : load.proof?.files;
  // Never guess after a free, which could bring freed files back.
  if (!proof || load?.proof?.lastFree) return false;
  const hints = snapshot
    ? [recordsOf(options, undefined), recordsOf(options, WITNESS_SPACE)]
    : [witnessedOf(options)];
  const listing: Source = (root) => listed(options, watched, root);
  const { jobs, snapshots } = options.state;
  const next =
    snapshot && snapshots.get(watched.path)?.snapshots.find((it) => it.number > snapshot.number);
  const lastPass = load
    ? load.number
    : (jobs.get(snapshot.jobId)?.numbers?.last ?? next?.number ?? Infinity);
  const isAfterLoad = (it: FileRecord): boolean =>
    it.loadNumber ? firstNumberOf(it) > lastPass : !it.loadedBy && it.mtimeMs > proof.atMs;
  for (const sources of [hints, [...hints, listing], [listing]]) {
    for (const isLater of [isAfterLoad, () => false]) {
      const walk = (sum: DigestSum) => guessesOf(options, watched, { sources, isLater, sum });
      const [sum, pages] = [new DigestSum(), new Set<string>()];
      for await (const page of walk(sum)) pages.add(digestOf(page));
      if (String(sum) !== proof.digest) continue;
      // The guesses may not fit into memory, so they are made again.
      for await (const page of walk(new DigestSum()))
        if (pages.has(digestOf(page)))
          await handToHomes(
            options,
            page.map((it) => recordOf(it, watched, options.state)),
          );
      return true;
    }
  }
  return false;
}

interface Attempt {
  /** If several sources have a record of a path, the first one is used. */
  readonly sources: readonly Source[];
  /** Whether a file has come after the load, and so is left out. */
  readonly isLater: (file: FileRecord) => boolean;
  /** The digests of the known and the guessed files are added to this. */
  readonly sum: DigestSum;
}

async function* guessesOf(
  options: LostNamesOptions,
  { load, snapshot, roots }: WatchedPath,
  { sources, isLater, sum }: Attempt,
): AsyncGenerator<FileRecord[]> {
  const takes = load
    ? takerOf(options, load)
    : options.compileFilters(snapshotSettingsOf(options.state, snapshot) ?? {});
  const page: FileRecord[] = [];
  for (const root of load?.paths ?? roots) {
    const streams = [recordsOf(options, snapshot?.space), ...sources].map((source) => source(root));
    for await (const [known, ...guesses] of byPath(streams)) {
      options.signal.throwIfAborted();
      const file = known ?? guesses.find(Boolean);
      if (!file || isLater(file) || !takes(file)) continue;
      sum.add(recordDigestText(file));
      if (!known && page.push(file) === PAGE_COUNT) yield page.splice(0);
    }
  }
  if (page.length > 0) yield page;
}

/** Merges sorted streams. For each path, it yields the record that each stream has of it. */
async function* byPath(streams: readonly Records[]): AsyncGenerator<(FileRecord | undefined)[]> {
  const heads = await Promise.all(streams.map(async (stream) => (await stream.next()).value));
  for (;;) {
    const [path] = heads.flatMap((head) => head?.path ?? []).sort(compareUtf8);
    if (path === undefined) return;
    yield heads.map((head) => (head?.path === path ? head : undefined));
    for (const [at, stream] of streams.entries())
      if (heads[at]?.path === path) heads[at] = (await stream.next()).value;
  }
}

function recordsOf({ network, placement }: CountParts, space: string | undefined): Source {
  return async function* (path): Records {
    const root = nameOf({ path, ...(space && { space }) });
    for await (const { records } of new MergedCatalogue([root], network, placement).files()) {
      const record = newestRecord(records.values(), () => undefined) as FileRecord;
      if (space ?? record.loadedBy) yield record;
    }
  };
}

/**
 * The records of witnesses. A file is left out if a later load has covered it while its owner was
 * unreachable, because the store may have deleted it.
 */
function witnessedOf(options: LostNamesOptions): Source {
  const { state, changes } = options;
  return async function* (root): Records {
    for await (const record of recordsOf(options, WITNESS_SPACE)(root)) {
      const { space: _, heldAt, ...plain } = record as WitnessedRecord;
      if (!changes.loadMarks.isPassedOver(state, heldAt, plain)) yield record;
    }
  };
}

async function* listed(
  options: LostNamesOptions,
  { load, snapshot }: WatchedPath,
  root: string,
): Records {
  const { stores, state, clock } = options;
  const { segmentSizeBytes = options.defaultSegmentBytes, segmented = true } =
    state.jobs.get((load ?? snapshot).jobId)?.spec ??
    (await recordsOf(options, snapshot?.space)(root).next()).value ??
    {};
  for (let after: string | undefined, isDone = false; !isDone;) {
    const request = { root, limit: PAGE_COUNT, ...(after !== undefined && { after }) };
    const page = await withTimeout(clock, LIST_MAX_MS, (signal) =>
      stores.storeOf(root).list(request, signal),
    );
    for (const object of page.objects)
      yield { ...object, segmentSizeBytes, segmented, replicaCount: 1 };
    [after, isDone] = [page.cursor ?? after, page.done];
  }
}

/** Rebuilds the record as its load has stored it, so that later writes and frees apply to it. */
function recordOf(
  file: FileRecord,
  { load, snapshot }: WatchedPath,
  state: ClusterState,
): FileRecord {
  const made = load ?? snapshot;
  const record = {
    path: file.path,
    ...frozenFileOf(file),
    ...copiesOf(made),
    loadedBy: made.jobId,
  };
  if (snapshot) return withPart({ ...record, space: snapshot.space });
  const first = recordsAround(state, file.path).find(
    (it) => file.mtimeMs <= (it.proof?.files?.atMs ?? -1),
  );
  const numbers = {
    firstNumber: Math.min(load.number, firstNumberOf(file) || (first ?? load).number),
    loadNumber: load.number,
    afterChange: load.proof?.afterChange ?? 0,
    afterFree: state.lastFree,
  };
  return withPart({ ...record, ...numbers }, load.part);
}

function digestOf(records: readonly FileRecord[]): string {
  const sum = new DigestSum();
  for (const record of records) sum.add(recordDigestText(record));
  return String(sum);
}
