/** The tasks of a job on this host, as their steward sees them. */
import type { Socket } from 'node:net';
import type { WireError } from '../../base/errors.ts';
import { type CommandProcess, endProcess } from './command.ts';
import { type FromSteward, Line, type StewardLine } from './line.ts';
import type { Plan } from './plan.ts';

export class Tasks {
  /** That of the first task; undefined if it was killed before it had told it. */
  readonly plan: Promise<Plan | undefined>;
  /** A task was killed, or its command has not succeeded. */
  hasFailed = false;
  /** Called when a task has started its command. */
  onCommand: (() => void) | undefined;
  readonly #sockets = new Set<Socket>();
  readonly #arrived = new Map<number, Plan>();
  readonly #working = new Set<StewardLine>();
  readonly #ended = new AbortController();
  readonly #hurry = new AbortController();
  #last: StewardLine | undefined;
  #onPlan: (plan?: Plan) => void = () => undefined;

  /** @param first to the task that has started the steward */
  constructor(first: Socket) {
    this.plan = new Promise((done) => (this.#onPlan = done));
    void this.add(first).closed.then(() => this.#onPlan());
  }

  /** Aborted when no task works any more. */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  /** Aborted when the last task does not want to stay for the other hosts. */
  get hurry(): AbortSignal {
    return this.#hurry.signal;
  }

  get plans(): Plan[] {
    return [...this.#arrived.values()];
  }

  tell(message: FromSteward): void {
    for (const line of this.#working) line.send(message);
  }

  /** Ends the commands that still run. None of their tasks exits with 0, nor does the one that waits. */
  fail(error: WireError): void {
    this.hasFailed = true;
    this.tell({ error });
    this.#last?.send({ error });
  }

  /** Lets the last task exit. */
  close(): void {
    this.#last?.send({ mayExit: true });
    for (const socket of this.#sockets) socket.destroy();
  }

  /** A socket that says nothing is no task: other jobs look whether this one lives. */
  add(socket: Socket): StewardLine {
    const line: StewardLine = new Line(socket);
    this.#sockets.add(socket);
    let command: CommandProcess | undefined;
    let isLast = false;
    const end = (isHurried: boolean): void => {
      if (this.#working.delete(line)) {
        isLast = this.#working.size === 0;
        // The last one stays: when it exits, Slurm kills what is left of the step on this host.
        if (isLast) this.#last = line;
        else {
          line.send({ mayExit: true });
          line.close();
        }
      }
      if (isLast && isHurried) this.#hurry.abort();
      if (isLast) this.#ended.abort();
    };
    line.onMessage = (message) => {
      if (message.plan) this.#arrive(line, message.plan);
      command = message.command;
      if (command) this.onCommand?.();
      if (message.hasFailed) this.hasFailed = true;
      if (message.end) end(message.end === 'now');
    };
    void line.closed.then(async () => {
      this.#sockets.delete(socket);
      if (this.#working.has(line)) this.hasFailed = true;
      if (command) await endProcess(command);
      end(true);
    });
    return line;
  }

  #arrive(line: StewardLine, plan: Plan): void {
    const { taskIndex } = plan.place;
    if (this.#arrived.has(taskIndex)) {
      const message = 'this task has run ringload in this step before: name each run with --job';
      line.send({ error: { code: 'conflict', message } });
      line.close();
      return;
    }
    this.#arrived.set(taskIndex, plan);
    this.#working.add(line);
    this.#onPlan(plan);
  }
}
