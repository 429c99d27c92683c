/**
 * Loads with `ifMissing`. `cluster/state/presence.ts` has their rule. This adds what the state does not know:
 * whether the caches still have the bytes, and a file at the path (`cache-questions.ts`).
 * It asks the store only before a load.
 *
 * A plain request waits for a publisher's load, and without filters of its own takes those of the path's last load.
 *
 * If the leader cannot count the bytes within a few seconds, the path counts as loaded. A full load still counts
 * after a load with `fit` or of metadata has only added files.
 */
import { RingloadError, toRingloadError } from '../base/errors.ts';
import type { PeerId } from '../base/ids.ts';
import type { Copies } from '../base/model/copies.ts';
import { hasAllFiles } from '../base/model/load-filters.ts';
import { pathStateText } from '../base/model/reports/path-state.ts';
import { snapshotPathOf, snapshotPlaceOf } from '../base/model/snapshots/snapshot-path.ts';
import { TEAMS_FORMAT } from '../cluster/state/cluster-format.ts';
import { rivalOf } from '../cluster/state/apply/apply-submit.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { gapsOf, gapsOfSettings, gapsText, type Gap } from '../cluster/state/load-fields.ts';
import { markerOf, markersAround, whyAwaited } from '../cluster/state/snapshots/markers.ts';
import { nextSnapshotText } from '../cluster/state/snapshots/next-snapshot.ts';
import {
  brings,
  isUnfreedAt,
  presenceOf,
  type Presence,
  type PresenceRule,
  type Terms,
} from '../cluster/state/presence.ts';
import type { KnowsLive } from '../cluster/state/live-stores.ts';
import type { RulesInForce } from '../cluster/state/rule-book.ts';
import { kindOf } from '../stores/table.ts';
import {
  isActiveState,
  isSameLoad,
  rootsOf,
  withCopies,
  type JobRecord,
  type SnapshotSettings,
} from '../cluster/state/records/job-record.ts';
import {
  recordsAround,
  recordsThatMayCover,
  type PathRecord,
} from '../cluster/state/records/loaded-paths.ts';
import type { ScheduleRecord } from '../cluster/state/records/schedule-record.ts';
import { currentOf, type PublishedSet } from '../cluster/state/snapshots/snapshot-record.ts';
import { publisherOf } from '../cluster/state/snapshots/published.ts';
import { sparedWithin } from '../cluster/state/spared-pins.ts';
import { RootSet } from '../cluster/state/root-set.ts';
import { snapshotSettingsOf } from '../cluster/state/snapshots/snapshot-settings.ts';
import type { Submitted } from '../contract/values.ts';
import { filtersText } from '../load/job/report/filters-text.ts';
import type { JobSpec } from '../load/job/spec/spec.ts';
import type { Attempt } from '../write/once/attempt.ts';
import { untilCaughtUp } from './catch-up.ts';
import { type CacheQuestionOptions, CacheQuestions, type ConditionsOf } from './cache-questions.ts';

export interface IfMissingOptions extends CacheQuestionOptions {
  readonly self: PeerId;
  readonly state: () => ClusterState;
  readonly rules: KnowsLive & Pick<RulesInForce, 'explicitFreshnessOf'>;
}

/** Submits the load. @throws pending if `apply` finds that something else than that load is called for */
type Load = (spec: JobSpec, rule: PresenceRule) => Promise<Submitted>;

/** Where the files of one path come from. */
type Source = Submitted | Lack;

type Lack = Extract<Presence, { readonly kind: 'missing' }> & {
  readonly path: string;
  /** With the filters that it has taken over. */
  readonly asked: JobSpec;
  /** Says that the load may take in half an upload. */
  readonly caution?: string | undefined;
};

interface Look {
  readonly state: ClusterState;
  readonly asked: JobSpec;
  readonly rule: Omit<Terms, 'lackingUpTo'>;
  /** A leader has confirmed the state. */
  readonly isCurrent: boolean;
  readonly conditionsOf: ConditionsOf;
}

