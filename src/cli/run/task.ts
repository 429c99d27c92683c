/**
 * `run`: the process that the user or `srun` starts. It only runs the command, and passes signals on.
 *
 * Peer, load and folders belong to the *steward* (`steward.ts`), one process for all tasks of the job on
 * this host. The first task starts it, and the last one waits until it has cleaned up. It is a process of
 * its own so that it can also do that for a task that was killed.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { getSystemErrorMap } from 'node:util';
import { checkAddressSpace } from '../../base/limits/process-limits.ts';
import { RingloadError, toWireError } from '../../base/errors.ts';
import type { CliContext } from '../context.ts';
import { printable, systemWords } from '../text/format.ts';
import type { CommandInput } from '../input.ts';
import { wordsOfNode } from '../processes.ts';
import { printWarnings } from '../text/warn.ts';
import { idleOptionWarnings } from './on-cluster/cluster-plan.ts';
import {
  type StartedCommand,
  endLeftovers,
  endProcess,
  endsWithin,
  exitCodeOf,
  mayExist,
  startCommand,
} from './command.ts';
import { errorOfRun, type FromSteward, Line, type TaskLine } from './line.ts';
import { hasWrites, type Plan, planOf } from './plan.ts';
import { poll } from './poll.ts';
import { ENDING_SIGNALS, JOB_SIGNALS, STOP_MAX_MS, TETHER } from './signals.ts';
import { reachSteward, removeAbandoned, workspaceOf } from './workspace.ts';

/** As in a shell. */
const EXIT_NOT_FOUND = 127;
const EXIT_NOT_STARTED = 126;

export async function runTask(context: CliContext, input: CommandInput): Promise<number> {
  if (process.platform !== 'linux') throw new RingloadError('config_invalid', 'run needs Linux');
  if (!input.flag('cluster')) checkAddressSpace('a peer');
  const task = new Task(context);
  // They stay until the process ends: SIGUSR1 must never open the debugger of Node.
  for (const signal of JOB_SIGNALS) process.on(signal, () => task.onSignal(signal));
  const plan = await planOf(input, context.env);
  printWarnings(context.terminal, idleOptionWarnings(input, plan, context.env));
  if (mayExist(input.argument(0), context.env, plan)) return task.run(plan, input.args);
  const word = printable(input.argument(0));
  context.terminal.error(`ringload: ${word}: command not found`);
  // In `fuse mount`, that flag takes an id or a tag.
  if (process.argv[process.argv.indexOf('--snapshot') + 1] === input.argument(0))
    context.terminal.error(
      `ringload: --snapshot takes no value here; to read that snapshot, write --cluster --load PATH,snapshot=${word}`,
    );
  return EXIT_NOT_FOUND;
}

class Task {
  readonly #context: CliContext;
  /** Aborted, with the signal as its reason, when the task shall end and has no command. */
  readonly #stop = new AbortController();
  #command: StartedCommand | undefined;
  #wasTerminated = false;
  /** A command that saves a checkpoint after a signal may exit with 0, but the job has not succeeded. */
  #hadSignal = false;

  constructor(context: CliContext) {
    this.#context = context;
  }

