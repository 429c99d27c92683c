/**
 * Sends a call to the cluster: to any peer that responds.
 *
 * When a peer is dead or has no leader, the call goes to the next peer, round after round, until a
 * peer responds or the time is over. All attempts of a change have one `Idempotency-Key`. The time
 * begins anew as long as a peer says that the call waits for a rename that makes progress.
 *
 * A read takes the response of a peer that is cut off only if no other one responds (`current-peers.ts`).
 *
 * The first response tells the cluster. Peers of other clusters are passed over, as long as it exists.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { LATE, type SourceChoice } from '../base/calls/source-choice.ts';
import { RingloadError, toRingloadError } from '../base/errors.ts';
import { cluster } from '../contract/schemas/cluster.ts';
import { isRenaming } from '../base/http/renaming.ts';
import type { Schema } from '../base/model/json-schema.ts';
import type { ClusterView } from '../contract/values.ts';
import { checked, MalformedResponse } from './responses.ts';
import { CurrentPeers } from './current-peers.ts';
import {
  discard,
  Exchanger,
  type ExchangeLimits,
  type PeerReply,
  type PeerRequest,
  transportError,
  type Token,
} from './exchange.ts';
import {
  addressOf,
  describeFailure,
  type Failures,
  isReplaced,
  mostUsefulFailure,
  pauseMs,
  PeerList,
  roundsMax,
  summaryOf,
} from './peer-list.ts';
import { KEY_HEADER } from '../base/http/write-headers.ts';

/**
 * Longest attempt at one peer: enough for a commit during an election, but short enough to try
 * other peers.
 */
const ATTEMPT_MAX_MS = 10_000;
const ATTEMPT_MIN_MS = 500;
const BODY_TIMEOUT_MS = 30_000;
const REACH_TIMEOUT_MS = 3000;
const PROBE_TIMEOUT_MS = 2000;
/** A peer that has failed a call in one of these ways is no better than one that is cut off. */
const NO_RESPONSE: ReadonlySet<string> = new Set([
  'peer_unreachable',
  'deadline_exceeded',
  'no_leader',
  'other_cluster',
]);
/** Without a quorum, a peer waits for the silent members before it describes the cluster. */
const VIEW_TIMEOUT_MS = 5000;

export interface ClientOptions {
  /** Origins of the peers to ask, at least one. */
  readonly peers: readonly string[];
  readonly token?: Token;
  /** The snapshots that it reads under their ordinary paths: each `choice` of `snapshots.shown`, joined. */
  readonly snapshots?: string | undefined;
  /** The cluster to keep to. Default: that of the first response. */
  readonly clusterId?: string | undefined;
  /** Authorities for `https:` origins, in PEM form. Default: those of Node. */
  readonly ca?: string | undefined;
  /** Longest time for one call, over all peers and rounds. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
  /** Called with a message when a peer does not respond. */
  readonly onNotice?: (text: string) => void;
  /** Called once if a peer says that this client is too old. Default: `process.emitWarning`. */
  readonly onWarning?: (text: string) => void;
  /** Called when a call gets more time because of a rename. */
  readonly onRenaming?: () => void;
  /** Called when a peer has answered a call for JSON, also with a final error. */
  readonly onAnswer?: (origin: string) => void;
  /** When the time of a change is over, some more is spent to find out whether a leader is missing. */
  readonly explainsTimeouts?: boolean;
  /** To one peer. Further requests wait. Default 8. */
  readonly connectionMaxCount?: number;
}

export interface CallOptions {
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
  /** How long the request lets a peer wait before it responds. Each attempt gets this time on top. */
  readonly waitMs?: number;
  /** No notice is shown when a peer does not respond. */
  readonly isQuiet?: boolean;
}

interface Round {
  readonly unasked: Set<string>;
  readonly left: Set<string> | undefined;
  readonly signal: AbortSignal | undefined;
}

type AttemptLimits = Pick<ExchangeLimits, 'signal' | 'hasBetterPeer'>;

