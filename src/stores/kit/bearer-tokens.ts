/**
 * Holds the bearer token of a mount, which expires. All callers share one request to its source. A
 * token is renewed in the background before it expires, so that reads do not wait, and a source that
 * fails meanwhile does no harm. A token that the store refuses is dropped, but not again and again.
 *
 * Only the main thread asks the source. It is the source of the store threads.
 */
import type { Clock } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import type { UnderStoreDependencies } from '../dependencies.ts';
import type { Signer, StoreRequest } from './protocol.ts';

const AHEAD_MAX_MS = 5 * 60_000;
/** A request may wait for a lane after it was signed. */
const MARGIN_MS = 30_000;
/** The least time between two renewals ahead of time, and between two after refusals. */
const PAUSE_MS = 5_000;
/** So long callers get the last error of the source, and no new request is sent. */
const FAILURE_KEPT_MS = 1_000;
const SOURCE_TIMEOUT_MS = 30_000;

export interface BearerToken {
  readonly value: string;
  /** By the wall clock. Infinity: it is used until the store refuses it. */
  readonly expiresAtMs: number;
}

/**
 * Gets a new token, not one from a cache of its own.
 * @throws a RingloadError that names the cause and has no secret: ufs_credentials, ufs_unavailable
 */
export type TokenSource = () => Promise<BearerToken>;

interface Held {
  readonly token: BearerToken;
  readonly sign: Signer;
  readonly usedUntilMs: number;
  renewAtMs: number;
}

export class BearerTokens {
  readonly #source: TokenSource;
  readonly #clock: Clock;
  readonly #signedBy = new WeakMap<StoreRequest, Held>();
  #held: Held | undefined;
  #lastValue: string | undefined;
  #pending: Promise<Held> | undefined;
  #failure: { readonly error: Error; readonly atMs: number } | undefined;
  #refusedAtMs = -Infinity;
  #repeatedAtMs = -Infinity;

  constructor(
    source: TokenSource,
    dependencies: Pick<UnderStoreDependencies, 'clock' | 'onMainThread' | 'thread'>,
  ) {
    const share = dependencies.onMainThread('token', (known?: string) => this.#otherThan(known));
    this.#source = dependencies.thread ? () => share(this.#lastValue) : source;
    this.#clock = dependencies.clock;
  }

  /** For `StoreProtocol.signer`. It is synchronous while the token is valid. */
  signer(): Signer | Promise<Signer> {
    const held = this.#held;
    const nowMs = this.#clock.nowMs();
    if (!held || nowMs >= held.usedUntilMs) return this.#next().then(({ sign }) => sign);
    if (nowMs >= held.renewAtMs) {
      held.renewAtMs = nowMs + PAUSE_MS;
      this.#next().catch(() => undefined);
    }
    return held.sign;
  }

  /**
   * For `StoreProtocol.renew`, after the store has refused the token of this request.
   * @returns whether the next attempt has another token
   */
  renew(request: StoreRequest): boolean {
    const refused = this.#signedBy.get(request) ?? this.#held;
    if (refused !== this.#held) return true;
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#refusedAtMs < PAUSE_MS) return false;
    this.#refusedAtMs = nowMs;
    this.#held = undefined;
    return true;
  }

  /** For a store thread that has no token, or wants to replace this one. */
  async #otherThan(known: string | undefined): Promise<BearerToken> {
    const held = this.#held;
    const nowMs = this.#clock.nowMs();
    // A metadata server gives the same token until shortly before it expires.
    const isNew = held && (held.token.value !== known || nowMs - this.#repeatedAtMs < PAUSE_MS);
    return (isNew && nowMs < held.usedUntilMs ? held : await this.#next()).token;
  }

  #next(): Promise<Held> {
    const failure = this.#failure;
    if (failure && this.#clock.nowMs() - failure.atMs < FAILURE_KEPT_MS) {
      return Promise.reject(failure.error);
    }
    this.#pending ??= new Promise<BearerToken>((resolve, reject) => {
      const timer = this.#clock.setTimer(SOURCE_TIMEOUT_MS, () => {
        const message = `the source of tokens did not respond in ${SOURCE_TIMEOUT_MS / 1000} s`;
        reject(new RingloadError('ufs_unavailable', message));
      });
      void (async () => this.#source())()
        .then(resolve, reject)
        .finally(() => timer.cancel());
    }).then(
      (token) => {
        this.#pending = undefined;
        this.#held = this.#hold(token);
        if (token.value === this.#lastValue) this.#repeatedAtMs = this.#clock.nowMs();
        this.#lastValue = token.value;
        return this.#held;
      },
      (thrown: unknown) => {
        this.#pending = undefined;
        this.#failure = { error: thrown as Error, atMs: this.#clock.nowMs() };
        throw thrown;
      },
    );
    return this.#pending;
  }

  #hold({ value, expiresAtMs }: BearerToken): Held {
    const nowMs = this.#clock.nowMs();
    // With a wrong wall clock a new token seems expired. The store knows better.
    const lifeMs = Math.max(2 * PAUSE_MS, expiresAtMs - this.#clock.wallMs());
    const authorization = `Bearer ${value}`;
    const held: Held = {
      token: { value, expiresAtMs },
      sign: (request) => {
        this.#signedBy.set(request, held);
        return { ...request, headers: { ...request.headers, authorization } };
      },
      usedUntilMs: nowMs + lifeMs - Math.min(MARGIN_MS, lifeMs / 4),
      renewAtMs: nowMs + lifeMs - Math.min(AHEAD_MAX_MS, lifeMs / 2),
    };
    return held;
  }
}
