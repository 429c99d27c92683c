/**
 * Typed calls between two threads, in both directions. Inputs and results are cloned.
 *
 * A call settles only when its handler has ended, also after an abort. So the caller knows that the
 * other thread has stopped writing on its behalf. While a call runs, the handler may emit events, and
 * the caller may reply once.
 */
import { setMaxListeners } from 'node:events';
import type { MessagePort, Transferable } from 'node:worker_threads';
import { fromWireError, RingloadError, toWireError, type WireError } from '../../../base/errors.ts';
import {
  asAbortSignal,
  cancellation,
  StopController,
  type StopSignal,
} from '../../../base/stop-signal.ts';

/** The name of a call, which carries its types. */
export type CallName<Input, Result = void, Event = never, Reply = never> = string & {
  readonly types?: (input: Input, reply: Reply) => readonly [Result, Event];
};

/** A running call as its handler sees it. */
export interface RunningCall<Event, Reply> {
  /** Aborts if the caller cancels, or if its thread ends. */
  readonly signal: AbortSignal;
  /** The same, at a hundredth of the price. */
  readonly stop: StopSignal;
  /** Undefined if the signal aborts before the reply. */
  readonly reply: Promise<Reply | undefined>;
  readonly emit: (event: Event) => void;
}

/** Lets a pool give a call to the thread that has the fewest. */
export interface Spread {
  /** The call alone keeps a thread busy for long, so it gets its own thread if it can. */
  readonly isLong?: boolean;
  /** Calls with one key share a thread while one of them runs, and for `keepMs` after the last one. */
  readonly key?: string;
  readonly keepMs?: number;
}

export interface CallOptions<Event> {
  /**
   * The call, its reply and its result may wait for the end of the turn, to travel with others. All must be plain
   * values that nobody changes. All messages keep their order.
   */
  readonly isGrouped?: boolean;
  readonly spread?: Spread | undefined;
  readonly signal?: StopSignal | undefined;
  readonly onEvent?: (event: Event) => void;
  /** Ports and memory in the input. They move to the other thread. */
  readonly transfer?: readonly Transferable[];
}

export const GROUPED = { isGrouped: true } as const;

export interface StartedCall<Result, Reply> {
  readonly result: Promise<Result>;
  /** Returns false if the call has ended or was cancelled: the reply is dropped then. */
  readonly reply: (reply: Reply, transfer?: readonly Transferable[]) => boolean;
  /** As an abort of the signal. */
  readonly cancel: () => void;
}

export type CallMessage =
  | { readonly kind: 'group'; readonly messages: readonly CallMessage[] }
  | { readonly kind: 'notify'; readonly name: string; readonly value: unknown }
  | { readonly kind: 'call'; readonly id: number; readonly name: string; readonly value: unknown }
  | { readonly kind: 'event' | 'reply' | 'result'; readonly id: number; readonly value: unknown }
  | { readonly kind: 'abort' | 'error'; readonly id: number; readonly error: WireError };

type Handler = (input: unknown, call?: RunningCall<unknown, unknown>) => unknown;

interface Outgoing {
  readonly resolve: (result: unknown) => void;
  readonly reject: (error: RingloadError) => void;
  readonly onEvent: ((event: never) => void) | undefined;
}

class Incoming implements RunningCall<unknown, unknown> {
  readonly stop = new StopController();
  readonly reply: Promise<unknown>;
  readonly emit: (event: unknown) => void;
  onReply!: (reply: unknown) => void;
  #signal: AbortSignal | undefined;

  constructor(emit: (event: unknown) => void) {
    this.emit = emit;
    this.reply = new Promise((onReply) => (this.onReply = onReply));
  }

  get signal(): AbortSignal {
    return (this.#signal ??= asAbortSignal(this.stop));
  }

  abort(reason: RingloadError): void {
    this.stop.abort(reason);
    this.onReply(undefined);
  }
}

export abstract class ThreadCalls {
  readonly #handlers: Map<string, Handler>;
  readonly #outgoing = new Map<number, Outgoing>();
  #incoming = new Map<number, Incoming>();
  readonly #group: CallMessage[] = [];
  #lastId = 0;

  /** @param shared has the handlers of this thread, also those that it gets later */
  constructor(shared?: ThreadCalls) {
    this.#handlers = shared ? shared.#handlers : new Map<string, Handler>();
  }

  /** @throws if the message cannot be cloned, or if there is no other thread */
  protected abstract post(message: CallMessage, transfer?: readonly Transferable[]): void;

  /** A later handler of the same name replaces this one. */
  handle<Input, Result, Event, Reply>(
    name: CallName<Input, Result, Event, Reply>,
    handler: (input: Input, call: RunningCall<Event, Reply>) => Result | Promise<Result>,
  ): void {
    this.#handlers.set(name, handler as Handler);
  }

  /** Handles a notification, which has no result. */
  on<Input>(name: CallName<Input>, listener: (input: Input) => void): void {
    this.#handlers.set(name, listener as Handler);
  }

  /** @param isGrouped as for a call */
  notify<Input>(name: CallName<Input>, value: Input, isGrouped = false): void {
    this.#send({ kind: 'notify', name, value }, isGrouped);
  }

