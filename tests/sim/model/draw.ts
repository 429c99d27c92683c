/**
 * Draws a run from its seed. A round of it has a load, steps that relate to it, steps of any kind, often a fault of
 * hosts, and mostly a rest. In some runs, kept bulk takes the room of the caches or of a team, until an admin frees it.
 *
 * Three rules relate the steps, whatever their kind:
 * - Somebody else often repeats a load with slightly other options, and often while the first one waits in the queue.
 * - An operation mostly follows the steps without which it would only be refused.
 * - After an operation, people often look at its path in each way.
 */
import { AGE_MAX_MS } from '../../support/history/follow-judge.ts';
import { Chance } from '../raft/chance.ts';
import { StepDrawer, type DrawnKind } from './draw-steps.ts';
import { drawStretch } from './draw-stretch.ts';
import { withHandOvers } from './hand-over.ts';
import { withRollbacks } from './draw-rollbacks.ts';
import { withImports } from './draw-imports.ts';
import { withNamedJobs } from './named-jobs.ts';
import { withStaging } from './staging.ts';
import { withTags } from './draw-tags.ts';
import { ABSENT, BUCKET, BULK, DIRECTORIES, FILES, isWithin, slotCountOf } from './manual/steps.ts';
import type { Load, Request, Run, Step, StepOf } from './manual/steps.ts';

const ROUND_MAX_COUNT = 3;
/** A step costs more with each host. No round begins beyond this product of steps and hosts. */
const BUDGET = 48;
const FAULTS = new Set<Step['kind']>(['stall', 'restart', 'crash', 'wipe', 'die', 'join', 'drain']);
/** What people often do next to a load that has the option. */
const RELATED: Readonly<Record<string, readonly DrawnKind[]>> = {
  any: ['change', 'put', 'rule'],
  keep: ['change'],
  snapshot: ['remove', 'rollback', 'rollback', 'hold'],
  when: ['put', 'put', 'put'],
  isDetached: ['stop'],
  every: ['unschedule'],
};
/** How many different snapshots an operation needs. */
const NEEDED_SNAPSHOTS: Partial<Record<Step['kind'], number>> = {
  rollback: 2,
  remove: 1,
  hold: 1,
  release: 1,
};
/** The share of the operations of a kind that each way of looking follows. */
const OBSERVED: Partial<Record<Step['kind'], number>> = {
  rollback: 0.8,
  remove: 0.5,
  free: 0.5,
  stop: 0.5,
};
const OTHER_OBSERVED_SHARE = 0.1;
const PREPARED_SHARE = 0.85;
const CROWDED_SHARE = 0.15;
/** Of so many seeds, one has a live store. */
const LIVE_STEP = 5;
/** Of the writes that are drawn while the store is read-only. */
const REFUSED_WRITE_SHARE = 0.1;
const WRITES: readonly Step['kind'][] = ['put', 'delete', 'download', 'copy', 'move', 'rename'];
const TRIAL_SHARE = 0.4;
const LAPSE_SHARE = 0.25;

const RELIEF: readonly Step[] = [
  { kind: 'rest', followsRemedies: false },
  { kind: 'free', path: BULK, evenPinned: true, by: 'admin', at: 0 },
];
const ENDING: readonly Step[] = [
  { kind: 'rest', followsRemedies: true },
  { kind: 'read', path: BUCKET, by: 'admin', at: 0 },
];

export function drawRun(seed: number): Run {
  const chance = new Chance(seed, 30);
  const hostCount = chance.pick([1, 1, 2, 3, 3, 3, 3, 3, 5, 5])!;
  const rounds = new RunDrawer(chance, hostCount, slotCountOf(seed)).draw();
  const drawn = [...rounds, ...drawTrial(new Chance(seed, 31), hostCount), ...ENDING];
  const handed = withHandOvers(
    withNamedJobs(withRollbacks(drawn, new Chance(seed, 36)), new Chance(seed, 35)),
    new Chance(seed, 33),
  );
  const tagged = withImports(
    withStaging(withTags(handed, new Chance(seed, 31)), new Chance(seed, 37)),
    new Chance(seed, 32),
  );
  const switched = seed % LIVE_STEP === 0 ? withSwitches(tagged, new Chance(seed, 40)) : tagged;
  const steps = [
    ...withLiveWrites(switched, new Chance(seed, 41)),
    ...drawLapse(new Chance(seed, 42)),
    ...drawStretch(new Chance(seed, 43)),
  ];
  return { seed, hostCount, isVersioned: chance.hit(0.7), steps };
}

