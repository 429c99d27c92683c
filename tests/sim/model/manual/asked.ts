/**
 * Promise 3: a job has the options of its request, and no others. The model takes only the inherited ones from the
 * cluster (`docs/behaviour.md`), so a job that loses or gains an option cannot excuse itself.
 */
import type { Job, Spec } from './reports.ts';
import { isWithin, rootsOf, SEGMENT_BYTES, type Load, type Person } from './steps.ts';

interface Wish {
  readonly load: Load;
  readonly by: Person;
  readonly atMs: number;
}

/** By the name in a request, the name in a job. A job has exactly the value of its request. */
const EXACT = {
  metadataOnly: 'metadataOnly',
  keepDeleted: 'keepDeleted',
  fit: 'fit',
  snapshot: 'snapshot',
  ignoreNew: 'ignoreNew',
  republish: 'republish',
  when: 'when',
  bandwidth: 'bandwidthBps',
  fileFilterRegex: 'fileFilterRegex',
  include: 'include',
  exclude: 'exclude',
  minSize: 'minSizeBytes',
  maxSize: 'maxSizeBytes',
  modifiedAfter: 'modifiedAfterMs',
  modifiedBefore: 'modifiedBeforeMs',
} as const satisfies Record<string, keyof Spec>;

const FILTERS = [
  'fileFilterRegex',
  'include',
  'exclude',
  'minSize',
  'maxSize',
  'modifiedAfter',
  'modifiedBefore',
];

/** The fields of a request whose values are those of the job's filters. */
export function filtersOf(spec: Spec): Load {
  const fields = FILTERS.map((it) => [it, optionOf(spec, it as keyof typeof EXACT)] as const);
  return Object.fromEntries(fields.filter(([, value]) => value !== undefined));
}

/** As a request gives it. */
export function optionOf(spec: Spec, option: keyof typeof EXACT): unknown {
  const ages = { modifiedAfter: spec.modifiedAfterAgeMs, modifiedBefore: spec.modifiedBeforeAgeMs };
  const ageMs = ages[option as keyof typeof ages];
  return ageMs === undefined ? spec[EXACT[option]] : `${ageMs / 1000}s`;
}

const textOf = (value: unknown): string => JSON.stringify(value === false ? undefined : value);

export const rootsOfSpec = ({ path, paths }: Spec): readonly string[] =>
  rootsOf({ path, ...(paths && { paths }) });

export const isSamePaths = (one: readonly string[], other: readonly string[]): boolean =>
  one.every((it) => other.includes(it)) && other.every((it) => one.includes(it));

export class Asked {
  #underWay: Wish | undefined;
  /** The newest one of each set of paths. */
  #schedules: readonly Wish[] = [];
  /** By job, the requests that it serves. */
  readonly #served = new Map<string, readonly Wish[]>();
  /** Those that a load may inherit its copies and its marker from. */
  readonly #all: Wish[] = [];

  readonly #nowMs: () => number;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** A load may list the store as soon as it is asked for. */
  sinceMsOf({ id, spec }: Job): number {
    const known = [this.#underWay ?? [], this.#served.get(id) ?? []].flat();
    const own = known.filter(({ load }) => isSamePaths(rootsOf(load), rootsOfSpec(spec)));
    return Math.min(this.#nowMs(), ...own.map(({ atMs }) => atMs));
  }

  /** Sends the request for a load or a schedule. */
  async during<Result>(load: Load, by: Person, ask: () => Promise<Result>): Promise<Result> {
    const wish = (this.#underWay = { load, by, atMs: this.#nowMs() });
    this.#all.push(wish);
    try {
      const result = await ask();
      // A run of the replaced schedule may be about to start its job.
      const isSame = (it: Wish): boolean => isSamePaths(rootsOf(it.load), rootsOf(load));
      const replaced = this.#schedules.findLast(isSame) ?? [];
      if (load.every)
        this.#schedules = [this.#schedules.filter((it) => !isSame(it)), replaced, wish].flat();
      return result;
    } finally {
      this.#underWay = undefined;
    }
  }

  /** The response to the request under way names this job, which the list of jobs may show only later. */
  expect(id: string): void {
    this.#served.set(id, [this.#served.get(id) ?? [], this.#underWay ?? []].flat());
  }

  hasScheduledSnapshots(roots: readonly string[]): boolean {
    return this.#schedules.some(
      ({ load }) => load['snapshot'] && isSamePaths(rootsOf(load), roots),
    );
  }

  hasHadMarker(roots: readonly string[]): boolean {
    return this.#all.some(({ load }) => load['when'] && isSamePaths(rootsOf(load), roots));
  }

  /** Whether a load may have told the directory to have a single copy, beside those on selected peers. */
  hasHadOneCopy(root: string): boolean {
    return this.#all.some(
      ({ load }) =>
        load.path === root && (load['replicas'] === 1 || load['replicas'] === 'all' || load['on']),
    );
  }

  /** Who has set a schedule that publishes the directory. It may have ended. */
  publishersOf(root: string): Person[] {
    return this.#publishing(root).map(({ by }) => by);
  }

  /** Who has set a schedule of exactly these paths. It may have ended. */
  schedulersOf(roots: readonly string[]): Person[] {
    return this.#schedules.filter((it) => isSamePaths(rootsOf(it.load), roots)).map(({ by }) => by);
  }

  /** The next runs of the directory's schedule are those of its new owner. */
  handOver(root: string, to: Person): void {
    this.#schedules = [
      ...this.#schedules,
      ...this.#publishing(root).map((it) => ({ ...it, by: to })),
    ];
  }

