/**
 * The pool of spool threads, as the request thread sees it. They keep nothing between their tasks, so the
 * writes and the parts of one file go to any of them.
 *
 * An upgrade may replace the program, after which no further thread can start. So the first one starts with
 * the daemon, and another one gets tasks only when it has loaded its code.
 */
import type { Worker } from 'node:worker_threads';
import { fromWireError, RingloadError } from '../../../base/errors.ts';
import {
  type PoolThread,
  WorkerPool,
  type WorkerPoolOptions,
} from '../../../base/io/worker-pool.ts';
import {
  type SpoolTasks,
  type SpoolThreadData,
  type TaskEnd,
  type TaskOrder,
  TASKS_FORMAT,
} from './spool-tasks.ts';

const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
const PROGRAM = new URL(`./spool-thread.${extension}`, import.meta.url);

type Options = Pick<WorkerPoolOptions<never>, 'maxCount' | 'busyShare' | 'logger'> &
  Pick<SpoolThreadData, 'ca'>;

export class SpoolThreads {
  readonly #pool: WorkerPool<SpoolThread>;
  #lastId = 0;

  constructor({ ca, ...options }: Options) {
    const data: SpoolThreadData = { format: TASKS_FORMAT, ca };
    this.#pool = new WorkerPool({
      ...options,
      name: 'spool thread',
      program: PROGRAM,
      open: (start) => new SpoolThread(start(data)),
    });
    this.#pool.prepare();
  }

  /** Settles when no thread uses the descriptors of the task. @throws overloaded if its thread has failed */
  run<Name extends keyof SpoolTasks>(
    name: Name,
    ...given: Parameters<SpoolTasks[Name]>
  ): Promise<Awaited<ReturnType<SpoolTasks[Name]>>> {
    return new Promise((resolve, reject) => {
      this.#pool.pickLoaded().run([++this.#lastId, name, ...given], { resolve, reject });
    });
  }

  close(): Promise<void> {
    return this.#pool.close();
  }
}

interface Task {
  readonly resolve: (result: never) => void;
  readonly reject: (error: RingloadError) => void;
}

class SpoolThread implements PoolThread {
  readonly #worker: Worker;
  readonly #tasks = new Map<number, Task>();

  constructor(worker: Worker) {
    this.#worker = worker.on('message', ([id, result, error]: TaskEnd) => {
      const task = this.#tasks.get(id);
      this.#tasks.delete(id);
      if (error) task?.reject(fromWireError(error));
      else task?.resolve(result as never);
    });
  }

  get taskCount(): number {
    return this.#tasks.size;
  }

  run(order: TaskOrder, task: Task): void {
    this.#worker.postMessage(order);
    this.#tasks.set(order[0], task);
  }

  ended(): void {
    const error = new RingloadError('overloaded', 'a spool thread of the daemon has ended');
    for (const { reject } of this.#tasks.values()) reject(error);
  }
}
