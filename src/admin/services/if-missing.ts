/**
 * Loads with `ifMissing`. `cluster/state/presence.ts` has their rule. This adds what the state does not know:
 * whether the caches still have the bytes, and a file at the path. It asks the store only before a load.
 *
 * A plain load replaces the versions that others read. So where the store has changed a fully cached file, the load
 * names only what is missing. `load/job/leader/cached-versions.ts` has the rule for changes after that comparison.
 *
 * If the leader cannot count the bytes within a few seconds, the path counts as loaded, because a load could
 * change versions under its readers. A full load still counts after a load with `fit` or of metadata has only
 * added files.
 */
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { JobId } from '../../base/ids.ts';
import type { Copies } from '../../base/model/copies.ts';
import { hasAllFiles } from '../../base/model/load-filters.ts';
import { pathStateText, type PathCondition } from '../../base/model/path-state.ts';
import { snapshotPathOf, snapshotPlaceOf } from '../../base/model/snapshot-path.ts';
import { rivalOf } from '../../cluster/state/apply/apply-submit.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { gapsOf, gapsOfSettings, gapsText, type Gap } from '../../cluster/state/load-fields.ts';
import { markerOf, markersAround, whyAwaited } from '../../cluster/state/markers.ts';
import { nextSnapshotText } from '../../cluster/state/next-snapshot.ts';
import {
  brings,
  presenceOf,
  type Presence,
  type PresenceRule,
} from '../../cluster/state/presence.ts';
import {
  isSameLoad,
  rootsOf,
  withCopies,
  type JobRecord,
  type SnapshotSettings,
} from '../../cluster/state/records/job-record.ts';
import { missedBy } from '../../cluster/state/records/holdings.ts';
import {
  recordsAround,
  recordsThatMayCover,
  touches,
  type PathRecord,
} from '../../cluster/state/records/loaded-paths.ts';
import type { ScheduleRecord } from '../../cluster/state/records/schedule-record.ts';
import { currentOf, type SnapshotSet } from '../../cluster/state/records/snapshot-record.ts';
import { RootSet } from '../../cluster/state/root-set.ts';
import { snapshotSettingsOf } from '../../cluster/state/snapshot-settings.ts';
import type { Submitted } from '../../contract/values.ts';
import { filtersText } from '../../load/job/report/warnings.ts';
import type { JobSpec } from '../../load/job/spec/spec.ts';
import type { Attempt } from '../../write/once/attempt.ts';
import { untilCaughtUp, type CatchUpOptions } from './catch-up.ts';
import {
  MissingFiles,
  pathsOfOneJob,
  type Comparison,
  type MissingFilesOptions,
} from './missing-files.ts';

export interface IfMissingOptions extends CatchUpOptions, MissingFilesOptions {
  /** Whether the caches have a file at or below the path. */
  readonly isCached: (path: string) => Promise<boolean>;
}

/** Submits the load. @throws pending if `apply` finds that something else than that load is called for */
type Load = (spec: JobSpec, rule: PresenceRule) => Promise<Submitted>;

/** Where the files of one path come from. */
type Source = Submitted | Lack;

type Lack = Extract<Presence, { readonly kind: 'missing' }> & {
  readonly path: string;
  /** Present if a plain load would meet cached files. */
  readonly compared?: Comparison | undefined;
  /** Says that the load may take in half an upload. */
  readonly caution?: string | undefined;
};

interface Look {
  readonly state: ClusterState;
  readonly asked: JobSpec;
  readonly rule: Pick<PresenceRule, 'followsRemoval'>;
  /** Of the loads or snapshots of these jobs. Empty if no leader tells. */
  readonly conditionsOf: (jobIds: readonly JobId[]) => Promise<readonly PathCondition[]>;
}

/** Each further one follows a change of the path between the look and the commit. */
const LOOK_MAX_COUNT = 3;
/** The leader counts for a second at each question. */
const QUESTION_MAX_COUNT = 4;
const STALE_WARNING = 'no leader has confirmed that this answer is current';

export class IfMissing {
  readonly #options: IfMissingOptions;
  readonly #files: MissingFiles;

