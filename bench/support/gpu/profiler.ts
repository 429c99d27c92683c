/** CPU profiles of single steps, by `profile-threads.ts`. Each step gets a directory. */
import { mkdir, readdir, rename } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const PRELOAD = resolve('build/bench/support/gpu/profile-threads.js');
/** A thread obeys only when it next runs JavaScript, which an idle one may never do. So none is awaited. */
const SIGNAL_WAIT_MS = 2000;

export class Profiler {
  readonly #folder: string;
  #stepCount = 0;

  constructor(folder: string) {
    this.#folder = resolve(folder);
  }

  /** For the processes that are to be profiled. */
  get env(): Record<string, string> {
    return {
      NODE_OPTIONS: `--require ${JSON.stringify(PRELOAD)}`,
      BENCH_PROFILE_FOLDER: this.#folder,
    };
  }

  /** @param pids by the role of the process. Disposing of the result ends the step. */
  async start(title: string, pids: Readonly<Record<string, number>>): Promise<AsyncDisposable> {
    const own = join(this.#folder, `${++this.#stepCount}-${title.replaceAll(/\W+/g, '-')}`);
    await mkdir(own, { recursive: true });
    const signal = (): Promise<void> => {
      for (const pid of Object.values(pids)) process.kill(pid, 'SIGUSR2');
      return sleep(SIGNAL_WAIT_MS);
    };
    await signal();
    return {
      [Symbol.asyncDispose]: async () => {
        await signal();
        const names = (await readdir(this.#folder)).filter((name) => name.endsWith('.cpuprofile'));
        for (const [role, pid] of Object.entries(pids)) {
          for (const name of names.filter((each) => each.startsWith(`${pid}-`)))
            await rename(join(this.#folder, name), join(own, name.replace(String(pid), role)));
        }
      },
    };
  }
}
