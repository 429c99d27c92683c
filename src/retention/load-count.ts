/**
 * Finds out whether the caches have what a plain load has asked for. Nothing is stored or restored: such files
 * may be evicted at any time, so they are counted when somebody asks.
 *
 * A load stays `unproved` if members have gone or the store has changed, and later loads, writes or frees may
 * hide that in the number of its names.
 */
import type { Call } from '../base/calls/peer-call.ts';
import {
  REPLACED,
  SILENCE,
  WHOLE,
  unproved,
  type LoadCondition,
} from '../base/model/reports/path-state.ts';
import type { RepairPlacement } from '../base/model/repair-placement.ts';
import { spansOf } from '../cache/sums/spans.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { changesWithin } from '../cluster/state/records/change-search.ts';
import { isFound, isOfFiles } from '../cluster/state/records/changes.ts';
import {
  fewPathsAbove,
  isProved,
  mayHaveLost,
  recordsThatMayCover,
  type PathRecord,
} from '../cluster/state/records/loaded-paths.ts';
import { ringNamesOf, type CountParts } from '../repair/verify/ring-names.ts';
import { isAtOrBelow } from '../stores/path.ts';
import { laterNamesOf } from '../versions/loads/later-names.ts';
import type { MarkTable } from '../versions/loads/mark-table.ts';
import { countNames, wholenessOf } from '../versions/loads/whole-names.ts';
import { mendAtAll, type Lacks, type MendReply, type MendRequest } from './path-mender.ts';

export interface LoadCountOptions extends Omit<CountParts, 'placement'> {
  readonly state: { readonly current: ClusterState };
  readonly changes: { readonly loadMarks: Pick<MarkTable, 'names'> };
  readonly placement: () => RepairPlacement;
  readonly calls: { readonly pathMend: Call<MendRequest, MendReply> };
}

/** @throws if the ring changes, or a member fails */
export async function countLoad(
  options: LoadCountOptions,
  load: PathRecord,
): Promise<LoadCondition> {
  const short = (file: string, reason: string, hasAllBytes = false): LoadCondition => ({
    pathState: 'short',
    reason,
    hasAllBytes,
    path: load.paths.find((it) => isAtOrBelow(it, file)) ?? load.paths[0] ?? '',
  });
  const replaced = await replacedFileOf(options, load);
  if (replaced) return short(replaced, `${REPLACED} ${replaced}`);
  const names = await namesOf(options, load);
  if (names.pathState === 'short' || load.metadataOnly) return names;
  const { missing, thin } = await lacksOf(options, load);
  if (missing) return short(missing, `files such as ${missing} are not fully cached`);
  // Further copies are the concern of the load that has asked for them.
  if (!thin || (load.replicaCount === 1 && !load.on)) return names;
  return short(thin, `files such as ${thin} have too few copies`, names.hasAllBytes);
}

/** A loaded file whose readers have switched to another version of the store, which no load has brought since. */
async function replacedFileOf(
  options: LoadCountOptions,
  { paths, filters = {}, number }: PathRecord,
): Promise<string | undefined> {
  const [{ current }, { changes }] = [options.state, options];
  const takes = (load: Pick<PathRecord, 'paths' | 'filters'>, path: string): boolean =>
    changes.loadMarks.names({ paths: load.paths, filters: load.filters ?? filters }, { path });
  const later = changesWithin(current.changes, paths, number).filter(isOfFiles);
  const suspects = new Map(later.map((change) => [change.path, change]))
    .values()
    .filter((change) => change.isLoss ?? (isFound(change) && change.kind === 'write'))
    .filter(
      ({ path, number: at, knownTo = at }) =>
        takes({ paths }, path) &&
        !recordsThatMayCover(current, path).some(
          (it) => it.number >= knownTo && it.state === 'SUCCEEDED' && takes(it, path),
        ),
    );
  // A change may get its number after the pass that has loaded the new version, so ask the catalogues.
  const holders = ringNamesOf({ ...options, placement: options.placement() });
  for (const { path } of suspects) {
    const counts = countNames([path], holders, [path], ({ loadedBy }) => loadedBy !== undefined);
    if (!(await Array.fromAsync(counts)).at(-1)?.fileCount) return path;
  }
  return undefined;
}

async function namesOf(options: LoadCountOptions, load: PathRecord): Promise<LoadCondition> {
  const state = options.state.current;
  if (!isProved(load)) return unproved('its files cannot be counted exactly');
  const holders = ringNamesOf({ ...options, placement: options.placement() });
  const names = await wholenessOf(load, state, holders);
  if (names.state === 'whole') return WHOLE;
  if (names.state === 'short' && names.cause === 'silence') return unproved(SILENCE);
  if (names.state === 'short' && names.cause === 'loss') {
    const reason = `${names.lackingCount} of its ${load.fileCount} files are lost`;
    return { pathState: 'short', reason, hasAllBytes: false };
  }
  if (mayHaveLost(load, state))
    return unproved('members have gone, and its files cannot be counted exactly');
  const { directories } = laterNamesOf(load, state.changes);
  return directories.length === 0
    ? WHOLE
    : unproved('since its load, many files have changed, or snapshots were removed');
}

async function lacksOf(
  { placement, calls }: LoadCountOptions,
  { jobId, paths }: PathRecord,
): Promise<Lacks> {
  const { members, isReachable, epoch } = placement();
  const mending = { call: calls.pathMend, peers: members.filter(isReachable) };
  const found: Lacks = {};
  for (const root of fewPathsAbove(paths))
    for (const span of spansOf(root))
      await mendAtAll(mending, { task: 'count', root, span, jobId, epoch }, found);
  return found;
}