  constructor(options: IfMissingOptions) {
    this.#options = options;
    this.#files = new MissingFiles(options);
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
      const rule = asked.snapshot ? { followsRemoval: true as const } : {};
      const look = { state, asked, rule, conditionsOf: this.#conditions(isCurrent) };
      const sources = await Promise.all(rootsOf(asked).map((path) => this.#sourceOf(look, path)));
      const lacks = sources.filter((it) => 'kind' in it);
      const warnings = [...sources.flatMap(warningsOf), ...(isCurrent ? [] : [STALE_WARNING])];
      const withoutLoad = (): Submitted => {
        const pin = asked.keepMs === undefined ? [] : ['it starts no load, so it pins nothing'];
        const answers = sources.map((it) => ('kind' in it ? presentAt(state, it.path) : it));
        return withWarnings(commonAnswer(answers), [...warnings, ...pin]);
      };
      const wanted = lacks.flatMap(pathsToLoad);
      if (wanted.length === 0) return withoutLoad();
      const spec = loadOf(asked, pathsOfOneJob(wanted), lacks);
      const rival = asked.snapshot && rivalOf(state, spec);
      if (rival) {
        const message = `job ${rival.id} is loading ${rival.spec.path}, and has to end first, because it places files in another way`;
        throw new RingloadError('pending', message);
      }
      try {
        const isAfterRemoval = recordsAround(state, spec.path).some((it) => it.wasSnapshot);
        const spares = lacks.some((it) => it.compared) && { sparesCached: true };
        const answer = await load(
          { ...spec, ...spares },
          {
            lackingUpTo: state.changes.last,
            ...(spec.snapshot && isAfterRemoval && rule),
          },
        );
        const own = [...ownLoadWarnings(spec, asked, wanted), ...(answer.warnings ?? [])];
        return withWarnings(answer, [...warnings, ...own]);
      } catch (thrown) {
        const error = toRingloadError(thrown);
        // Such a load would only renew the proof that the path is complete.
        if (error.code === 'forbidden' && lacks.every((it) => it.compared?.missingCount === 0))
          return withoutLoad();
        if (error.code !== 'pending' || count >= LOOK_MAX_COUNT) throw thrown;
      }
    }
  }

  async #sourceOf(look: Look, path: string, lackingUpTo = -1): Promise<Source> {
    const { state, asked, rule } = look;
    const found = presenceOf(state, asked, path, { ...rule, lackingUpTo });
    switch (found.kind) {
      case 'snapshot':
        return this.#inSnapshot(look, found.set, path);
      case 'loaded':
        return (
          (await this.#inLoads(look, found.loads, path)) ??
          this.#sourceOf(look, path, state.changes.last)
        );
      case 'loading':
        return inJob(found.job, asked, path);
      case 'planned':
        throw awaited(found.schedule, asked, path);
      case 'missing': {
        const isOfJob = asked.snapshot ?? (this.#options.rules.live.has(path) && !asked.fit);
        const fitted = isOfJob ? fittedAt(state, asked, path) : undefined;
        if (fitted) return fitted;
        const live = asked.snapshot && this.#options.rules.live.inside(path);
        const whyPlain = live ? `it contains the live store ${live}` : found.whyPlain;
        const missing = { ...found, path, whyPlain };
        const lack = asked.snapshot ? withMarkers(look, missing) : missing;
        const isPlain = !asked.snapshot || whyPlain;
        const mayReplace = isPlain && recordsAround(state, path).length > 0;
        const compared = mayReplace ? await this.#files.compare(asked, path) : undefined;
        return { ...lack, compared };
      }
    }
  }

  async #inSnapshot(look: Look, set: SnapshotSet, path: string): Promise<Submitted> {
    const [{ root }, snapshot] = [set, currentOf(set)];
    const { id, jobId } = snapshot;
    const remedy = (): string => nextSnapshotText(look.state, set);
    const settings = snapshotSettingsOf(look.state, snapshot);
    const part = `has only the files that pass ${filtersText(settings ?? {})}`;
    const [condition] = await look.conditionsOf([jobId]);
    const versioned = snapshotPathOf(root, id) + path.slice(root.length);
    const isLacking = condition && !condition.hasAllBytes && condition.pathState !== 'unproved';
    if (isLacking && (path === root || !(await this.#haveAllBytes(look.asked, versioned)))) {
      const text = pathStateText({ ...condition, path: root, snapshot: id });
      throw condition.pathState === 'restoring'
        ? new RingloadError('pending', text)
        : new RingloadError('snapshot_lost', `${text}; ${remedy()}`);
    }
    if (path !== root && !(await this.#has(versioned))) {
      const cause = hasAllFiles(settings ?? {}, {}) ? '' : `, which ${part}`;
      throw new RingloadError('not_found', `${path} is not in snapshot ${id}${cause}; ${remedy()}`);
    }
    const warnings = lessOf(`snapshot ${id}`, gapsOfEnded(snapshot, settings, look.asked));
    if (!hasAllFiles(settings ?? {}, look.asked)) warnings.push(`snapshot ${id} ${part}`);
    return { jobId, outcome: 'present', snapshot: id, warnings };
  }

  /** A load would change versions under the readers, so a path that cannot be counted is not missing. */
  async #inLoads(
    { state, asked, conditionsOf }: Look,
    loads: readonly PathRecord[],
    path: string,
  ): Promise<Submitted | undefined> {
    // The store may have got the path after a directory above it was loaded.
    if (!loads.some(({ paths }) => paths.includes(path)) && !(await this.#has(path)))
      return undefined;
    const conditions = await conditionsOf(loads.map(({ jobId }) => jobId));
    const wholeAt = conditions.findIndex(({ hasAllBytes }) => hasAllBytes);
    const load = loads[Math.max(0, wholeAt)] as PathRecord;
    let [doubt] = wholeAt < 0 ? conditions : [];
    const isLacking = doubt?.pathState === 'short' || doubt?.pathState === 'restoring';
    if (
      isLacking &&
      mayLackOnlyElsewhere(state, load, path) &&
      (await this.#haveAllBytes(asked, path))
    )
      doubt = undefined;
    if (doubt?.pathState === 'short') return undefined;
    if (doubt?.pathState === 'restoring')
      throw new RingloadError('pending', pathStateText({ ...doubt, path }));
    const warnings = [
      ...(doubt ? [pathStateText({ ...doubt, path })] : []),
      ...(asked.snapshot ? [plainWarning('its files are loaded without snapshots')] : []),
      ...lessOf(`the load of ${path}`, gapsOfEnded(load, load.filters, asked)),
    ];
    return { jobId: load.jobId, outcome: 'present', warnings };
  }

  /** False also if its names are lost. @throws pending */
  #haveAllBytes(asked: JobSpec, path: string): Promise<boolean> {
    return this.#files.haveAllBytes(asked, path).catch((thrown: unknown) => {
      if (toRingloadError(thrown).code === 'pending') throw thrown;
      return false;
    });
  }

  /** True also if members do not tell. */
  #has(path: string): Promise<boolean> {
    return this.#options.isCached(path).catch(() => true);
  }

  /** The paths of one request share their questions. */
  #conditions(isCurrent: boolean): Look['conditionsOf'] {
    const asked = new Map<string, Promise<readonly PathCondition[]>>();
    return (jobIds) => {
      const name = jobIds.join();
      return asked.getOrInsertComputed(name, () =>
        isCurrent ? this.#ask(jobIds) : Promise.resolve([]),
      );
    };
  }

  async #ask(jobIds: readonly JobId[]): Promise<readonly PathCondition[]> {
    const { calls, leader } = this.#options;
    for (let count = 1; ; count++) {
      const { responses } = await calls.pathStates.askAll([leader() ?? []].flat(), jobIds);
      const [told = []] = responses.values();
      const isOpen = told[0]?.pathState === 'unproved' && !told.some((it) => it.hasAllBytes);
      if (!isOpen || count === QUESTION_MAX_COUNT) return told;
    }
  }
}

/** Whoever has loaded a part on purpose has decided what is cached, and a full load would have no room. */
function fittedAt(state: ClusterState, asked: JobSpec, path: string): Submitted | undefined {
  const last = recordsThatMayCover(state, path).findLast(
    (it) =>
      it.state === 'SUCCEEDED' &&
      !it.isScattered &&
      !it.metadataOnly &&
      RootSet.of(it.paths).covers(path),
  );
  if (last?.part === undefined) return undefined;
  const reason = 'it is loaded with --fit: what is not cached comes from the store';
  return {
    jobId: last.jobId,
    outcome: 'present',
    warnings: asked.snapshot ? [plainWarning(reason)] : [],
  };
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

/** Whether the load has files beside the path, and the path has all its names. */
function mayLackOnlyElsewhere(state: ClusterState, load: PathRecord, path: string): boolean {
  const givenUp = load.held?.givenUp.map((it) => it.path.replace(/\/$/, '')) ?? [];
  if (missedBy(load, state).length > 0 || touches(givenUp, path)) return false;
  return load.paths.some((it) => it !== path);
}

/** For a path whose files several loads have brought. */
function presentAt(state: ClusterState, path: string): Submitted {
  return { jobId: (recordsAround(state, path).at(-1) as PathRecord).jobId, outcome: 'present' };
}

function pathsToLoad({ path, compared }: Lack): readonly string[] {
  return compared?.endangeredCount ? compared.paths : [path];
}

/** Only a job whose end settles the request is named in a response. */
function inJob({ id, spec }: JobRecord, asked: JobSpec, path: string): Submitted {
  if (!isSameLoad(spec, asked) || !brings(spec, asked))
    throw new RingloadError(
      'pending',
      `job ${id} is loading ${path}${although(gapsOf(spec, asked))}`,
    );
  const plain = asked.snapshot && !spec.snapshot;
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
function ownLoadWarnings(spec: JobSpec, asked: JobSpec, wanted: readonly string[]): string[] {
  if (!spec.snapshot) {
    const { length } = rootsOf(spec);
    const rest = `the load takes only ${String(length)} of the missing paths: the others are fetched when they are read, or by the next start`;
    return [
      ...lessOf('a plain load', gapsOf(spec, asked)),
      ...(length < wanted.length ? [rest] : []),
    ];
  }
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
  const { whyPlain, unfinished, path, compared, caution } = source;
  if (!unfinished) {
    const count = compared?.endangeredCount ?? 0;
    const kept = `the store has changed ${String(count)} of the cached files of ${path}, which stay as they were loaded`;
    return [
      ...(whyPlain === undefined ? [] : [plainWarning(whyPlain)]),
      ...(count > 0 ? [kept] : []),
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

function loadOf(asked: JobSpec, missing: readonly string[], lacking: readonly Lack[]): JobSpec {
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
    when: _when,
    ignoreNew: _new,
    ...plain
  } = whole;
  const [path = asked.path] = missing;
  return { ...(isPlain ? plain : whole), path, ...(missing.length > 1 && { paths: missing }) };
}
