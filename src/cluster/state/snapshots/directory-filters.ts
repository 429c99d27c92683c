/**
 * A published directory remembers its filters and its marker, and only a request with `reset` changes the filters.
 * Pure. The peer that takes the request asks here.
 *
 * A time limit moves without `reset`: a request may replace its date by another one, or by an age. An age is
 * remembered as such, and each load counts it back from its own submit.
 */
import { invalidArgument, RingloadError } from '../../../base/errors.ts';
import {
  hasAllFiles,
  TIME_LIMITS,
  withAgesOnly,
  type LoadFilters,
} from '../../../base/model/load-filters.ts';
import type { ClusterState } from '../cluster-state.ts';
import { settingsOf } from '../load-fields.ts';
import { lineOf, type RecordedSpec, type SnapshotSettings } from '../records/job-record.ts';
import { whyNotOwner } from './directory-owners.ts';
import { currentOf, isPublication, isPublished } from './snapshot-record.ts';
import { snapshotSettingsOf } from './snapshot-settings.ts';

type State = Pick<ClusterState, 'jobs' | 'snapshots'>;
type Request = RecordedSpec & { readonly reset?: true; readonly asOwner?: true };

/**
 * A request to publish with each filter and the marker that it omits, unless it has `reset`.
 * @param commandOf gives the command line of a request like this one
 * @throws conflict if it would change the filters; forbidden if `reset` would not help; invalid_argument
 */
export function withRemembered<Spec extends Request>(
  state: ClusterState,
  asked: Spec,
  commandOf: (spec: Spec) => string,
): Spec {
  const { reset, ...own } = asked;
  const spec = own as Spec;
  const remembered = reset ? undefined : rememberedFor(state, spec);
  if (!remembered) return spec;
  if (spec.ignoreNew && remembered.when !== undefined) {
    throw invalidArgument(
      `${spec.path} is published with the marker ${remembered.when}, which does not go with --ignore-new: add --reset to forget its marker and its filters`,
    );
  }
  const merged = mergedWith(remembered, spec);
  if (isSameSelection(remembered, merged)) return merged;
  const foreign = spec.asOwner && whyNotOwner(state, spec);
  if (foreign) throw new RingloadError('forbidden', foreign);
  const joined = { ...merged, ...joinedGlobs(remembered, spec), reset: true };
  throw new RingloadError(
    'conflict',
    `this load would change the filters of ${spec.path} for all readers, which needs --reset. That flag forgets the marker and the filters, so this command names them all: ${commandOf(joined)}`,
  );
}

/** Whether a request for exactly this load needs `reset`. */
export function needsReset(state: State, spec: RecordedSpec): boolean {
  const remembered = rememberedFor(state, spec);
  if (!remembered) return false;
  const lacksMarker = remembered.when !== undefined && spec.when === undefined;
  return lacksMarker || !isSameSelection(remembered, spec);
}

/** The load with the directory's filters and marker in place of its own. */
export function withDirectoryFilters(state: State, spec: RecordedSpec): RecordedSpec {
  const remembered = rememberedFor(state, spec);
  if (!remembered) return spec;
  const { keepSnapshots: _, ...own } = settingsOf(spec);
  const others = Object.entries(spec).filter(([name]) => !(name in own));
  return { ...Object.fromEntries(others), ...remembered } as RecordedSpec;
}

/** With the times that its ages mean now. Beside an active job with the same ages it has that job's, and so joins it. */
export function withTimes<Spec extends RecordedSpec>(
  { jobs }: Pick<State, 'jobs'>,
  spec: Spec,
  wallMs: number,
): Spec {
  return TIME_LIMITS.reduce((timed, { time, age }) => {
    const ageMs = spec[age];
    if (ageMs === undefined) return timed;
    const active = lineOf(jobs, spec).findLast((job) => job.spec[age] === ageMs);
    return { ...timed, [time]: active?.spec[time] ?? Math.max(0, wallMs - ageMs) };
  }, spec);
}

/**
 * Those of the newest active publication, or else of the current snapshot. Those of a staged one count only in a
 * directory that is not published yet. Undefined: none are known.
 */
function rememberedFor(state: State, spec: RecordedSpec): SnapshotSettings | undefined {
  if (!spec.snapshot || spec.from) return undefined;
  const set = state.snapshots.get(spec.path);
  const active = lineOf(state.jobs, spec).findLast(
    ({ spec: it }) => it.snapshot && !it.from && !(it.stage && isPublished(set)),
  );
  const made = isPublished(set)
    ? [...set.snapshots, currentOf(set)].findLast(isPublication)
    : set?.snapshots.findLast(({ isStaged }) => isStaged);
  const earlier = active ? settingsOf(active.spec) : made && snapshotSettingsOf(state, made);
  if (!earlier) return undefined;
  const { keepSnapshots: _, ...remembered } = earlier;
  return withAgesOnly(remembered);
}

/** A time limit of the request replaces the remembered one, be it a date or an age. */
function mergedWith<Spec extends RecordedSpec>(remembered: SnapshotSettings, spec: Spec): Spec {
  const given: readonly string[] = TIME_LIMITS.filter((it) => hasLimit(spec, it)).flatMap(
    ({ time, age }) => [time, age],
  );
  const kept = Object.entries(remembered).filter(([name]) => !given.includes(name));
  return { ...Object.fromEntries(kept), ...spec };
}

/** Whoever names a further pattern most likely means it beside the others. */
function joinedGlobs(remembered: LoadFilters, asked: LoadFilters): LoadFilters {
  const lists = (['include', 'exclude'] as const).map(
    (name) => [name, [...new Set([...(remembered[name] ?? []), ...(asked[name] ?? [])])]] as const,
  );
  return Object.fromEntries(lists.filter(([, globs]) => globs.length > 0));
}

/** Whether both have the same filters, apart from the ways in which a time limit may move. */
function isSameSelection(before: LoadFilters, after: LoadFilters): boolean {
  const isKept = (limit: (typeof TIME_LIMITS)[number]): boolean => {
    const [was, is] = [before[limit.age], after[limit.age]];
    return hasLimit(before, limit) === hasLimit(after, limit) && (was ?? is) === is;
  };
  const [one, other] = [timeless(before), timeless(after)];
  return TIME_LIMITS.every(isKept) && hasAllFiles(one, other) && hasAllFiles(other, one);
}

function timeless({
  modifiedAfterMs: _a,
  modifiedBeforeMs: _b,
  ...others
}: LoadFilters): LoadFilters {
  return others;
}

function hasLimit(filters: LoadFilters, { time, age }: (typeof TIME_LIMITS)[number]): boolean {
  return (filters[time] ?? filters[age]) !== undefined;
}