export class PeerCaller {
  /** By origin. Undefined: only the time of an attempt ends the wait for a peer. */
  hung: SourceChoice<string> | undefined;
  readonly #options: ClientOptions;
  readonly #peers: PeerList;
  readonly #exchanger: Exchanger;
  readonly #current = new CurrentPeers(async (origin) => {
    const { signal } = this.#options;
    const limits = { headersTimeoutMs: PROBE_TIMEOUT_MS, bodyTimeoutMs: PROBE_TIMEOUT_MS, signal };
    const { headers, body } = await this.#exchanger.send(
      origin,
      { method: 'GET', target: '/livez' },
      limits,
    );
    discard(body);
    return headers;
  });
  readonly #noticed = new Set<string>();
  #closeCount = 0;
  #cluster: { readonly id: string; isGone?: true } | undefined;

  constructor(options: ClientOptions) {
    this.#options = options;
    if (options.clusterId !== undefined) this.#cluster = { id: options.clusterId };
    this.#peers = new PeerList(options.peers);
    this.#exchanger = new Exchanger({
      onWarning: (text) => process.emitWarning(text),
      ...options,
      cluster: () => (this.#cluster?.isGone ? undefined : this.#cluster?.id),
      onCluster: (id) => {
        if (!this.#cluster || this.#cluster.isGone) this.#cluster = { id };
      },
    });
  }

  get clusterId(): string | undefined {
    return this.#cluster?.id;
  }

  /** Returns the response of the best peer; its body is not read yet. */
  async openBody(given: PeerRequest): Promise<PeerReply> {
    const request = withKey(given);
    return this.#failOver(request, {}, (origin, headersTimeoutMs, own) => {
      const limits = { headersTimeoutMs, bodyTimeoutMs: BODY_TIMEOUT_MS, ...own };
      return this.#exchanger.send(origin, request, limits);
    });
  }

  /** Returns the checked JSON response. */
  async call<T>(given: PeerRequest, schema: Schema<T>, options: CallOptions = {}): Promise<T> {
    const { signal = this.#options.signal } = options;
    const request = withKey(given);
    const sent = this.#failOver(request, options, async (origin, attemptMs, own) => {
      const response = await this.#withDeadline(attemptMs, own.signal, (limited) =>
        this.#json(origin, request, attemptMs, limited, own.hasBetterPeer),
      ).catch((thrown: unknown) => {
        if (!toRingloadError(thrown).retryable) this.#options.onAnswer?.(origin);
        throw thrown;
      });
      this.#options.onAnswer?.(origin);
      try {
        return checked(schema, response);
      } catch (error) {
        if (!(error instanceof MalformedResponse)) throw error;
        throw new RingloadError(
          'peer_refused',
          `${addressOf(origin)} answered ${request.method} ${request.target} in an unknown form (${error.message}): is it a Ringload peer of this version?`,
          { cause: error },
        );
      }
    });
    if (!this.#options.explainsTimeouts || request.method === 'GET') return sent;
    return sent.catch(async (thrown: unknown) => {
      throw await this.#explained(toRingloadError(thrown), signal);
    });
  }

  /** A peer without a leader keeps a change waiting for longer than an attempt lasts, so it seems silent. */
  async #explained(error: RingloadError, signal: AbortSignal | undefined): Promise<RingloadError> {
    if (error.details['timedOut'] !== true) return error;
    const request = { method: 'GET', target: '/v1/cluster' } as const;
    const asked = this.#peers.order().map(async (origin) => {
      const view = checked(cluster, await this.#json(origin, request, VIEW_TIMEOUT_MS, signal));
      return { origin, view };
    });
    const first = await Promise.any(asked).catch(() => undefined);
    signal?.throwIfAborted();
    if (!first || first.view.leaderId !== undefined) return error;
    const message = `${addressOf(first.origin)} responds, but has no leader to confirm the request: 'ringload cluster status' shows whether there is a quorum`;
    return new RingloadError('no_leader', message, { cause: error });
  }

  async #failOver<T>(
    { method }: PeerRequest,
    options: CallOptions,
    attempt: (origin: string, timeoutMs: number, limits: AttemptLimits) => Promise<T>,
  ): Promise<T> {
    const { timeoutMs = this.#options.timeoutMs, signal = this.#options.signal } = options;
    let deadlineMs = performance.now() + timeoutMs;
    const failures = new Map<string, RingloadError>();
    const left = options.waitMs ? undefined : new Set<string>();
    const closeCount = this.#closeCount;
    for (let round = 1; ; round++) {
      this.#requireOpenSince(closeCount);
      const asked = this.#cluster?.isGone ? undefined : this.#cluster;
      for (const origin of this.#peers.order())
        if (this.hung?.isHung(origin)) this.#peers.demote(origin);
      const unasked = new Set(this.#peers.order());
      for (const origin of this.#inTurn(unasked, method)) {
        const remainingMs = deadlineMs - performance.now();
        if (remainingMs <= 0) break;
        try {
          const attemptMs = this.#attemptMs(remainingMs) + (options.waitMs ?? 0);
          const hasBetterPeer = async (): Promise<boolean> => {
            const better = await this.turnFrom(origin, failures);
            if (better !== undefined) putFirst(unasked, better);
            return better !== undefined;
          };
          const send = (stop = signal): Promise<T> =>
            attempt(origin, attemptMs, {
              signal: stop,
              ...(method === 'GET' && { hasBetterPeer }),
            });
          const value = await (method === 'GET'
            ? this.#untilLeft(origin, { unasked, left, signal }, send)
            : send());
          if (value === LATE) continue;
          // A peer that is only late keeps its place.
          if (!this.hung || failures.size > 0) this.#peers.prefer(origin);
          return value;
        } catch (thrown) {
          const error = toRingloadError(thrown);
          if (!error.retryable) throw error;
          this.#requireOpenSince(closeCount);
          if (isRenaming(error)) {
            deadlineMs = performance.now() + timeoutMs;
            this.#options.onRenaming?.();
            // The peer has held the call for a while, so it needs no pause.
            unasked.add(origin);
            continue;
          }
          this.#peers.demote(origin);
          failures.set(origin, error);
          if (!options.isQuiet) this.#notice(origin, error);
        }
      }
      const current = new Map([...failures].filter(([at]) => this.#peers.order().includes(at)));
      if (asked && isReplaced(this.#options.peers, current)) {
        if (!asked.isGone) this.#peers.learn([]);
        asked.isGone = true;
        failures.clear();
        continue;
      }
      const waitMs = pauseMs(round, failures);
      if (round >= roundsMax(failures) || performance.now() + waitMs >= deadlineMs) {
        throw summaryOf(failures, timeoutMs);
      }
      const hasResponse = mostUsefulFailure(failures)?.details['httpStatus'] !== undefined;
      if (round === 1 && hasResponse) await this.#learnFromAny();
      await pause(waitMs, signal);
    }
  }

  /**
   * Looks for a peer that is not cut off, and prefers it from now on. Never rejects.
   * @param failures of the call so far
   */
  async turnFrom(cutOff: string, failures: Failures = new Map()): Promise<string | undefined> {
    const candidates = this.#peers
      .order()
      .filter((it) => !NO_RESPONSE.has(failures.get(it)?.code ?? ''));
    const better = await this.#current.otherThan(cutOff, candidates);
    if (better !== undefined) this.#peers.prefer(better);
    return better;
  }

  /** Takes the peers out of the set. A read passes over those that are late. */
  *#inTurn(unasked: Set<string>, method: PeerRequest['method']): Generator<string> {
    for (;;) {
      const [first] = unasked;
      const origin = (method === 'GET' ? this.hung?.firstOf(unasked) : undefined) ?? first;
      if (origin === undefined) return;
      unasked.delete(origin);
      yield origin;
    }
  }

  /** A peer that is left for another one is among the unasked again. */
  async #untilLeft<T>(
    origin: string,
    { unasked, left, signal }: Round,
    send: (stop?: AbortSignal) => Promise<T>,
  ): Promise<T | typeof LATE> {
    if (!this.hung) return send();
    const end = new AbortController();
    const watch = this.hung.whenToLeave(origin, { others: () => unasked, left }, () => end.abort());
    try {
      return await send(signal ? AbortSignal.any([signal, end.signal]) : end.signal);
    } catch (thrown) {
      if (!end.signal.aborted || signal?.aborted) throw thrown;
      unasked.add(origin);
      return LATE;
    } finally {
      watch.cancel();
    }
  }

  /**
   * Limits one attempt, so that a paused peer, which neither responds nor refuses, does not use up
   * all the time.
   */
  #attemptMs(remainingMs: number): number {
    const share = this.#peers.order().length > 1 ? remainingMs / 2 : remainingMs;
    return Math.min(ATTEMPT_MAX_MS, remainingMs, Math.max(ATTEMPT_MIN_MS, share));
  }

  /** Asks any peer for the members; a peer knows them even when it cannot serve the call. */
  async #learnFromAny(): Promise<void> {
    for (const origin of this.#peers.order()) {
      try {
        const view = await this.#json(origin, { method: 'GET', target: '/v1/cluster' }, 2_000);
        this.learnFrom(checked(cluster, view));
        return;
      } catch {
        // Why ignored: the next round reports failures that matter.
      }
    }
  }

  /**
   * Asks the peer at that address whether it lives, and no other one.
   * @returns milliseconds until the response
   * @throws peer_unreachable, deadline_exceeded
   */
  async reach(address: string): Promise<number> {
    const [named = ''] = this.#options.peers;
    const origin = `${new URL(named).protocol}//${address}`;
    const startedMs = performance.now();
    await this.#json(origin, { method: 'GET', target: '/livez' }, REACH_TIMEOUT_MS);
    return performance.now() - startedMs;
  }

  /** Stores the addresses of the members, the leader first. */
  learnFrom(view: ClusterView): void {
    const rank = { leader: 0, voter: 1, learner: 2 } as const;
    const members = view.members
      .filter((member) => member.state === 'up' || member.state === 'suspect')
      .sort((a, b) => rank[a.role] - rank[b.role]);
    this.learn(members.map((member) => member.address));
  }

  learn(addresses: readonly string[], slow?: readonly string[]): void {
    this.#peers.learn(addresses, slow);
  }

  /** Reports that a body ended too early, so that the next call asks another peer first. */
  broken(origin: string, thrown: unknown): RingloadError {
    this.#peers.demote(origin);
    return transportError(origin, thrown, this.#options.signal);
  }

  /** Ends the calls that are under way. A later call opens new connections. */
  close(): void {
    this.#closeCount++;
    this.#exchanger.close();
  }

  #requireOpenSince(closeCount: number): void {
    if (closeCount < this.#closeCount)
      throw new RingloadError('cancelled', 'the client was closed');
  }

  #json(
    origin: string,
    request: PeerRequest,
    timeoutMs: number,
    signal = this.#options.signal,
    hasBetterPeer?: AttemptLimits['hasBetterPeer'],
  ): Promise<unknown> {
    const limits = { headersTimeoutMs: timeoutMs, bodyTimeoutMs: timeoutMs, signal, hasBetterPeer };
    return this.#exchanger.sendForJson(origin, request, limits);
  }

  /** Limits the whole attempt, including its body, to `timeoutMs`. */
  async #withDeadline<T>(
    timeoutMs: number,
    signal: AbortSignal | undefined,
    action: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const deadline = new AbortController();
    const timer = setTimeout(() => {
      deadline.abort(new RingloadError('deadline_exceeded', 'no answer in time'));
    }, timeoutMs);
    try {
      return await action(AbortSignal.any([deadline.signal, ...(signal ? [signal] : [])]));
    } finally {
      clearTimeout(timer);
    }
  }

  /**
   * Shows a message once per peer and kind of failure, unless the final error is enough: when there is only one peer
   * and it cannot be reached, or when the next peer is asked about the same store.
   */
  #notice(origin: string, error: RingloadError): void {
    const isLone = this.#peers.order().length === 1;
    if (isLone && error.details['httpStatus'] === undefined) return;
    if (!isLone && error.code.startsWith('ufs_')) return;
    const key = `${origin} ${error.code}`;
    if (this.#noticed.has(key)) return;
    this.#noticed.add(key);
    const text = describeFailure(origin, error);
    this.#options.onNotice?.(`${text}; ${isLone ? 'trying again' : 'asking another peer'}`);
  }
}

function putFirst(origins: Set<string>, first: string): void {
  const all = [first, ...origins];
  origins.clear();
  for (const origin of all) origins.add(origin);
}

function withKey(request: PeerRequest): PeerRequest {
  if (request.method === 'GET') return request;
  return { ...request, headers: { [KEY_HEADER]: crypto.randomUUID(), ...request.headers } };
}

/** @throws the reason of the signal when it aborts */
export async function pause(delayMs: number, signal: AbortSignal | undefined): Promise<void> {
  try {
    await delay(delayMs, undefined, { signal });
  } catch (error) {
    throw signal?.reason instanceof RingloadError ? signal.reason : error;
  }
}
