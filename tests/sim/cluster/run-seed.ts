/** One run: a cluster that is formed, struck while it works, and healed. All follows from the seed. */
import { Chance } from '../raft/chance.ts';
import { checkAmplification } from './amplification.ts';
import { Clients, rootOf } from './clients.ts';
import { Ending } from './ending.ts';
import { INDEX_PATH } from './job-roots.ts';
import { planOf, type Fault, type Mode, type Plan } from './plan.ts';
import { SimCluster } from './sim-cluster.ts';
import { Striker, type Cluster } from './strike.ts';
import { StopWatch } from './stop-watch.ts';
import type { PlantedBug, Violation } from './world.ts';

export interface RunOptions {
  readonly mode: Mode;
  readonly bug?: PlantedBug;
  /** In place of those of the plan. */
  readonly faults?: readonly Fault[];
  /** Positions of the faults of the plan that happen; default: all. */
  readonly only?: readonly number[];
  readonly log?: (line: string) => void;
}

export interface RunResult {
  readonly seed: number;
  readonly mode: Mode;
  readonly plan: Plan;
  readonly violation: Violation | undefined;
  readonly virtualMs: number;
  readonly events: number;
  readonly checks: number;
  /** Equal for equal runs. */
  readonly trace: number;
  readonly counts: ReadonlyMap<string, number>;
}

const SAMPLE_MS = 100;

export async function runSeed(seed: number, options: RunOptions): Promise<RunResult> {
  const unplant = options.bug?.plant?.();
  try {
    return await new Run(seed, options).run();
  } finally {
    unplant?.();
  }
}

/** A file within a root counts once. */
function indexOf(roots: readonly string[], file: string): Uint8Array {
  return Buffer.from(['# all of it', ...roots.map((root) => `${root}/`), file, ''].join('\n'));
}

class Run extends SimCluster implements Cluster {
  readonly clients: Clients;
  readonly #plan: Plan;
  readonly #options: RunOptions;
  readonly #striker: Striker;
  readonly #stopWatch: StopWatch;
  readonly #content: Chance;

  constructor(seed: number, options: RunOptions) {
    const drawn = planOf(seed, options.mode, options.bug?.favours);
    const plan = options.faults ? { ...drawn, faults: options.faults } : drawn;
    super(seed, plan, options);
    const { world } = this;
    this.#options = options;
    this.#plan = plan;
    world.roots = [...new Set(this.#plan.files.map(({ root }) => rootOf(root)))];
    this.#content = new Chance(seed, 6);
    this.clients = new Clients(this);
    world.isReadLately = (path) => this.clients.wasReadLately(path);
    this.#striker = new Striker(this);
    this.#stopWatch = new StopWatch(world, this.clients.stops, this.peers);
  }

  async run(): Promise<RunResult> {
    const { world } = this;
    const { faults, files, steps, stormMs, mode, peerCount } = this.#plan;
    for (const { root, file, sizeBytes } of files) {
      world.ufs.put(this.pathOf(root, file), this.contentOf(sizeBytes));
    }
    if (steps.some((step) => step.kind === 'submitMany' && step.isIndexed))
      world.ufs.put(INDEX_PATH, indexOf(world.roots, this.pathOf(0, 0)));
    for (let count = 0; count < peerCount; count++) this.addPeer();
    this.#sample();
    await this.formed();
    const startMs = world.time.nowMs;
    const { only } = this.#options;
    const wanted = only ? faults.filter((_fault, at) => only.includes(at)) : faults;
    const shift = Math.max(0, startMs - 4000);
    this.#striker.schedule(wanted.map((fault) => ({ ...fault, atMs: fault.atMs + shift })));
    this.clients.schedule(steps.map((step) => ({ ...step, atMs: step.atMs + shift })));
    await this.advance(Math.max(startMs, 4000) + stormMs - world.time.nowMs);
    if (mode === 'liveness' && !world.violation) {
      world.say('all faults end');
      this.#striker.stop();
      const until = (isDone: () => boolean, maxMs: number, what: string): Promise<boolean> =>
        this.until(isDone, maxMs, what);
      await new Ending(this, this.#plan, until).run();
    }
    checkAmplification(world, this.#plan);
    for (const peer of this.peers) peer.running?.life.end();
    return {
      seed: world.seed,
      mode,
      plan: this.#plan,
      violation: world.violation,
      virtualMs: world.time.nowMs,
      events: this.eventCount,
      checks: world.checkCount,
      trace: world.trace,
      counts: world.counts,
    };
  }

  pathOf(root: number, file: number): string {
    return `${rootOf(root)}/f${String(file).padStart(2, '0')}`;
  }

  contentOf(sizeBytes: number): Uint8Array {
    return Uint8Array.from({ length: sizeBytes }, () => this.#content.whole(1, 255));
  }

  #sample(): void {
    this.world.history.sample();
    this.world.rules.sample();
    this.#stopWatch.look(this.leader() !== undefined);
    this.clients.checkOpenQuestions();
    this.world.time.after(SAMPLE_MS, () => {
      this.#sample();
    });
  }
}
