/**
 * One round of `schedule.ts`. It has a process of its own, so that it inherits neither memory nor compiled
 * code. The argument is a {@link ScheduleLoad} as JSON, and it prints a {@link ScheduleRound}.
 */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { type LoneLoadFigures, runLoneLoad } from './lone-leader.ts';
import { peakBytes, residentBytes } from './usage.ts';
import { VirtualStore } from './virtual-store.ts';

const SAMPLED_SHARES = [0.1, 0.5, 1];

export interface ScheduleLoad {
  readonly count: number;
  readonly segmentsPerFile: number;
  readonly segmentSizeBytes: number;
  readonly peerCount: number;
  readonly replicaCount: number;
}

export interface ScheduleRound extends LoneLoadFigures {
  readonly samples: readonly MemorySample[];
  readonly peak: number;
}

/** When the listing had come so far. */
export interface MemorySample {
  readonly listedCount: number;
  readonly seconds: number;
  /** What is alive: after a full collection. */
  readonly liveBytes: number;
  readonly residentBytes: number;
}

/** Looks at the memory of this process when the listing reaches certain shares. */
class MemoryWatch {
  readonly #count: number;
  readonly #startedMs = performance.now();
  readonly #samples: Promise<MemorySample>[] = [];
  readonly #collect: () => void;

  constructor(count: number) {
    this.#count = count;
    setFlagsFromString('--expose-gc');
    this.#collect = runInNewContext('gc') as () => void;
  }

  look(listedCount: number): void {
    const share = SAMPLED_SHARES[this.#samples.length];
    if (share === undefined || listedCount < share * this.#count) return;
    this.#samples.push(this.#sample(listedCount));
  }

  samples(): Promise<readonly MemorySample[]> {
    return Promise.all(this.#samples);
  }

  async #sample(listedCount: number): Promise<MemorySample> {
    const seconds = (performance.now() - this.#startedMs) / 1_000;
    const resident = residentBytes(process.pid);
    this.#collect();
    const liveBytes = process.memoryUsage().heapUsed;
    return { listedCount, seconds, liveBytes, residentBytes: await resident };
  }
}

const load = JSON.parse(process.argv[2] ?? '') as ScheduleLoad;
const { count, segmentsPerFile, segmentSizeBytes, peerCount, replicaCount } = load;
const memory = new MemoryWatch(count);
const store = new VirtualStore({
  count,
  sizeBytes: segmentsPerFile * segmentSizeBytes,
  onPage: (listedCount) => {
    memory.look(listedCount);
  },
});
const spec = { path: store.root, replicaCount, segmentSizeBytes };
const figures = await runLoneLoad({ store, spec, peerCount });
const samples = await memory.samples();
const round: ScheduleRound = { ...figures, samples, peak: await peakBytes([process.pid]) };
console.log(JSON.stringify(round));