  onSignal(signal: NodeJS.Signals): void {
    this.#hadSignal = true;
    // A scheduler follows it with SIGKILL, so there is little time to stay for other hosts.
    if (signal === 'SIGTERM') this.#wasTerminated = true;
    if (this.#command) this.#command.pass(signal);
    else if (ENDING_SIGNALS.some((ending) => ending === signal)) this.#stop.abort(signal);
  }

  async run(plan: Plan, words: readonly string[]): Promise<number> {
    const stop = this.#stop.signal;
    const stopCode = (): number => exitCodeOf(stop.reason as NodeJS.Signals);
    const steward = await stewardOf(plan, stop).catch((thrown: unknown) => {
      if (!stop.aborted) throw thrown;
    });
    if (!steward) return stopCode();
    const { line, pid } = steward;
    line.send({ plan });
    const stopped = stop.aborted ? Promise.resolve() : once(stop, 'abort');
    void stopped.then(() => line.send({ end: 'now', hasFailed: true }));
    let exitCode: number | undefined;
    let told: FromSteward = {};
    try {
      const { env, error } = await new Promise<FromSteward>((done) => {
        line.onMessage = done;
        void Promise.race([line.closed, stopped]).then(() => done({}));
      });
      if (stop.aborted) return stopCode();
      if (error) throw errorOfRun(error);
      if (!env) throw new RingloadError('internal', 'the steward of the job has ended early');
      // Without its mounts it would read empty directories, and save to the local disk.
      const endCommand = (): void => {
        if (this.#command?.process) void endProcess(this.#command.process);
      };
      void line.closed.then(endCommand);
      line.onMessage = (message) => {
        told = { ...message, ...told };
        if (message.error) endCommand();
      };
      exitCode = await this.#runCommand(line, words, env);
    } finally {
      // After SIGTERM another host may be saving a checkpoint, whose rename needs a quorum.
      const stays = this.#wasTerminated
        ? exitCode !== undefined && hasWrites(plan)
        : exitCode === 0 && !told.error;
      const hasFailed = exitCode !== 0 || this.#hadSignal;
      line.send({ end: stays ? 'together' : 'now', hasFailed });
      await line.closed;
      // The peer and the mounts of a dead steward are in its group, and have to end before their files go.
      const hasDied = exitCode !== undefined && !told.mayExit;
      if (hasDied && pid !== undefined) await endsWithin({ target: -pid }, STOP_MAX_MS);
      if (!hasDied || pid !== undefined) await removeAbandoned();
    }
    const lost = told.mayExit ? told.error : toWireError(stewardLoss(plan));
    if (!lost) return exitCode;
    if (exitCode === 0) throw errorOfRun(lost);
    this.#context.terminal.error(printable(`ringload: ${lost.message}`));
    return exitCode;
  }

  async #runCommand(line: TaskLine, words: readonly string[], own: object): Promise<number> {
    const { env, terminal } = this.#context;
    try {
      this.#command = startCommand(words, { ...env, ...own });
      const { process: command, exitCode } = this.#command;
      if (command) line.send({ command });
      await exitCode;
      if (command && command.target < 0) await endLeftovers(command);
      return await exitCode;
    } catch (thrown) {
      const { code, errno = 0 } = thrown as NodeJS.ErrnoException;
      const reason = getSystemErrorMap().get(errno)?.[1] ?? systemWords(thrown);
      terminal.error(printable(`ringload: ${words[0] ?? ''}: ${reason}`));
      return code === 'ENOENT' ? EXIT_NOT_FOUND : EXIT_NOT_STARTED;
    } finally {
      this.#command = undefined;
    }
  }
}

function stewardLoss({ cluster }: Plan): RingloadError {
  const gone = cluster ? 'mounts and its holds on snapshots' : 'peer and its mounts';
  const message = `the job has failed, because its process 'ringload run-steward' has died. The job's ${gone} have ended with it, so the last output may be missing. Start the job again.`;
  return new RingloadError('internal', message);
}

/** Only the first task, which starts it, knows its `pid`. */
async function stewardOf(
  { place, startMaxMs }: Plan,
  signal: AbortSignal,
): Promise<{ readonly line: TaskLine; readonly pid?: number | undefined }> {
  if (place.taskIndex > 0) {
    const what = (): string =>
      'the first task on this host; if it does not run ringload, use --alone';
    const limit = { maxMs: startMaxMs, what };
    return { line: new Line(await poll(() => reachSteward(workspaceOf(place)), signal, limit)) };
  }
  const steward = spawn(process.execPath, wordsOfNode(['run-steward'], TETHER), {
    detached: true,
    stdio: ['ignore', 'ignore', 'inherit', 'pipe'],
  });
  steward.unref();
  return { line: new Line(steward.stdio[3] as Socket), pid: steward.pid };
}