/** The store is live from the start or from some step on, and may be switched back. Reads follow each switch. */
function withSwitches(given: readonly Step[], chance: Chance): Step[] {
  const steps = [...given];
  const lastAt = steps.length - ENDING.length;
  const fromAt = chance.hit(0.5) ? 0 : chance.whole(0, lastAt);
  const ofAdmin = () => ({ path: BUCKET, by: 'admin', at: chance.whole(0, 4) }) as const;
  const insert = (at: number, writes: StepOf<'switch'>['writes']): void => {
    const change: Step = { ...ofAdmin(), kind: 'switch', writes, force: chance.hit(0.8) };
    steps.splice(at, 0, change, { ...ofAdmin(), kind: 'read' });
  };
  if (chance.hit(0.5)) insert(chance.whole(fromAt, lastAt), 'refused');
  insert(fromAt, 'live');
  return steps;
}

/** A read-only store is live for most of its writes, and is then switched back. */
function withLiveWrites(steps: readonly Step[], chance: Chance): Step[] {
  const to = (writes: StepOf<'switch'>['writes']): Step => {
    return { kind: 'switch', path: BUCKET, by: 'admin', at: 0, writes, force: true };
  };
  let isLive = false;
  return steps.flatMap((step) => {
    if (step.kind === 'switch') isLive = step.writes === 'live';
    if (isLive || !WRITES.includes(step.kind) || chance.hit(REFUSED_WRITE_SHARE)) return step;
    return [to('live'), step, to('refused')];
  });
}

/**
 * What single steps seldom give in a row: a pinned path or a snapshot that has just been loaded loses a host, or gets a partial load
 * and new hosts, and has to do without the store. It has its own stream of chance, so other draws do not change it.
 */
function drawTrial(chance: Chance, hostCount: number): Step[] {
  if (!chance.hit(TRIAL_SHARE)) return [];
  const request = { by: 'admin', at: 0, path: chance.pick(DIRECTORIES.slice(2))! } as const;
  const { path } = request;
  const load = (options: Load): Step => ({
    ...request,
    kind: 'load',
    load: { path, ...options },
    isDetached: false,
  });
  const rest: Step = { kind: 'rest', followsRemedies: false };
  const pin = { keep: '86400s' };
  if (hostCount >= 3) {
    const kept = load({ ...chance.pick([pin, pin, { snapshot: true }]), replicas: 1 });
    return [rest, kept, { kind: 'die', at: chance.whole(1, hostCount - 1), count: 1 }];
  }
  const change: Step = { kind: 'change', contents: { [`${path}/0.bin`]: 1001 } };
  return [
    rest,
    load(pin),
    ...(chance.hit(0.5) ? [change] : []),
    load(chance.pick([{ fit: 1 }, { fit: 3000 }, { metadataOnly: true }])!),
    ...Array.from({ length: chance.whole(0, 3) }, (): Step => ({ kind: 'join' })),
    rest,
    { kind: 'outage', seconds: 2 },
    { ...request, kind: 'read' },
  ];
}

/** Whatever the run has loaded changes in the store, and nobody lists it for a minute. */
function drawLapse(chance: Chance): Step[] {
  if (!chance.hit(LAPSE_SHARE)) return [];
  const changed = FILES.filter(() => chance.hit(0.5));
  const contents = changed.map((path, at) => [path, chance.hit(0.3) ? ABSENT : 2000 + at] as const);
  return [
    { kind: 'change', contents: Object.fromEntries(contents) },
    { kind: 'wait', seconds: Math.ceil(AGE_MAX_MS / 1000) },
    { kind: 'read', path: BUCKET, by: 'admin', at: chance.whole(0, 4) },
  ];
}

/** A guess: it does not know which requests fail. */
function snapshotCountOf(steps: readonly Step[], path: string): number {
  let [count, isChanged] = [0, true];
  for (const step of steps) {
    if (step.kind === 'change')
      isChanged ||= Object.keys(step.contents).some((it) => isWithin(path, it));
    else if (step.kind === 'remove' && step.path === path) [count, isChanged] = [0, true];
    else if (step.kind === 'load' && step.path === path && step.load['snapshot']) {
      const { when, every, ifMissing, keepSnapshots = 2 } = step.load;
      if (step.isDetached || when || every || (ifMissing && count > 0) || !isChanged) continue;
      [count, isChanged] = [Math.min(count + 1, keepSnapshots as number), false];
    }
  }
  return count;
}

class RunDrawer {
  readonly #chance: Chance;
  readonly #drawer: StepDrawer;
  readonly #hostCount: number;
  readonly #slotCount: number;
  /** It has only related steps on one path, so that no other step hides what they do together. */
  readonly #isNarrow: boolean;
  readonly #shares = new Map<string, number>();
  readonly #steps: Step[] = [];

  constructor(chance: Chance, hostCount: number, slotCount: number) {
    this.#chance = chance;
    this.#hostCount = hostCount;
    this.#slotCount = slotCount;
    this.#isNarrow = chance.hit(0.45);
    this.#drawer = new StepDrawer(chance, hostCount, this.#isNarrow ? 0.95 : 0.65);
    for (const kind of new Set(Object.values(RELATED).flat()))
      this.#shares.set(kind, chance.pick(kind === 'change' ? [0.3, 0.8] : [0, 0.3, 0.8])!);
    this.#shares.set('fault', chance.pick([0.2, 0.6, 1])!);
  }

