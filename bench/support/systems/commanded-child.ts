/** A process that reads commands from its input and prints `done` or `failed …` after each. */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';

export class CommandedChild {
  readonly #process: ChildProcessWithoutNullStreams;
  readonly #responses: AsyncIterator<string>;

  private constructor(process: ChildProcessWithoutNullStreams) {
    this.#process = process;
    this.#responses = createInterface({ input: process.stdout })[Symbol.asyncIterator]();
    process.stderr.resume();
  }

  /** Resolves after its first `done`. */
  static async start(
    program: string,
    args: readonly string[],
    env: NodeJS.ProcessEnv,
  ): Promise<CommandedChild> {
    const child = new CommandedChild(spawn(program, args, { env }));
    await child.#done('start');
    return child;
  }

  /** @throws when the process says that the command failed, or ends */
  async command(text: string): Promise<void> {
    this.#process.stdin.write(`${text}\n`);
    await this.#done(text);
  }

  async stop(): Promise<void> {
    if (this.#process.exitCode !== null) return;
    const gone = once(this.#process, 'exit');
    this.#process.kill();
    await gone;
  }

  async #done(what: string): Promise<void> {
    for (;;) {
      const { value, done } = await this.#responses.next();
      if (done === true) throw new Error(`${what}: the process has ended`);
      if (value === 'done') return;
      if (value.startsWith('failed')) throw new Error(`${what}: ${value}`);
    }
  }
}
