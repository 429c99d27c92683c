/**
 * Brings back the records that a snapshot has lost with all their homes. It *guesses* them, in three tries:
 * - from the plain records;
 * - from these together with a listing of the store;
 * - from the listing alone, because the plain records may be of other versions.
 *
 * Guesses are accepted only if the known and the guessed records add up to exactly the digest of the snapshot. So
 * no file comes back that it has not had, and none comes back in another version.
 */
import type { Call } from '../../base/calls/peer-call.ts';
import { groupBy } from '../../base/collections/group-by.ts';
import type { RepairPlacement } from '../../base/model/repair-placement.ts';
import { type Clock, withTimeout } from '../../base/clock.ts';
import { copiesOf, homesOf } from '../../base/model/copies.ts';
import { withPart } from '../../base/model/part.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import { DigestSum, recordDigestText } from '../../cache/digest.ts';
import { type FileRecord, nameOf } from '../../cache/file-catalog.ts';
import { frozenFileOf } from '../../cache/snapshots/stored-forms.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { snapshotSettingsOf } from '../../cluster/state/snapshots/snapshot-settings.ts';
import type { WatchedSnapshot } from './snapshot-entries.ts';
import { MergedCatalogue } from '../../repair/verify/merged-catalogue.ts';
import type { CountParts } from '../../repair/verify/ring-names.ts';
import type { UnderStores } from '../../stores/under-store.ts';
import type { CompileFilters } from '../../versions/loads/mark-table.ts';
import { newestRecord, firstNumberOf } from '../../versions/record-order.ts';

export interface LostNamesOptions extends CountParts {
  readonly state: ClusterState;
  readonly stores: Pick<UnderStores, 'storeOf'>;
  readonly compileFilters: CompileFilters;
  /** The segment size to assume if neither a record of the path nor its job is left. */
  readonly defaultSegmentBytes: number;
  readonly placement: RepairPlacement;
  readonly calls: {
    readonly repairHandOver: Pick<Call<readonly FileRecord[], readonly FileRecord[]>, 'ask'>;
  };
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
  snapshot: WatchedSnapshot,
): Promise<boolean> {
  const plain = recordsOf(options, undefined);
  const listing: Source = () => listed(options, snapshot);
  const { jobs, snapshots } = options.state;
  const next = snapshots.get(snapshot.root)?.snapshots.find((it) => it.number > snapshot.number);
  const lastPass = jobs.get(snapshot.jobId)?.numbers?.last ?? next?.number ?? Infinity;
  const isAfterLoad = (it: FileRecord): boolean =>
    it.loadNumber
      ? firstNumberOf(it) > lastPass
      : !it.loadedBy && it.mtimeMs > snapshot.createdAtMs;
  for (const sources of [[plain], [plain, listing], [listing]]) {
    for (const isLater of [isAfterLoad, () => false]) {
      const walk = (sum: DigestSum) => guessesOf(options, snapshot, { sources, isLater, sum });
      const [sum, pages] = [new DigestSum(), new Set<string>()];
      for await (const page of walk(sum)) pages.add(digestOf(page));
      if (String(sum) !== snapshot.digest) continue;
      // The guesses may not fit into memory, so they are made again.
      for await (const page of walk(new DigestSum()))
        if (pages.has(digestOf(page)))
          await handToHomes(
            options,
            page.map((it) => recordOf(it, snapshot)),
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
  snapshot: WatchedSnapshot,
  { sources, isLater, sum }: Attempt,
): AsyncGenerator<FileRecord[]> {
  const takes = options.compileFilters(snapshotSettingsOf(options.state, snapshot) ?? {});
  const page: FileRecord[] = [];
  const streams = [recordsOf(options, snapshot.space), ...sources].map((it) => it(snapshot.root));
  for await (const [known, ...guesses] of byPath(streams)) {
    options.signal.throwIfAborted();
    const file = known ?? guesses.find(Boolean);
    if (!file || isLater(file) || !takes(file)) continue;
    sum.add(recordDigestText(file));
    if (!known && page.push(file) === PAGE_COUNT) yield page.splice(0);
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

async function* listed(
  options: LostNamesOptions,
  { root, jobId, space }: WatchedSnapshot,
): Records {
  const { stores, state, clock } = options;
  const { segmentSizeBytes = options.defaultSegmentBytes, segmented = true } =
    state.jobs.get(jobId)?.spec ?? (await recordsOf(options, space)(root).next()).value ?? {};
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

function recordOf(file: FileRecord, snapshot: WatchedSnapshot): FileRecord {
  const { jobId: loadedBy, space } = snapshot;
  return withPart({
    path: file.path,
    ...frozenFileOf(file),
    ...copiesOf(snapshot),
    loadedBy,
    space,
  });
}

async function handToHomes(
  { placement, calls }: LostNamesOptions,
  records: readonly FileRecord[],
): Promise<void> {
  const byHome = groupBy(records, (record) => homesOf(placement, record.path, record));
  await Promise.all([...byHome].map(([home, own]) => calls.repairHandOver.ask(home, own)));
}

function digestOf(records: readonly FileRecord[]): string {
  const sum = new DigestSum();
  for (const record of records) sum.add(recordDigestText(record));
  return String(sum);
}