  /** Rejects with the handler's error as a RingloadError, without its cause. */
  call<Input, Result, Event, Reply>(
    name: CallName<Input, Result, Event, Reply>,
    value: Input,
    { signal, onEvent, transfer, isGrouped }: CallOptions<Event> = {},
  ): StartedCall<Result, Reply> {
    const id = ++this.#lastId;
    let isCancelled = false;
    const isRunning = (): boolean => !isCancelled && this.#outgoing.has(id);
    const abort = (): void => {
      if (isRunning()) this.#send({ kind: 'abort', id, error: toWireError(cancellation(signal)) });
      isCancelled = true;
    };
    // Many calls may share one signal. Node would warn about a listener leak.
    if (signal instanceof AbortSignal) setMaxListeners(0, signal);
    const result = new Promise((resolve, reject) => {
      if (signal?.aborted) throw cancellation(signal);
      this.#send({ kind: 'call', id, name, value }, isGrouped, transfer);
      this.#outgoing.set(id, { resolve, reject, onEvent });
      signal?.addEventListener('abort', abort, { once: true });
    }).finally(() => signal?.removeEventListener('abort', abort));
    return {
      result: result as Promise<Result>,
      reply: (reply, ports) => {
        if (isRunning())
          this.#send({ kind: 'reply', id, value: reply }, isGrouped && !ports, ports);
        return isRunning();
      },
      cancel: abort,
    };
  }

  /** Starts a call and waits for its first event. Its handler must emit one, or fail. */
  open<Input, Result, Event, Reply>(
    name: CallName<Input, Result, Event, Reply>,
    value: Input,
    options: Omit<CallOptions<Event>, 'onEvent'> = {},
  ): Promise<StartedCall<Result, Reply> & { readonly event: Event }> {
    return new Promise((resolve, reject) => {
      const onEvent = (event: Event): void => {
        resolve({ ...started, event });
      };
      const started = this.call(name, value, { ...options, onEvent });
      started.result.catch(reject);
    });
  }

  /** Calls of this thread that have not settled. */
  protected get pendingCount(): number {
    return this.#outgoing.size;
  }

  #send(message: CallMessage, isGrouped = false, transfer?: readonly Transferable[]): void {
    if (!isGrouped) {
      this.#postGroup();
      this.post(message, transfer);
    } else if (this.#group.push(message) === 1) setImmediate(() => this.#postGroup());
  }

  #postGroup(): void {
    if (this.#group.length > 0) this.post({ kind: 'group', messages: this.#group.splice(0) });
  }

  receive(message: CallMessage, isGrouped = false): void {
    switch (message.kind) {
      case 'group':
        for (const each of message.messages) this.receive(each, true);
        break;
      case 'notify':
        this.#handlers.get(message.name)?.(message.value);
        break;
      case 'call':
        void this.#run(message, isGrouped);
        break;
      case 'abort':
        this.#incoming.get(message.id)?.abort(fromWireError(message.error));
        break;
      case 'reply':
        this.#incoming.get(message.id)?.onReply(message.value);
        break;
      case 'event':
        this.#outgoing.get(message.id)?.onEvent?.(message.value as never);
        break;
      case 'result':
        this.#outgoing.get(message.id)?.resolve(message.value);
        this.#outgoing.delete(message.id);
        break;
      case 'error':
        this.#outgoing.get(message.id)?.reject(fromWireError(message.error));
        this.#outgoing.delete(message.id);
    }
  }

  /** Ends the calls of both directions, because the other thread has ended. */
  endAll(error: RingloadError): void {
    const incoming = this.#incoming;
    this.#incoming = new Map();
    for (const { reject } of this.#outgoing.values()) reject(error);
    this.#outgoing.clear();
    for (const call of incoming.values()) call.abort(error);
  }

  async #run(
    { id, name, value }: Extract<CallMessage, { kind: 'call' }>,
    isGrouped: boolean,
  ): Promise<void> {
    const incoming = this.#incoming;
    // The successor of an ended thread uses the same ids for other calls.
    const send = (message: CallMessage): void => {
      if (incoming === this.#incoming) this.#send(message, isGrouped);
    };
    const call = new Incoming((event) => send({ kind: 'event', id, value: event }));
    incoming.set(id, call);
    try {
      const handler = this.#handlers.get(name);
      if (!handler) throw new RingloadError('internal', `the call ${name} has no handler`);
      const result = await handler(value, call);
      send({ kind: 'result', id, value: result });
    } catch (thrown) {
      send({ kind: 'error', id, error: toWireError(thrown) });
    } finally {
      incoming.delete(id);
    }
  }
}

/** Calls to the thread at the other end of a port. */
export class PortCalls extends ThreadCalls {
  readonly #port: MessagePort;

  /** @param shared has the handlers */
  constructor(port: MessagePort, shared?: ThreadCalls) {
    super(shared);
    this.#port = port;
    port.on('message', (message: CallMessage) => {
      this.receive(message);
    });
  }

  protected post(message: CallMessage, transfer: readonly Transferable[] = []): void {
    this.#port.postMessage(message, transfer as Transferable[]);
  }
}

/** Calls that travel among the other messages of two threads. */
export class MessageCalls extends ThreadCalls {
  readonly #send: (message: CallMessage, port?: MessagePort) => void;

  /** @param send gets the port that the message takes along: one at most */
  constructor(send: (message: CallMessage, port?: MessagePort) => void) {
    super();
    this.#send = send;
  }

  protected post(message: CallMessage, transfer?: readonly Transferable[]): void {
    this.#send(message, transfer?.[0] as MessagePort | undefined);
  }
}
