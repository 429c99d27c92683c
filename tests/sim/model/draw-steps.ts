/**
 * Draws single steps. A run favours a few kinds of steps, a few options, and a path around which most steps stay, so
 * that its steps meet each other often.
 */
import { REGION_BYTES } from '../cluster/sim-config.ts';
import type { Chance } from '../raft/chance.ts';
import { LOAD_OPTIONS, RULE_VALUES } from './declared.ts';
import {
  ABSENT,
  BUCKET,
  BULK,
  PARTS,
  DIRECTORIES,
  filesIn,
  isWithin,
  MARKER,
  NAMES,
  overlaps,
  mayLoad,
  PEOPLE,
  rootsOf,
} from './manual/steps.ts';
import type { Load, Person, RuleChange, Step, StepOf } from './manual/steps.ts';

type Option = keyof typeof LOAD_OPTIONS | 'paths';

const EVERYBODY = Object.keys(PEOPLE) as readonly Person[];
const LOADERS = EVERYBODY.filter((it) => PEOPLE[it].role !== 'read');
/** `draw-rollbacks.ts` adds `republish`. */
const OPTIONS = ['paths', ...Object.keys(LOAD_OPTIONS)].filter(
  (it) => it !== 'republish',
) as readonly Option[];
/** Of the kinds of steps, the share that a run favours. */
const FAVOURED_SHARE = 0.3;
const EXCLUSIVE = [
  ['skipIfExists', 'reload'],
  ['fit', 'metadataOnly'],
  ['modifiedAfter', 'modifiedBefore'],
  ['every', 'keep'],
  ['when', 'ignoreNew'],
  ['index', 'keep'],
  ...['every', 'index', 'reload', 'skipIfExists'].map((it) => ['ifMissing', it] as const),
  ...['fit', 'metadataOnly', 'keepDeleted', 'index', 'paths'].map(
    (it) => ['snapshot', it] as const,
  ),
] as const;

/** A load that repeats another one often adds one of these. */
const VARIED = ['snapshot', 'keep', 'keep', 'keep', 'replicas', 'exclude', 'priority'] as const;

/** `draw-tags.ts`, `staging.ts`, `draw-imports.ts`, `named-jobs.ts` and `hand-over.ts` add the others. */
export type DrawnKind = Exclude<
  Step['kind'],
  'switch' | 'stage' | 'tag' | 'untag' | 'import' | 'rebuild' | 'handOver' | `${string}Job`
>;

type Draws = {
  readonly [Kind in DrawnKind]: readonly [weight: number, draw: () => Omit<StepOf<Kind>, 'kind'>];
};

export class StepDrawer {
  /** Each kind as often as the run favours it. */
  readonly kinds: readonly DrawnKind[];
  readonly #chance: Chance;
  readonly #hostCount: number;
  readonly #focus: string;
  readonly #focusShare: number;
  readonly #shares = new Map<Option | 'isDetached', number>();
  #lastContent = 100;

