/**
 * An *attempt* is one arrival of a client's request for a change that the log decides. All attempts with
 * one `Idempotency-Key` make one change and get one result: `apply-request.ts` decides that. An attempt
 * sends no command after a pause of this peer: `pauses.ts` decides that.
 */
import { createHash } from 'node:crypto';
import type { Clock } from '../../base/clock.ts';
import { toRingloadError, type ErrorCode } from '../../base/errors.ts';
import type { Command } from '../../cluster/state/commands.ts';
import { findRequest, keyReused } from '../../cluster/state/records/requests.ts';
import type {
  RequestKey,
  RequestRecord,
  RequestTable,
} from '../../cluster/state/records/requests.ts';
import type { Pauses } from './pauses.ts';

interface Committer {
  commit(command: Command, deadlineMs?: number, beforeSend?: () => Promise<void>): Promise<unknown>;
}

export interface AttemptParts {
  readonly clock: Pick<Clock, 'nowMs'>;
  readonly pauses: Pick<Pauses, 'requireNoneSince'>;
  readonly requests: () => readonly RequestTable[];
  /** Waits until this peer has applied all that is committed now, if a leader confirms that. */
  readonly catchUp: () => Promise<unknown>;
}

export interface KeyedRequest {
  /** The principal. */
  readonly by: string;
  readonly key: string;
  /** All that the request asks for. */
  readonly content: string;
}

/** After these errors it is of no use to ask the leader for an earlier attempt. */
const UNDECIDED: readonly ErrorCode[] = ['no_leader', 'peer_paused'];

export class Attempts {
  readonly #parts: AttemptParts;

  constructor(parts: AttemptParts) {
    this.#parts = parts;
  }

  /** @throws peer_paused, key_reused */
  async begin(request?: KeyedRequest, arrivedMs = this.#parts.clock.nowMs()): Promise<Attempt> {
    await this.#parts.pauses.requireNoneSince(arrivedMs);
    const key = request && {
      by: request.by,
      id: hashOf(request.key),
      digest: hashOf(request.content),
    };
    return new Attempt(this.#parts, arrivedMs, key);
  }
}

export class Attempt {
  /** Whether this peer knew the result of an earlier attempt from the start. */
  readonly isRepeat: boolean;
  readonly #parts: AttemptParts | undefined;
  readonly #arrivedMs: number;
  readonly #key: RequestKey | undefined;

  constructor(parts?: AttemptParts, arrivedMs = 0, key?: RequestKey) {
    this.#parts = parts;
    this.#arrivedMs = arrivedMs;
    this.#key = key;
    this.isRepeat = this.isDecided;
  }

  /** Whether this peer has applied the command of this attempt or of another one. */
  get isDecided(): boolean {
    return this.#first() !== undefined;
  }

  /**
   * Commits the one command of the request, or the last one of several.
   * @returns the result of the first attempt that was applied
   */
  async commit(proposer: Committer, command: Command): Promise<unknown> {
    const first = this.#first();
    // A switch of snapshots that this attempt has announced has to end in the log.
    if (first && !('step' in command)) return first.value;
    const keyed = this.#key ? { ...command, request: this.#key } : command;
    return proposer.commit(keyed, undefined, this.#parts && (() => this.requireNoPause()));
  }

  /** For a change that no command of this peer makes. @throws peer_paused */
  async requireNoPause(): Promise<void> {
    await this.#parts?.pauses.requireNoneSince(this.#arrivedMs);
  }

  /**
   * Leaves out `work` for a repeat, whose checks may fail just because the change was made.
   * @param work checks the request, and returns the result of {@link commit} or of {@link responding}
   */
  async once<T>(work: () => Promise<T>): Promise<T> {
    let first = this.#first();
    try {
      const result = first ? undefined : await work();
      first ??= this.#first();
      if (!first) return result as T;
    } catch (thrown) {
      if (this.#key && !UNDECIDED.includes(toRingloadError(thrown).code))
        await this.#parts?.catchUp();
      first = this.#first();
      if (!first) throw thrown;
    }
    return (first.response ?? first.value) as T;
  }

  /**
   * Makes a change whose response this peer has prepared.
   * @returns the response that the first attempt had prepared
   */
  async responding<T>(response: T, change: (attempt: Attempt) => Promise<unknown>): Promise<T> {
    await change(this.#with(this.#key && { ...this.#key, response }));
    if (this.#key && !this.isDecided) await this.#parts?.catchUp();
    return (this.#first()?.response ?? response) as T;
  }

  /** For the commands before the last one. A repeat sends them again, unless the last one was applied. */
  withoutKey(): Attempt {
    return this.#with(undefined);
  }

  /** For a further change of the same request, which is remembered by itself. */
  part(name: string): Attempt {
    return this.#with(this.#key && { ...this.#key, id: `${this.#key.id} ${name}` });
  }

  #with(key: RequestKey | undefined): Attempt {
    return new Attempt(this.#parts, this.#arrivedMs, key);
  }

  /** @throws key_reused */
  #first(): RequestRecord | undefined {
    const first = this.#key && findRequest(this.#parts?.requests() ?? [], this.#key);
    if (first && first.digest !== this.#key.digest) throw keyReused(first);
    return first;
  }
}

/** For a change that no client waits for. */
export const NO_CLIENT = new Attempt();

function hashOf(text: string): string {
  return createHash('sha256').update(text).digest().toString('base64url', 0, 16);
}
