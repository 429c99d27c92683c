/** What a load or a rule does to the snapshots of its path that its author may not expect. */
import { cited, shell } from '../../../base/text/shell.ts';
import { hasAllFiles, type LoadFilters } from '../../../base/model/load-filters.ts';
import { snapshotPlaceOf } from '../../../base/model/snapshots/snapshot-path.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import type {
  Departure,
  JobRecord,
  RecordedSpec,
} from '../../../cluster/state/records/job-record.ts';
import {
  countsFor,
  inOrderOfKeeping,
  setsAround,
} from '../../../cluster/state/snapshots/snapshot-record.ts';
import {
  departureOf,
  departureOfJob,
  keptCountOf,
} from '../../../cluster/state/snapshots/snapshot-settings.ts';
import { JOB_DEFAULTS } from '../spec/spec.ts';
import { filtersText } from '../report/filters-text.ts';

type State = Pick<ClusterState, 'jobs' | 'snapshots'>;

/** For a load that has no job yet. */
export function departureWarnings(state: State, spec: RecordedSpec): string[] {
  return wordsOf(spec, departureOf(state, spec));
}

export function departureWarningsOfJob(state: State, job: JobRecord): string[] {
  return wordsOf(job.spec, departureOfJob(state, job));
}

function wordsOf(spec: RecordedSpec, departure: Departure | undefined): string[] {
  if (!departure) return [];
  const { id, settings, fields } = departure;
  const warnings: string[] = [];
  if (fields.some((name) => name !== 'when')) {
    const effect = hasAllFiles(spec, settings)
      ? 'also get the files that were left out'
      : 'lose the files that it leaves out';
    warnings.push(
      `snapshot ${id} was made with ${filtersOrNone(settings)}, and this load has ${filtersOrNone(spec)}, so ${spec.stage ? 'after its promotion ' : ''}all readers of ${spec.path} ${effect}`,
    );
  }
  if (fields.includes('when') && settings.when !== undefined) {
    warnings.push(
      `snapshot ${id} has waited for the marker ${settings.when}, and this load does not, so it may publish a data set that is half written: add ${shell`--when ${settings.when}`}`,
    );
  }
  return warnings;
}

function filtersOrNone(filters: LoadFilters): string {
  return filtersText(filters) || 'no filter';
}

/** Says what a schedule ends that names a lower number of snapshots. Ask before it is set. */
export function loweredCountWarnings(state: State, spec: RecordedSpec): string[] {
  const { path, snapshot, keepSnapshots = 1 } = spec;
  const earlier = snapshot ? keptCountOf(state, spec) : 0;
  if (earlier <= keepSnapshots) return [];
  const set = state.snapshots.get(path);
  const ended = (set ? inOrderOfKeeping(set) : [])
    .filter((it) => countsFor(spec, it) && !it.isSurplus)
    .slice(keepSnapshots - 1)
    .filter(({ tags }) => !tags)
    .map(({ id }) => id);
  const effect = ended.length > 0 ? `, so its next version ends ${ended.join(', ')}` : '';
  return [
    `the schedule lowers the number of snapshots of ${path} from ${earlier} to ${keepSnapshots}${effect}: to keep the number, set it with --keep-snapshots ${earlier}`,
  ];
}

/** The number may be inherited, so the author of the load may not know it. */
export function keptCountWarnings({ spec, failure, checkpoint }: JobRecord): string[] {
  const { path, keepSnapshots = 1 } = spec;
  const causes = failure ? [failure, ...(checkpoint?.failures ?? [])] : [];
  const lacksRoom = causes.some(({ code }) => code === 'cache_full' || code === 'limit_exceeded');
  if (!lacksRoom || keepSnapshots <= JOB_DEFAULTS.keepSnapshots) return [];
  return [
    `loads of ${path} keep ${keepSnapshots} snapshots: ${cited(shell`ringload snapshot list ${path}`)} shows what the removal of each would free, and a lower --keep-snapshots keeps fewer`,
  ];
}

const EXPIRY_WORDS = {
  ttl: 'a time to live',
  keep: 'a pin for a time (keep)',
  unpin: 'the removal of a pin',
} as const;

/** What lets other data go. */
export type Expiry = keyof typeof EXPIRY_WORDS;

/** @param changes of a rule, where null removes a field */
export function expiryOf(changes: {
  readonly ttlMs?: number | null | undefined;
  readonly pinned?: boolean | null | undefined;
}): Expiry | undefined {
  if (typeof changes.ttlMs === 'number') return 'ttl';
  return changes.pinned === null || changes.pinned === false ? 'unpin' : undefined;
}

/** Empty unless a snapshot directory is at, above or below one of the paths. */
export function expiryWarnings(
  state: State,
  expiry: Expiry | undefined,
  paths: readonly string[],
): string[] {
  if (!expiry) return [];
  // The end of a pin does let the snapshot of a versioned path go.
  const meant = paths.filter((path) => expiry === 'ttl' || !snapshotPlaceOf(path));
  const [root] = meant.flatMap((path) => setsAround(state, path)[0]?.root ?? []);
  return root === undefined ? [] : [stayingWarning(expiry, root)];
}

export function stayingWarning(expiry: Expiry, root: string): string {
  return `${EXPIRY_WORDS[expiry]} ends no snapshot: those of ${root} stay until newer ones push them out, or until ${cited(shell`ringload snapshot remove ${root} --all`)} removes them`;
}