  /** @param focusShare of the steps that have the favoured path */
  constructor(chance: Chance, hostCount: number, focusShare: number) {
    this.#chance = chance;
    this.#hostCount = hostCount;
    this.#focus = this.#pick([...DIRECTORIES, ...DIRECTORIES.slice(0, 2)]);
    this.#focusShare = focusShare;
    for (const field of OPTIONS) this.#shares.set(field, chance.hit(0.08) ? 0.4 : 0.01);
    for (const field of ['snapshot', 'replicas', 'exclude', 'isDetached'] as const)
      this.#shares.set(field, this.#pick([0.02, 0.3, 0.7]));
    this.#shares.set('keep', this.#pick([0.1, 0.5, 0.8]));
    this.#shares.set('keepSnapshots', this.#pick([0.3, 0.6]));
    for (const field of ['when', 'ignoreNew', 'reset', 'priority'] as const)
      this.#shares.set(field, this.#pick([0.02, 0.02, 0.6]));
    this.kinds = Object.entries(this.#draws([])).flatMap(([kind, [weight]]) => {
      const isFavoured = weight >= 10 || chance.hit(FAVOURED_SHARE);
      return Array.from({ length: weight * (isFavoured ? 5 : 1) }, () => kind as DrawnKind);
    });
  }

  step<Kind extends DrawnKind>(kind: Kind, earlier: readonly Step[]): StepOf<Kind> {
    return { kind, ...this.#draws(earlier)[kind][1]() } as Step as StepOf<Kind>;
  }

  /** Mostly somebody else loads the same path, with most of the options, and perhaps one more. */
  repeated({ load: { path: _, ...last }, path, by }: StepOf<'load'>): StepOf<'load'> {
    const chance = this.#chance;
    const kept = Object.entries(last).filter(([field]) =>
      chance.hit(/^(?:snapshot|paths|index)$/.test(field) ? 0.85 : 0.55),
    );
    const added = chance.hit(0.75) ? [this.#pick(VARIED)] : [];
    const step = this.#loadOf(
      this.#options(Object.fromEntries(kept), added, chance.hit(0.85) ? path : this.#nested(path)),
    );
    const others = this.#allowed(step.path).filter((it) => it !== by);
    const isOther = others.length > 0 && chance.hit(0.8);
    return isOther ? { ...step, by: this.#pick(others) } : step;
  }

  /** A load of the path with the given options, and with favoured ones that do not put it off. */
  loadWith(path: string, given: Load): StepOf<'load'> {
    const added = OPTIONS.filter(
      (it) => !/^(?:paths|index|every|when|ifMissing)$/.test(it) && this.#has(it),
    );
    return { ...this.#loadOf(this.#options(given, added, path)), isDetached: false };
  }

  /** The command with which a job starts. */
  start(near: string): StepOf<'load'> {
    const path = this.#chance.hit(0.8) ? near : this.#nested(near);
    const snapshot = this.#chance.hit(0.7) && { snapshot: true };
    return this.#perhapsByReader(this.#loadOf({ path, ...snapshot, ifMissing: true }));
  }

  /** A change in the bucket that a load with any filter is likely to see. */
  rewrite(path: string): StepOf<'change'> {
    const files = NAMES.slice(0, 2).map((name) => [`${path}/${name}`, this.#content()] as const);
    return { kind: 'change', contents: { ...this.#changes(path), ...Object.fromEntries(files) } };
  }

  /** They take so many slots of the queue for some seconds, if possible with other files than those of the path. */
  slowLoads(count: number, avoided: string): Step[] {
    const paths = this.#chance
      .shuffled(DIRECTORIES.slice(2).filter((it) => it !== avoided))
      .sort((a, b) => Number(overlaps(a, avoided)) - Number(overlaps(b, avoided)));
    return paths.slice(0, count).map((path) => {
      const load = { path, reload: true, bandwidth: this.#pick(LOAD_OPTIONS.bandwidth.values) };
      return { ...this.#loadOf(load), isDetached: true };
    });
  }

  /** Loads of the bulk, and perhaps a team's pin of what others have loaded. */
  crowd(): Step[] {
    const chance = this.#chance;
    const keep = '86400s';
    const loadOf = (path: string, by: Person, options: Load): Step => {
      const load = { path, segmentSize: REGION_BYTES, ...options };
      return { kind: 'load', path, by, at: chance.whole(0, 4), load, isDetached: chance.hit(0.2) };
    };
    const parts = PARTS.map((path) =>
      loadOf(
        path,
        this.#pick(['speech', 'speech', 'speech', 'admin']),
        this.#pick<Load>([{ keep }, { keep }, { snapshot: true }, { keep, replicas: 2 }, {}]),
      ),
    );
    const pin: Step = { kind: 'rule', path: `${BULK}/team`, by: 'speech', at: 0, change: { keep } };
    const all = loadOf(`${BULK}/all`, 'admin', { keep, fit: 2 ** 30 });
    return this.#pick([parts, [...parts, pin], [...parts, all], [all]]);
  }

  #draws(earlier: readonly Step[]): Draws {
    const chance = this.#chance;
    const loads = earlier
      .filter((it) => it.kind === 'load')
      .filter(({ path, load }) => !load['ifMissing'] && !isWithin(BULK, path));
    const request = (path = this.#directory()) => ({
      path,
      by: this.#person(path),
      at: chance.whole(0, 4),
    });
    const ofAdmin = (path = BUCKET) => ({ ...request(path), by: 'admin' as const });
    /** Mostly by the person and for the path of an earlier load. */
    const after = (load: StepOf<'load'> | undefined) =>
      load && chance.hit(0.8)
        ? { ...request(load.path), ...(chance.hit(0.7) && { by: load.by }) }
        : request();
    const ofJob = () => after(loads.at(-1));
    const ofSnapshot = () => after(loads.findLast(({ load }) => load['snapshot']));
    const ofFile = () => request(this.#file());
    const ofPair = () => ({ ...ofFile(), source: this.#file() });
    const which = () => this.#pick(['oldest', 'newest'] as const);
    const away = () => ({ at: chance.whole(0, 4), seconds: this.#pick([1, 4, 12]) });
    return {
      load: [10, () => this.#loadOf(this.#options())],
      change: [10, () => ({ contents: this.#changes(this.#directory()) })],
      read: [4, () => this.#perhapsByReader(request())],
      rest: [1, () => ({ followsRemedies: chance.hit(0.7) })],
      rule: [
        4,
        () => {
          const change = this.#rule();
          return {
            ...(change.keep || change.pinned === null ? request() : ofAdmin(this.#directory())),
            change,
          };
        },
      ],
      stop: [3, ofJob],
      retry: [1, ofJob],
      verify: [1, ofJob],
      unschedule: [1, () => after(loads.findLast(({ load }) => load.every))],
      rollback: [3, () => ({ ...ofSnapshot(), which: chance.hit(0.5) ? which() : undefined })],
      remove: [
        6,
        () => ({
          ...ofSnapshot(),
          which: chance.hit(0.6) ? 'all' : which(),
          force: chance.hit(0.3),
        }),
      ],
      hold: [2, () => this.#perhapsByReader({ ...ofSnapshot(), which: which() })],
      release: [1, () => ({ ...ofSnapshot(), which: which() })],
      free: [
        4,
        () => ({ ...(chance.hit(0.3) ? ofFile() : request()), evenPinned: chance.hit(0.3) }),
      ],
      apply: [
        1,
        () => {
          const {
            keep: _keep,
            paths: _paths,
            index: _index,
            ifMissing: _if,
            ...options
          } = this.#options();
          const path = this.#directory();
          const rule = this.#pick<RuleChange>([
            { pinned: true },
            { priority: 'high' },
            { freshness: 'immutable' },
          ]);
          return {
            ...ofAdmin(path),
            rule,
            load: { ...options, path, every: '10s' },
            prune: chance.hit(0.5),
          };
        },
      ],
      put: [5, () => ({ ...ofFile(), content: this.#content(), inParts: chance.hit(0.2) })],
      delete: [3, () => ({ ...ofFile(), ifMatch: chance.hit(0.3) })],
      copy: [
        2,
        () => {
          const pair = ofPair();
          return chance.hit(0.5) ? { ...pair, source: pair.path } : pair;
        },
      ],
      move: [2, ofPair],
      download: [2, ofFile],
      rename: [
        2,
        () =>
          chance.hit(0.7)
            ? ofPair()
            : {
                ...ofAdmin(this.#pick(DIRECTORIES.slice(2))),
                source: this.#pick(DIRECTORIES.slice(2)),
              },
      ],
      transfer: [3, ofAdmin],
      drain: [1, ofAdmin],
      forget: [1, ofAdmin],
      placement: [1, () => ({ ...ofAdmin(), placement: this.#pick(['zones', 'ring'] as const) })],
      mount: [1, () => ({ ...ofAdmin(), freshness: this.#pick(['immutable', '3s', null]) })],
      remount: [1, ofAdmin],
      outage: [2, () => ({ seconds: this.#pick([2, 20]) })],
      stall: [1, away],
      restart: [1, away],
      crash: [1, away],
      wipe: [3, away],
      die: [6, () => ({ at: chance.whole(0, 4), count: this.#pick([1, 2, 2]) })],
      join: [2, () => ({})],
      fill: [2, () => ({ isDetached: chance.hit(0.7) })],
      wait: [2, () => ({ seconds: this.#pick([2, 2, 10, 30]) })],
    };
  }

  #pick<Item>(items: readonly Item[]): Item {
    return this.#chance.pick(items)!;
  }

  #has(field: Option | 'isDetached'): boolean {
    return this.#chance.hit(this.#shares.get(field)!);
  }

  #content(): number {
    return (this.#lastContent += this.#chance.whole(1, 4));
  }

  #directory(): string {
    if (this.#chance.hit(this.#focusShare)) return this.#focus;
    return this.#pick(
      DIRECTORIES.filter((it) => overlaps(it, this.#focus) || this.#chance.hit(0.3)),
    );
  }

  #file(): string {
    return `${this.#directory()}/${this.#pick(NAMES)}`;
  }

  #nested(path: string): string {
    return this.#pick(DIRECTORIES.filter((it) => overlaps(it, path)));
  }

  #allowed(path: string): Person[] {
    return LOADERS.filter((it) => mayLoad(it, path));
  }

  /** Seldom somebody who may not change the path. */
  #person(path: string): Person {
    return this.#pick(this.#chance.hit(0.03) ? EVERYBODY : this.#allowed(path));
  }

  #perhapsByReader<Some extends { readonly by: Person }>(request: Some): Some {
    return this.#chance.hit(0.3) ? { ...request, by: 'reader' } : request;
  }

  #loadOf(load: Load): StepOf<'load'> {
    const path = rootsOf(load)[0]!;
    const by = this.#person(path);
    const at = this.#chance.whole(0, 4);
    return { kind: 'load', path, by, at, load, isDetached: this.#has('isDetached') };
  }

  /** The given options, and those of the added ones that go with them. */
  #options(
    given: Load = {},
    added: readonly Option[] = OPTIONS.filter((it) => this.#has(it)),
    path = this.#directory(),
  ): Load {
    const load: Record<string, unknown> = { ...given };
    for (const field of this.#chance.shuffled(added)) {
      const isExcluded = EXCLUSIVE.some(
        (pair: readonly string[]) => pair.includes(field) && pair.some((it) => it in load),
      );
      if (isExcluded) continue;
      load[field] ??=
        field === 'paths'
          ? [path, this.#pick(DIRECTORIES)]
          : this.#pick(LOAD_OPTIONS[field].values);
    }
    if (Number(load['replicas']) > this.#hostCount) load['replicas'] = this.#hostCount;
    const { when: _when, keepSnapshots: _count, ignoreNew: _new, reset: _reset, ...plain } = load;
    const { paths, index, ...options } = load['snapshot'] ? load : plain;
    return { ...(index ? { index } : paths ? { paths } : { path }), ...options } as Load;
  }

  #rule(): RuleChange {
    const field = this.#chance.hit(0.55)
      ? 'pinned'
      : this.#pick(Object.keys(RULE_VALUES) as (keyof typeof RULE_VALUES)[]);
    return { [field]: this.#pick(RULE_VALUES[field]) };
  }

  #changes(directory: string): Record<string, number> {
    if (this.#chance.hit(0.15))
      return { [`${directory}/${MARKER}`]: this.#chance.hit(0.7) ? this.#content() : ABSENT };
    const [share, deleted] = [this.#pick([0.2, 0.5, 1]), this.#pick([0, 0.3, 0.6])];
    const all = this.#chance.shuffled(filesIn(directory).filter((it) => !it.endsWith(MARKER)));
    const paths = all.slice(0, Math.ceil(share * all.length)).sort();
    return Object.fromEntries(
      paths.map((it) => [it, this.#chance.hit(deleted) ? ABSENT : this.#content()]),
    );
  }
}