/** Each further one follows a change of the path between the look and the commit. */
const LOOK_MAX_COUNT = 3;
const STALE_WARNING = 'no leader has confirmed that this answer is current';

export class IfMissing {
  readonly #options: IfMissingOptions;
  readonly #caches: CacheQuestions;

  constructor(options: IfMissingOptions) {
    this.#options = options;
    this.#caches = new CacheQuestions(options);
  }

  /** @throws pending; not_found or snapshot_lost if the path's snapshot lacks it; as `load` */
  async submit(asked: JobSpec, attempt: Attempt, load: Load): Promise<Submitted> {
    for (let count = 1; ; count++) {
      const isCurrent = await untilCaughtUp(this.#options).then(
        () => true,
        () => false,
      );
      const state = this.#options.state();
      // The submit gives the first result again, or refuses the versioned path.
      if (attempt.isDecided || rootsOf(asked).some((path) => snapshotPlaceOf(path)))
        return load(asked, { lackingUpTo: state.changes.last });
      const ofRemoval = asked.snapshot && { followsRemoval: true as const };
      // The submit first raises the cluster to a format with this rule.
      const rule = { ...ofRemoval, isOverPlain: true };
      const conditionsOf = this.#caches.conditions(isCurrent);
      const sources = await Promise.all(
        rootsOf(asked).map((path) =>
          this.#sourceOf(
            { state, asked: withEarlierFilters(state, asked, path), rule, isCurrent, conditionsOf },
            path,
          ),
        ),
      );
      const lacks = sources.filter((it) => 'kind' in it);
      const warnings = [...sources.flatMap(warningsOf), ...(isCurrent ? [] : [STALE_WARNING])];
      if (lacks.length === 0) {
        const pin = asked.keepMs === undefined ? [] : ['it starts no load, so it pins nothing'];
        const answers = sources.flatMap((it) => ('kind' in it ? [] : it));
        return withWarnings(commonAnswer(answers), [...warnings, ...pin]);
      }
      const spec = loadOf(asked, lacks);
      const rival = rivalOf(state, spec);
      if (rival) {
        const message = `job ${rival.id} is loading ${rival.spec.path}, and has to end first, because it places files in another way`;
        throw new RingloadError('pending', message);
      }
      try {
        const answer = await load(spec, { lackingUpTo: state.changes.last, ...ofRemoval });
        const own = [...ownLoadWarnings(spec, asked), ...(answer.warnings ?? [])];
        return withWarnings(answer, [...warnings, ...own]);
      } catch (thrown) {
        if (toRingloadError(thrown).code !== 'pending' || count >= LOOK_MAX_COUNT) throw thrown;
      }
    }
  }

  async #sourceOf(look: Look, path: string, lackingUpTo = -1): Promise<Source> {
    const { state, asked, rule } = look;
    const { live } = this.#options.rules;
    const found = presenceOf(state, asked, path, { ...rule, lackingUpTo });
    if (found.kind === 'snapshot') return this.#inSnapshot(look, found.set, path);
    // The ordinary path of a live store shows no snapshot.
    const heedsPublisher = !asked.snapshot && !live.has(path);
    const publishing = heedsPublisher ? publisherOf(state, path) : undefined;
    if (publishing) return inJob(publishing, asked, path);
    const caution = heedsPublisher ? cautionOfPlain(state, asked, path) : undefined;
    switch (found.kind) {
      case 'loaded': {
        const answer = await this.#inLoads(look, found.loads, path);
        if (!answer) return this.#sourceOf(look, path, state.changes.last);
        return withWarnings(answer, [answer.warnings ?? [], caution ?? []].flat());
      }
      case 'loading':
        return inJob(found.job, asked, path, true);
      case 'planned':
        throw awaited(found.schedule, asked, path);
      case 'missing': {
        const part = asked.fit ? undefined : partAt(state, asked, path);
        if (part) return part;
        const inside = asked.snapshot && live.inside(path);
        const whyPlain = inside ? `it contains the live store ${inside}` : found.whyPlain;
        const lack = { ...found, path, asked, whyPlain, caution };
        return asked.snapshot ? withMarkers(look, lack) : lack;
      }
    }
  }

  async #inSnapshot(look: Look, set: PublishedSet, path: string): Promise<Submitted> {
    // It may have missed a rollback. A guest is there to serve what it has.
    if (!look.isCurrent && look.state.members.has(this.#options.self))
      throw new RingloadError(
        'pending',
        `the cluster has no leader, which has to confirm the current snapshot of ${set.root}`,
      );
    const [{ root }, snapshot] = [set, currentOf(set)];
    const { id, jobId } = snapshot;
    const remedy = (): string => nextSnapshotText(look.state, set);
    const settings = snapshotSettingsOf(look.state, snapshot);
    const part = `has only the files that pass ${filtersText(settings ?? {})}`;
    const [condition] = await look.conditionsOf([jobId]);
    const versioned = snapshotPathOf(root, id) + path.slice(root.length);
    const isLacking = condition && !condition.hasAllBytes && condition.pathState !== 'unproved';
    if (isLacking && (path === root || !(await this.#caches.haveAllBytes(versioned)))) {
      const text = pathStateText({ ...condition, path: root, snapshot: id });
      throw condition.pathState === 'restoring'
        ? new RingloadError('pending', text)
        : new RingloadError('snapshot_lost', `${text}; ${remedy()}`);
    }
    if (path !== root && !(await this.#caches.has(versioned))) {
      const cause = hasAllFiles(settings ?? {}, {}) ? '' : `, which ${part}`;
      throw new RingloadError('not_found', `${path} is not in snapshot ${id}${cause}; ${remedy()}`);
    }
    const warnings = lessOf(`snapshot ${id}`, gapsOfEnded(snapshot, settings, look.asked));
    if (!hasAllFiles(settings ?? {}, look.asked)) warnings.push(`snapshot ${id} ${part}`);
    return { jobId, outcome: 'present', snapshot: id, warnings };
  }

  /** A path that cannot be counted is not missing. */
  async #inLoads(
    { state, asked, conditionsOf }: Look,
    loads: readonly PathRecord[],
    path: string,
  ): Promise<Submitted | undefined> {
    // The store may have got the path after a directory above it was loaded.
    if (!loads.some(({ paths }) => paths.includes(path)) && !(await this.#caches.has(path)))
      return undefined;
    const conditions = await conditionsOf(loads.map(({ jobId }) => jobId));
    const wholeAt = conditions.findIndex(({ hasAllBytes }) => hasAllBytes);
    const load = loads[Math.max(0, wholeAt)] as PathRecord;
    let [doubt] = wholeAt < 0 ? conditions : [];
    if (doubt && doubt.pathState !== 'unproved' && !doubt.hasAllBytes) {
      const hasOthers = load.paths.some((it) => it !== path);
      if (!hasOthers || !(await this.#caches.haveAllBytes(path))) return undefined;
      doubt = undefined;
    }
    const warnings = [
      ...(doubt ? [pathStateText({ ...doubt, path })] : []),
      ...(asked.snapshot ? [plainWarning('its files are loaded without snapshots')] : []),
      ...lessOf(`the load of ${path}`, gapsOfEnded(load, load.filters, asked)),
    ];
    const update = this.#updateOf(state, load, path);
    return { jobId: load.jobId, outcome: 'present', warnings, ...(update && { update }) };
  }

  /** Undefined: the path is meant to stay as it was loaded. */
  #updateOf(state: ClusterState, load: PathRecord, path: string): Submitted['update'] {
    const spec = state.jobs.get(load.jobId)?.spec;
    const isFixed =
      this.#options.rules.explicitFreshnessOf(path) === 'immutable' ||
      kindOf(path)?.revisionOf !== undefined;
    const isSpared = state.format < TEAMS_FORMAT || sparedWithin(state, path).length > 0;
    if (isFixed || isSpared || spec?.keepDeleted) return undefined;
    const { segmentSizeBytes, segmented } = spec ?? {};
    return {
      ...load.filters,
      ...(segmentSizeBytes && { segmentSizeBytes, segmented: segmented !== false }),
    };
  }
}

function lastLoadOver(state: ClusterState, path: string): PathRecord | undefined {
  return recordsThatMayCover(state, path).findLast(
    (it) =>
      it.state === 'SUCCEEDED' &&
      !it.isScattered &&
      !it.metadataOnly &&
      RootSet.of(it.paths).covers(path),
  );
}

/** Whoever has left files out has decided what is cached. */
function withEarlierFilters(state: ClusterState, asked: JobSpec, path: string): JobSpec {
  if (asked.snapshot || asked.paths || !hasAllFiles(asked, {})) return asked;
  return { ...asked, ...lastLoadOver(state, path)?.filters };
}

/** The same holds for a part that no later load can choose again. After `fit`, a full load would have no room. */
function partAt(state: ClusterState, asked: JobSpec, path: string): Submitted | undefined {
  const last = lastLoadOver(state, path);
  if (!last || last.filters) return undefined;
  const isOpen = asked.snapshot ?? (!hasAllFiles(asked, {}) || !isUnfreedAt(state, last, path));
  if (last.part === undefined && isOpen) return undefined;
  const reason = 'it is loaded with --fit: what is not cached comes from the store';
  return {
    jobId: last.jobId,
    outcome: 'present',
    warnings: asked.snapshot ? [plainWarning(reason)] : [],
  };
}

/** @throws pending while a publisher waits for its marker */
function cautionOfPlain(state: ClusterState, asked: JobSpec, path: string): string | undefined {
  const { jobs, schedules } = markersAround(state, path);
  if (schedules[0]) throw awaited(schedules[0], asked, schedules[0].spec.path);
  const active = jobs.filter((it) => isActiveState(it.state));
  const reason = whyAwaited({ jobs: active, schedules }, path, false);
  if (reason !== undefined) throw new RingloadError('pending', reason);
  return whyAwaited({ jobs, schedules }, path, false);
}

/** A snapshot takes the marker of the path's last load. @throws pending while an upload around it may be incomplete */
function withMarkers({ state, asked }: Look, lack: Lack): Lack {
  const { path, whyPlain } = lack;
  const markers = markersAround(state, path);
  const reason = whyAwaited(markers, path, !whyPlain);
  if (reason !== undefined) throw new RingloadError('pending', reason);
  if (asked.when !== undefined && !whyPlain) return lack;
  const own = whyPlain ? undefined : markers.jobs.find(({ spec }) => spec.path === path);
  if (own) return { ...lack, unfinished: own };
  const [other] = markers.jobs;
  const removed = recordsAround(state, path).find((it) => it.wasSnapshot);
  const earlier = other
    ? `job ${other.id} waited for ${markerOf(other)}`
    : removed &&
      !state.jobs.has(removed.jobId) &&
      `the removed snapshots of ${removed.paths.join()} may have had one`;
  if (!earlier) return lack;
  const caution = `this load waits for no marker, although ${earlier}, so it may get half an upload`;
  return { ...lack, caution };
}

/** Only a job whose end settles the request is named in a response. */
function inJob(
  { id, spec }: JobRecord,
  asked: JobSpec,
  path: string,
  isOverPlain = false,
): Submitted {
  const plain = asked.snapshot && !spec.snapshot;
  if (!isSameLoad(spec, asked) || !brings(spec, asked) || (plain && isOverPlain))
    throw new RingloadError(
      'pending',
      `job ${id} is loading ${path}${although(gapsOf(spec, asked))}`,
    );
  // To wait for the publisher's marker is what the request is for.
  const { when: _when, ...unmarked } = spec;
  const warnings = [
    ...(plain ? [plainWarning('its files are loaded without snapshots')] : []),
    ...lessOf(`job ${id}`, gapsOf(asked.when === undefined ? unmarked : spec, asked)),
  ];
  return { jobId: id, outcome: 'already-running', warnings };
}

function awaited(
  { id, spec, lastRun }: ScheduleRecord,
  asked: JobSpec,
  path: string,
): RingloadError {
  const failure = lastRun?.failure ? `; its last run has failed: ${lastRun.failure.message}` : '';
  const message = `${path} gets its first snapshot from the next run of schedule ${id}${although(gapsOf(spec, asked))}${failure}`;
  return new RingloadError('pending', message);
}

/**
 * Of a load that has ended, only what it has left behind still matters, and that nothing is verified.
 * @param settings undefined if they are not known
 */
function gapsOfEnded(
  copies: Copies,
  settings: SnapshotSettings | undefined,
  asked: JobSpec,
): Gap[] {
  const ofCopies = gapsOf(withCopies({ ...asked, verify: false }, copies), asked);
  return [...ofCopies, ...(settings ? gapsOfSettings(settings, asked) : [])];
}

/** Empty if there is no gap. That the path gets no snapshot has a warning of its own. */
function although(gaps: readonly Gap[]): string {
  const text = gapsText(gaps.filter(({ kind }) => kind !== 'conflict'));
  return text === undefined ? '' : `, although ${text}`;
}

function lessOf(name: string, gaps: readonly Gap[]): string[] {
  return although(gaps) ? [`${name} is used${although(gaps)}`] : [];
}

/** Of the load that the request itself starts. */
function ownLoadWarnings(spec: JobSpec, asked: JobSpec): string[] {
  if (!spec.snapshot) return asked.snapshot ? lessOf('a plain load', gapsOf(spec, asked)) : [];
  if (hasAllFiles(spec, {})) return [];
  return [
    `this load makes the first snapshot of ${spec.path}, so all its readers get only the files that pass ${filtersText(spec)}`,
  ];
}

function plainWarning(reason: string): string {
  return `the path gets no snapshot, because ${reason}`;
}

function warningsOf(source: Source): readonly string[] {
  if (!('kind' in source)) return source.warnings ?? [];
  const { whyPlain, unfinished, caution } = source;
  if (!unfinished) {
    return [
      ...(whyPlain === undefined ? [] : [plainWarning(whyPlain)]),
      ...(caution === undefined ? [] : [caution]),
    ];
  }
  const { id, spec, state } = unfinished;
  return [
    `job ${id} ${state === 'SUCCEEDED' ? '' : `is ${state} and `}had the marker ${spec.when}, so this load waits for that marker too`,
  ];
}

/** Several paths have no common snapshot. */
function commonAnswer(sources: readonly Submitted[]): Submitted {
  const first = sources.reduce((one, other) => (one.outcome === 'present' ? other : one));
  return sources.length > 1 ? { jobId: first.jobId, outcome: first.outcome } : first;
}

function withWarnings({ warnings: _, ...answer }: Submitted, all: readonly string[]): Submitted {
  return { ...answer, ...(all.length > 0 && { warnings: [...new Set(all)] }) };
}

function loadOf(request: JobSpec, lacking: readonly Lack[]): JobSpec {
  const asked = lacking[0]?.asked ?? request;
  const missing = lacking.map(({ path }) => path);
  const isPlain = lacking.some(({ whyPlain }) => whyPlain);
  // Only a load of one path makes a snapshot.
  const when = lacking[0]?.unfinished?.spec.when;
  const { ignoreNew: _ignored, ...unmarked } = asked;
  const marked: JobSpec = when === undefined ? asked : { ...unmarked, when };
  const { paths: _paths, ...whole } = marked;
  const {
    snapshot: _snapshot,
    keepSnapshots: _count,
    omitsKeptCount: _omits,
    reset: _reset,
    when: _when,
    ignoreNew: _new,
    ...plain
  } = whole;
  const [path = asked.path] = missing;
  return { ...(isPlain ? plain : whole), path, ...(missing.length > 1 && { paths: missing }) };
}