  draw(): Step[] {
    const [chance, steps] = [this.#chance, this.#steps];
    const crowdedAt = chance.hit(CROWDED_SHARE) ? chance.whole(0, 1) : undefined;
    for (let at = 0, isLast = false; !isLast; at++) {
      if (at === crowdedAt) steps.push(...this.#drawer.crowd());
      this.#round(at);
      const isSpent = steps.length * this.#hostCount > BUDGET && at >= (crowdedAt ?? 0);
      isLast = isSpent || at + 1 === ROUND_MAX_COUNT;
      if (isLast) {
        this.#sometimes(0.3, 'read');
        continue;
      }
      this.#sometimes(0.8, 'rest');
      this.#sometimes(0.6, 'change');
      this.#sometimes(0.4, 'read');
    }
    return [...steps, ...(crowdedAt === undefined ? [] : RELIEF)];
  }

  #sometimes(share: number, kind: DrawnKind): void {
    if (this.#chance.hit(share)) this.#add(kind);
  }

  #round(at: number): void {
    const [chance, { kinds }] = [this.#chance, this.#drawer];
    const noise = (...counts: number[]): void => {
      for (let left = this.#isNarrow ? 0 : chance.whole(0, chance.pick(counts)!); left > 0; left--)
        this.#add(chance.pick(kinds)!);
    };
    this.#sometimes(0.04, 'fill');
    this.#sometimes(0.1, 'rule');
    // In the first round, no earlier pin or snapshot hides what the loads do to each other.
    const { load, isDetached } = this.#addLoads(at === 0 ? 0.5 : 0.1);
    const related = Object.entries(RELATED).flatMap(([option, next]) =>
      ({ ...load, isDetached, any: true })[option] ? next : [],
    );
    for (const kind of chance.shuffled(related)) this.#sometimes(this.#shares.get(kind)!, kind);
    noise(2, 4, 10);
    this.#sometimes(this.#shares.get('fault')!, chance.pick(kinds.filter((it) => FAULTS.has(it)))!);
    noise(0, 0, 4);
  }

  /** Adds a load and its repeats, and returns the last one. */
  #addLoads(queuedShare: number): StepOf<'load'> {
    const [chance, drawer, steps] = [this.#chance, this.#drawer, this.#steps];
    let last = drawer.step('load', steps);
    const isQueued = chance.hit(queuedShare);
    if (isQueued) steps.push(...drawer.slowLoads(this.#slotCount, last.path));
    for (let left = chance.pick(isQueued ? [1, 1, 2] : [0, 0, 1])!; left > 0; left--) {
      steps.push({ ...last, isDetached: isQueued || last.isDetached });
      last = drawer.repeated(last);
    }
    steps.push(last);
    return last;
  }

  #add(kind: DrawnKind): void {
    if (kind === 'load') return void this.#addLoads(0.1);
    const step = this.#drawer.step(kind, this.#steps);
    if ('by' in step && this.#chance.hit(PREPARED_SHARE)) this.#prepare(step);
    this.#steps.push(step);
    if ('by' in step && kind !== 'read') this.#observe(step);
  }

  #prepare(step: Request): void {
    const [drawer, steps, { kind, path }] = [this.#drawer, this.#steps, step];
    const hasLoad = (isMeant: (load: StepOf<'load'>) => unknown, among = steps): boolean =>
      among.some((it) => it.kind === 'load' && it.path === path && isMeant(it));
    const neededCount = NEEDED_SNAPSHOTS[kind] ?? 0;
    for (let count = snapshotCountOf(steps, path); count < neededCount; count++) {
      if (count > 0) steps.push(drawer.rewrite(path));
      const made = drawer.loadWith(path, { snapshot: true });
      const { keepSnapshots = neededCount, ...load } = made.load;
      steps.push(Number(keepSnapshots) < neededCount ? { ...made, load } : made);
    }
    if (kind === 'release') steps.push({ ...step, kind: 'hold' } as Step);
    if (kind === 'unschedule' && !hasLoad(({ load }) => load.every))
      steps.push(drawer.loadWith(path, { every: '10s' }));
    if (kind === 'stop' && !hasLoad(({ isDetached }) => isDetached, steps.slice(-2)))
      steps.push({ ...drawer.loadWith(path, { reload: true, bandwidth: 800 }), isDetached: true });
  }

  #observe({ kind, path }: Request): void {
    const [chance, drawer] = [this.#chance, this.#drawer];
    const directory = DIRECTORIES.findLast((it) => isWithin(it, path));
    if (!directory) return;
    const read = { ...drawer.step('read', []), path: directory, by: 'admin' } as const;
    for (const look of chance.shuffled<Step>([drawer.start(directory), read]))
      if (chance.hit(OBSERVED[kind] ?? OTHER_OBSERVED_SHARE)) this.#steps.push(look);
  }
}