  #publishing(root: string): Wish[] {
    return this.#schedules.filter(({ load }) => load['snapshot'] && load.path === root);
  }

  /** Of a job that is new or has changed: how it differs from the nearest request. Empty if it has its options. */
  strayOptionsOf({ id, spec, scheduleId }: Job): string[] {
    const known = [this.#underWay ?? [], this.#served.get(id) ?? []].flat();
    const wishes = scheduleId ? [...known, ...this.#schedules] : known;
    const fitting = wishes.filter((it) => this.#differences(it, spec).length === 0);
    this.#served.set(id, fitting);
    if (fitting.length > 0) return [];
    const all = wishes.map((it) => this.#differences(it, spec));
    return all.sort((a, b) => a.length - b.length)[0] ?? ['request'];
  }

  #differences({ load, by }: Wish, spec: Spec): string[] {
    const wanted = { ...load, ...(load['ifMissing'] ? this.#changesOfStart(load, spec) : {}) };
    const [roots, asked] = [rootsOfSpec(spec), rootsOf(load)];
    const earlier = this.#all.map((it) => it.load);
    const inheritsCount = (it: Load): boolean =>
      Number(it['replicas'] ?? (it['snapshot'] ? 2 : 1)) >= spec.replicaCount ||
      (it['replicas'] === 'all' && !!it['snapshot'] && spec.replicaCount === 2);
    const isMet: Record<string, boolean> = {
      paths: load['ifMissing']
        ? roots.every((it) => asked.some((root) => isWithin(root, it)))
        : isSamePaths(roots, asked),
      index: !!spec.index === !!load.index,
      owner: (spec.owner ?? by) === by,
      reload: spec.reload === (load['reload'] === true || load['skipIfExists'] === false),
      segmented: spec.segmented === (load['segmented'] !== false),
      segmentSize: spec.segmentSizeBytes === (load['segmentSize'] ?? SEGMENT_BYTES),
      replicas:
        spec.replicaCount >= (Number(load['replicas']) || 1) &&
        (spec.replicaCount === 1 || earlier.some(inheritsCount)),
      on: !spec.on || earlier.some((it) => it['on'] ?? it['replicas'] === 'all'),
    };
    const inherited = this.#inheritable(load, spec);
    for (const option of Object.keys(EXACT) as (keyof typeof EXACT)[])
      isMet[option] = [wanted, ...(inherited.includes(option) ? earlier : [])].some(
        (it) => textOf(it[option]) === textOf(optionOf(spec, option)),
      );
    return Object.keys(isMet).filter((it) => !isMet[it]);
  }

  /** The options that the job may have from an earlier request. */
  #inheritable(load: Load, { snapshot }: Spec): string[] {
    const hasFilter = FILTERS.some((it) => load[it] !== undefined);
    if (load['ifMissing']) return !snapshot && !hasFilter ? FILTERS : [];
    const omitted = load['reset'] ? [] : [...FILTERS, 'when'].filter((it) => !(it in load));
    // A schedule takes the filters of a later load.
    return snapshot ? [...omitted, ...(load.every ? FILTERS : [])] : [];
  }

  /** A start may load plainly, or take the marker of an unfinished load. `starts.ts` judges whether it should. */
  #changesOfStart(load: Load, { snapshot, when }: Spec): Load {
    if (!snapshot) return { snapshot, when: undefined, ignoreNew: undefined };
    const takesMarker = !load['when'] && when && this.#all.some((it) => it.load['when'] === when);
    return takesMarker ? { when, ignoreNew: undefined } : {};
  }
}
