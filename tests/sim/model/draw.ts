/**
 * Draws a run from its seed. Each run first draws the few kinds of steps and options that it favours, and a path
 * around which most steps stay, so that they meet each other often. A round of it has a load, perhaps steps that
 * relate to it and steps of any kind, often a fault of hosts, and mostly a rest. In some runs, kept
 * bulk takes the room of the caches or of a team, until an admin frees it.
 */
import { REGION_BYTES } from '../cluster/sim-config.ts';
import { Chance } from '../raft/chance.ts';
import { LOAD_VALUES, RULE_VALUES } from './declared.ts';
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
  PEOPLE,
  rootsOf,
} from './manual/steps.ts';
import type { Load, Person, RuleChange, Run, Step, StepOf } from './manual/steps.ts';

const ROUND_COUNT = 3;
const FAULTS = new Set<Step['kind']>(['stall', 'restart', 'crash', 'wipe', 'die', 'join', 'drain']);
/** What people often do next to a load that has the option. */
const RELATED: Readonly<Record<string, readonly Step['kind'][]>> = {
  any: ['change', 'put', 'load', 'rule'],
  keep: ['change'],
  snapshot: ['remove', 'rollback', 'hold'],
  when: ['put', 'put', 'put'],
  isDetached: ['load', 'stop'],
  every: ['unschedule'],
};
/** Of the kinds of steps, the share that a run favours. */
const FAVOURED_SHARE = 0.3;
const EXCLUSIVE = [
  ['skipIfExists', 'reload'],
  ['keepDeleted', 'evenPinned'],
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

/** A load that repeats the last one often differs in one of these. */
const VARIED = ['snapshot', 'snapshot', 'keep', 'replicas', 'exclude', 'priority'] as const;
const CROWDED_SHARE = 0.15;

const RELIEF: readonly Step[] = [
  { kind: 'rest', followsRemedies: false },
  { kind: 'free', path: BULK, evenPinned: true, by: 'admin', at: 0 },
];
const ENDING: readonly Step[] = [
  { kind: 'rest', followsRemedies: true },
  { kind: 'read', path: BUCKET, by: 'admin', at: 0 },
];

type Draws = {
  readonly [Kind in Step['kind']]: readonly [
    weight: number,
    draw: () => Omit<StepOf<Kind>, 'kind'>,
  ];
};

export function drawRun(seed: number): Run {
  const chance = new Chance(seed, 30);
  const hostCount = chance.pick([1, 1, 2, 3, 3, 3, 3, 3, 5, 5])!;
  const drawer = new Drawer(chance, hostCount);
  const rounds = Array.from({ length: ROUND_COUNT }, (_, at) => drawer.round(at + 1 < ROUND_COUNT));
  const steps = chance.hit(CROWDED_SHARE)
    ? [...rounds.toSpliced(chance.whole(0, ROUND_COUNT - 1), 0, drawer.crowd()).flat(), ...RELIEF]
    : rounds.flat();
  return {
    seed,
    hostCount,
    isVersioned: chance.hit(0.7),
    steps: [...steps, ...ENDING],
  };
}

class Drawer {
  readonly #chance: Chance;
  readonly #hostCount: number;
  readonly #focus: string;
  /** It has only related steps on one path, so that no other step hides what they do together. */
  readonly #isNarrow: boolean;
  readonly #shares = new Map<string, number>();
  readonly #kinds: readonly Step['kind'][];
  #lastContent = 100;
  readonly #loads: StepOf<'load'>[] = [];

  constructor(chance: Chance, hostCount: number) {
    this.#chance = chance;
    this.#hostCount = hostCount;
    this.#focus = this.#pick([...DIRECTORIES, ...DIRECTORIES.slice(0, 2)]);
    this.#isNarrow = chance.hit(0.45);
    for (const kind of new Set(Object.values(RELATED).flat()))
      this.#shares.set(kind, this.#pick(kind === 'change' ? [0.3, 0.8] : [0, 0.3, 0.8]));
    this.#shares.set('fault', this.#pick([0.2, 0.6, 1]));
    for (const field of Object.keys(LOAD_VALUES))
      this.#shares.set(field, chance.hit(0.08) ? 0.4 : 0.01);
    for (const field of ['snapshot', 'replicas', 'exclude', 'isDetached'])
      this.#shares.set(field, this.#pick([0.02, 0.3, 0.7]));
    this.#shares.set('keep', this.#pick([0.1, 0.7, 0.9]));
    for (const field of ['when', 'ignoreNew', 'keepSnapshots', 'priority'])
      this.#shares.set(field, this.#pick([0.02, 0.02, 0.6]));
    this.#kinds = Object.entries(this.#draws()).flatMap(([kind, [weight]]) => {
      const isFavoured = weight >= 10 || chance.hit(FAVOURED_SHARE);
      return Array.from({ length: weight * (isFavoured ? 5 : 1) }, () => kind as Step['kind']);
    });
  }

  round(mayRest: boolean): Step[] {
    const chance = this.#chance;
    const some = (most: number, kinds = this.#kinds) =>
      Array.from({ length: chance.whole(0, most) }, () => this.#step(this.#pick(kinds)));
    const sometimes = (share: number, kind: Step['kind']) =>
      chance.hit(share) ? [this.#step(kind)] : [];
    const noise = (...counts: number[]) => some(this.#isNarrow ? 0 : this.#pick(counts));
    const before = [...sometimes(0.04, 'fill'), ...sometimes(0.1, 'rule')];
    const first = this.#step('load') as StepOf<'load'>;
    const queue = chance.hit(first.isDetached ? 0.5 : 0.05) ? this.#slowLoads() : [];
    const related = Object.entries(RELATED).flatMap(([option, kinds]) =>
      ({ ...first.load, isDetached: first.isDetached, any: true })[option] ? kinds : [],
    );
    const fault = this.#pick(this.#kinds.filter((it) => FAULTS.has(it)));
    return [
      ...[...before, ...queue, first],
      ...chance.shuffled(related).flatMap((kind) => sometimes(this.#shares.get(kind)!, kind)),
      ...noise(2, 4, 12),
      ...sometimes(this.#shares.get('fault')!, fault),
      ...noise(0, 0, 5),
      ...(mayRest ? [...sometimes(0.8, 'rest'), ...sometimes(0.6, 'change')] : []),
      ...sometimes(0.5, 'read'),
    ];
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

  /** They take the slots of the queue for some seconds. */
  #slowLoads(): Step[] {
    const paths = this.#chance.shuffled(DIRECTORIES.slice(2).filter((it) => it !== this.#focus));
    return paths.slice(0, this.#pick([1, 2, 2])).map((path) => {
      const load = { path, bandwidth: this.#pick(LOAD_VALUES.bandwidth) };
      return { kind: 'load', path, by: this.#person(path), at: 0, load, isDetached: true };
    });
  }

  #step(kind: Step['kind']): Step {
    const step = { kind, ...this.#draws()[kind][1]() } as Step;
    if (step.kind === 'load') this.#loads.push(step);
    return step;
  }

  #draws(): Draws {
    const chance = this.#chance;
    const request = (path = this.#directory()) => ({
      path,
      by: this.#person(path),
      at: chance.whole(0, 4),
    });
    const ofAdmin = (path = BUCKET) => ({ ...request(path), by: 'admin' as const });
    /** Mostly by the person and for the path of an earlier load. */
    const after = (earlier: StepOf<'load'> | undefined) =>
      earlier && chance.hit(0.8)
        ? { ...request(earlier.path), ...(chance.hit(0.7) && { by: earlier.by }) }
        : request();
    const ofJob = () => after(this.#loads.at(-1));
    const ofSnapshot = () => after(this.#loads.findLast(({ load }) => load['snapshot']));
    const ofFile = () => request(this.#file());
    const ofPair = () => ({ ...ofFile(), source: this.#file() });
    const which = () => this.#pick(['oldest', 'newest'] as const);
    const away = () => ({ at: chance.whole(0, 4), seconds: this.#pick([1, 4, 12]) });
    return {
      load: [
        10,
        () => {
          const load = this.#load();
          const [path] = rootsOf(load);
          return {
            ...(load['evenPinned'] ? ofAdmin(path) : request(path)),
            load,
            isDetached: this.#has('isDetached'),
          };
        },
      ],
      change: [10, () => ({ contents: this.#changes() })],
      read: [4, request],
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
      unschedule: [1, () => after(this.#loads.findLast(({ load }) => load.every))],
      rollback: [3, () => ({ ...ofSnapshot(), which: chance.hit(0.5) ? which() : undefined })],
      remove: [
        6,
        () => ({
          ...ofSnapshot(),
          which: chance.hit(0.6) ? 'all' : which(),
          force: chance.hit(0.3),
        }),
      ],
      hold: [2, () => ({ ...ofSnapshot(), which: which() })],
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
          } = this.#load();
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

  #has(field: string): boolean {
    return this.#chance.hit(this.#shares.get(field)!);
  }

  #content(): number {
    return (this.#lastContent += this.#chance.whole(1, 4));
  }

  #directory(): string {
    if (this.#chance.hit(this.#isNarrow ? 0.95 : 0.65)) return this.#focus;
    return this.#pick(
      DIRECTORIES.filter((it) => overlaps(it, this.#focus) || this.#chance.hit(0.3)),
    );
  }

  #file(): string {
    return `${this.#directory()}/${this.#pick(NAMES)}`;
  }

  /** Seldom somebody who may not use the path. */
  #person(path: string): Person {
    const all = Object.keys(PEOPLE) as Person[];
    const allowed = all.filter((it) => PEOPLE[it].paths.some((root) => isWithin(root, path)));
    return this.#pick(this.#chance.hit(0.03) ? all : allowed);
  }

  /** Some loads are the command with which a job starts, and some repeat the last one with one option more or less. */
  #load(): Load {
    const last = this.#loads.at(-1);
    if (last && this.#chance.hit(0.15))
      return { path: this.#directory(), snapshot: true, ifMissing: true };
    const isRepeated =
      last && !last.load['ifMissing'] && this.#chance.hit(last.isDetached ? 0.6 : 0.3);
    const varied = last?.isDetached && this.#chance.hit(0.6) ? 'priority' : this.#pick(VARIED);
    const load: Record<string, unknown> = Object.fromEntries(
      Object.entries(isRepeated ? last.load : {}).filter(([field]) => field !== varied),
    );
    const fields = Object.keys(LOAD_VALUES) as (keyof typeof LOAD_VALUES)[];
    const added = isRepeated
      ? [varied].filter((it) => it === 'priority' || !last.load[it])
      : fields.filter((it) => it !== 'path' && this.#has(it));
    for (const field of this.#chance.shuffled(added)) {
      const isExcluded = EXCLUSIVE.some(
        (pair: readonly string[]) => pair.includes(field) && pair.some((it) => it in load),
      );
      if (isExcluded) continue;
      load[field] =
        field === 'paths'
          ? [this.#directory(), this.#pick(DIRECTORIES)]
          : this.#pick(LOAD_VALUES[field]);
    }
    if (Number(load['replicas']) > this.#hostCount) load['replicas'] = this.#hostCount;
    const { when: _when, keepSnapshots: _count, ignoreNew: _new, ...plain } = load;
    const { paths, index, ...options } = load['snapshot'] ? load : plain;
    const source = index
      ? { index }
      : paths
        ? { paths }
        : { path: load['bandwidth'] ? this.#pick(DIRECTORIES) : this.#directory() };
    return { ...source, ...options } as Load;
  }

  #rule(): RuleChange {
    const field = this.#chance.hit(0.55)
      ? 'pinned'
      : this.#pick(Object.keys(RULE_VALUES) as (keyof typeof RULE_VALUES)[]);
    return { [field]: this.#pick(RULE_VALUES[field]) };
  }

  #changes(): Record<string, number> {
    const directory = this.#directory();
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
