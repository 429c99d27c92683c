/**
 * Is preloaded into a peer or a mount. One SIGUSR2 starts V8's CPU profiler in all its threads, and the next writes
 * their profiles to $BENCH_PROFILE_FOLDER. `--cpu-prof` writes a profile when a thread ends, and some threads of a
 * mount never do.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { startCpuProfile } from 'node:v8';
import { isMainThread, type Worker } from 'node:worker_threads';

type Start = () => Promise<{ stop(): string | Promise<string> }>;

const folder = process.env['BENCH_PROFILE_FOLDER'] ?? '.';
const threads = new Map<string, Start>([['main', () => Promise.resolve(startCpuProfile())]]);
let stepEnd: PromiseWithResolvers<void> | undefined;

/** V8 names a regular expression by its source without escaping it, and no viewer would open that. */
function asJson(text: string): string {
  return text.replaceAll(/(?<="functionName":)"(RegExp: .*?)"(?=,"lineNumber":)/g, (_, name) =>
    JSON.stringify(name),
  );
}

/** A thread that ends before the step does leaves no profile. */
function profile(name: string, start: Start, ended: Promise<void>): void {
  Promise.all([start(), ended])
    .then(([handle]) => handle.stop())
    .then(asJson)
    .then((text) => writeFileSync(join(folder, `${process.pid}-${name}.cpuprofile`), text))
    .catch(() => threads.delete(name));
}

function add(worker: Worker): void {
  const name = `${worker.threadName}-${worker.threadId}`.replaceAll(' ', '-');
  const start: Start = () => worker.startCpuProfile();
  worker.once('online', () => {
    threads.set(name, start);
    if (stepEnd) profile(name, start, stepEnd.promise);
  });
}

function toggle(): void {
  if (stepEnd) {
    stepEnd.resolve();
    stepEnd = undefined;
    return;
  }
  stepEnd = Promise.withResolvers();
  for (const [name, start] of threads) profile(name, start, stepEnd.promise);
}

if (isMainThread) process.on('worker', add).on('SIGUSR2', toggle);
