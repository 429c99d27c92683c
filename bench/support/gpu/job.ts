/** The process of `job.py`, which loads, trains and saves when it is told to. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { cleanEnvironment } from '../../../tests/support/child.ts';

const KEPT_CHARACTERS = 4000;

/** The methods of the class `Job` in Python. */
interface Methods {
  describe(): { readonly hasGpu: boolean; readonly loaders: string[]; readonly text: string };
  make_model(directory: string, layerCount: number | undefined): number;
  load(loader: string, directory: string): null;
  check_loaded(): null;
  save(saver: string, directory: string): null;
  check_saved(saver: string, directory: string): null;
  make_images(directory: string, count: number): null;
  warm_up(imageCount: number): null;
  train(directory: string): number;
  read(directory: string): number;
}

export interface Job extends AsyncDisposable {
  /** Resolves when the GPU has finished, too. @throws with Python's last output, if it fails */
  call<Name extends keyof Methods>(
    name: Name,
    ...args: Parameters<Methods[Name]>
  ): Promise<ReturnType<Methods[Name]>>;
}

export async function startJob(python: string): Promise<Job> {
  const env = cleanEnvironment({ HF_HUB_OFFLINE: '1', HF_HUB_DISABLE_PROGRESS_BARS: '1' });
  const child = spawn(python, ['bench/support/gpu/job.py'], { env });
  await once(child, 'spawn');
  const exited = once(child, 'exit');
  let output = '';
  child.stderr.on('data', (chunk) => (output = `${output}${chunk}`.slice(-KEPT_CHARACTERS)));
  // A call to a process that has ended fails by its missing result.
  child.stdin.on('error', () => undefined);
  const results = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    async call(name, ...args) {
      child.stdin.write(`${JSON.stringify([name, ...args])}\n`);
      const result = await results.next();
      if (!result.done) return JSON.parse(result.value) as never;
      await exited;
      throw new Error(`${[name, ...args].join(' ')} has failed in ${python}:\n${output}`);
    },
    async [Symbol.asyncDispose]() {
      child.stdin.end();
      await exited;
    },
  };
}
