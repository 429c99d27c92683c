/** The socket between a task and the steward of its host. Each message is a line of JSON. */
import type { Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { RingloadError, type WireError } from '../../base/errors.ts';
import type { CommandProcess } from './command.ts';
import type { Plan } from './plan.ts';

/** A task that ends its line without `end` was killed. */
export interface FromTask {
  /** The first message. The steward follows the plan of the task that has started it. */
  readonly plan?: Plan;
  readonly command?: CommandProcess;
  /** `now`: the host shall not stay for the other hosts. It may follow `together`. */
  readonly end?: 'together' | 'now';
  /** With `end`: the command has not succeeded. */
  readonly hasFailed?: boolean;
}

/** The steward ends the line when the task may exit. */
export interface FromSteward {
  /** All is ready, and the command gets these variables. */
  readonly env?: Readonly<Record<string, string>>;
  /** Before `env`: the start has failed. After it: a mount has ended, or output is lost. */
  readonly error?: WireError;
  /** The last message. A line that ends without it means that the steward has died. */
  readonly mayExit?: true;
}

export class Line<In, Out> {
  readonly closed: Promise<void>;
  onMessage: (message: In) => void = () => undefined;
  readonly #socket: Socket;

  constructor(socket: Socket) {
    this.#socket = socket;
    this.closed = new Promise((done) => socket.once('close', () => done()));
    // A broken socket closes.
    socket.on('error', () => undefined);
    createInterface({ input: socket })
      .on('error', () => undefined)
      .on('line', (text) => {
        // A process that is killed may leave half a line.
        if (text.endsWith('}')) this.onMessage(JSON.parse(text) as In);
      });
  }

  send(message: Out): void {
    if (this.#socket.writable) this.#socket.write(`${JSON.stringify(message)}\n`);
  }

  close(): void {
    this.#socket.end();
  }
}

export type TaskLine = Line<FromSteward, FromTask>;
export type StewardLine = Line<FromTask, FromSteward>;

/** The error of another process of this run, with its lines. */
export function errorOfRun({ code, message, details = {} }: WireError): RingloadError {
  return new RingloadError(code, message.split('\n'), { details });
}
