/** Times the steps of a program, and prints the table of all of them. */
import { cpus } from 'node:os';
import { printTable, spread } from '../report.ts';
import { type ThreadUse, threadUses } from '../usage.ts';
import type { Place } from './contenders.ts';
import type { Profiler } from './profiler.ts';

/** Threads with less are left out of the lines of `--threads`. */
const SHOWN_SECONDS = 0.05;

export interface Row {
  readonly title: string;
  /** Divided by the seconds, it gives the rate. */
  readonly amount: number;
  readonly unit: 'GB/s' | 'images/s';
}

export interface Sample {
  readonly seconds: number;
  /** Of the whole host. */
  readonly cpuSeconds: number;
  /** Of Ringload, with the role of their process before their name. */
  readonly threads: readonly ThreadUse[];
}

export interface MeterOptions {
  readonly showsThreads: boolean;
  readonly profiler: Profiler | undefined;
}

export class Meter {
  readonly #options: MeterOptions;
  readonly #lines = new Map<string, { row: Row; contender: string; samples: Sample[] }>();

  constructor(options: MeterOptions) {
    this.#options = options;
  }

  async time(row: Row, { pids }: Place, step: () => Promise<unknown>): Promise<Sample> {
    await using _profile = pids && (await this.#options.profiler?.start(row.title, pids));
    const before = new Map((await threadsOf(pids)).map(({ id, seconds }) => [id, seconds]));
    const [cpuBefore, startMs] = [hostCpuSeconds(), performance.now()];
    await step();
    const [cpuAfter, endMs] = [hostCpuSeconds(), performance.now()];
    const threads = (await threadsOf(pids)).map((use) => ({
      ...use,
      seconds: use.seconds - (before.get(use.id) ?? 0),
    }));
    return { seconds: (endMs - startMs) / 1000, cpuSeconds: cpuAfter - cpuBefore, threads };
  }

  /** Several samples are steps that have followed each other. */
  add(row: Row, contender: string, ...steps: readonly Sample[]): void {
    const sample = {
      seconds: sum(steps.map(({ seconds }) => seconds)),
      cpuSeconds: sum(steps.map(({ cpuSeconds }) => cpuSeconds)),
      threads: steps.flatMap(({ threads }) => threads),
    };
    const key = `${row.title}; ${contender}`;
    this.#lines.getOrInsert(key, { row, contender, samples: [] }).samples.push(sample);
    console.error(`${key}: ${sample.seconds.toFixed(2)} s, CPU ${sample.cpuSeconds.toFixed(1)} s`);
    if (this.#options.showsThreads) printThreads(sample.threads);
  }

  print(): void {
    const byRow = Map.groupBy(this.#lines.values(), ({ row }) => row.title);
    for (const [title, lines] of byRow) {
      const { amount, unit } = lines[0]!.row;
      const cells = lines.map(({ contender, samples }) => {
        const cell = (digits: number, figure: (sample: Sample) => number): string =>
          spread(samples.map(figure), digits);
        return [
          contender,
          cell(2, ({ seconds }) => seconds),
          cell(unit === 'GB/s' ? 2 : 0, ({ seconds }) => amount / seconds),
          cell(1, ({ cpuSeconds }) => cpuSeconds),
          cell(2, ({ threads }) => Math.max(...threads.map(({ seconds }) => seconds))),
        ];
      });
      printTable([[title, 'seconds', unit, 'CPU s', 'busiest thread, s'], ...cells]);
      console.log();
    }
  }
}

function printThreads(threads: readonly ThreadUse[]): void {
  for (const [name, pool] of Map.groupBy(threads, (use) => use.name)) {
    const times = pool.map(({ seconds }) => seconds).filter((seconds) => seconds >= SHOWN_SECONDS);
    const texts = times.toSorted((a, b) => b - a).map((seconds) => seconds.toFixed(2));
    if (times.length > 0) console.error(`  ${name}: ${texts.join(' ')}`);
  }
}

async function threadsOf(pids: Place['pids']): Promise<ThreadUse[]> {
  const all: ThreadUse[] = [];
  for (const [role, pid] of Object.entries(pids ?? {})) {
    for (const use of await threadUses(pid))
      all.push({ ...use, name: `${role}, ${use.id === pid ? 'main' : use.name}` });
  }
  return all;
}

function hostCpuSeconds(): number {
  return sum(cpus().map(({ times: { user, nice, sys, irq } }) => user + nice + sys + irq)) / 1000;
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
