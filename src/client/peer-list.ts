/**
 * The peers that a client may ask, in order: the peers that the user named, then members learned
 * from the cluster. The peer that responded last comes first. The list is limited, so that asking
 * every peer of a large, unavailable cluster does not take too long.
 */
import { invalidArgument, RingloadError } from '../base/errors.ts';
import { backoff } from '../base/clock.ts';
import { jitter } from '../base/random.ts';

export const DEFAULT_PEER = '127.0.0.1:19999';
const DEFAULT_PORT = 19999;
const PEER_MAX_COUNT = 32;

export class PeerList {
  readonly #named: readonly string[];
  #order: string[];
  #slow: readonly string[] = [];

  /** @param named origins such as `http://127.0.0.1:19999`, at least one. */
  constructor(named: readonly string[]) {
    this.#named = named;
    this.#order = [...named];
  }

  /** Origins, the best peer first. */
  order(): readonly string[] {
    return this.#order;
  }

  /** Moves a peer that responded to the front, unless it is slow. */
  prefer(origin: string): void {
    if (this.#order[0] === origin || this.#slow.includes(origin)) return;
    this.#order = [origin, ...this.#order.filter((other) => other !== origin)];
  }

  /** Moves a peer that failed to the end. */
  demote(origin: string): void {
    if (this.#order.at(-1) === origin) return;
    this.#order = [...this.#order.filter((other) => other !== origin), origin];
  }

  /** Adds members by their `host:port`, the best first. Malformed addresses are ignored. Slow members go to the end. */
  learn(addresses: readonly string[], slow: readonly string[] = []): void {
    const scheme = this.#named[0]?.startsWith('https:') ? 'https' : 'http';
    const learned = addresses.flatMap((address) => {
      try {
        return [parsePeer(`${scheme}://${address}`)];
      } catch {
        return [];
      }
    });
    const current = this.#order.filter(
      (origin) => this.#named.includes(origin) || learned.includes(origin),
    );
    this.#order = [...new Set([...current, ...learned])].slice(
      0,
      Math.max(PEER_MAX_COUNT, this.#named.length),
    );
    const before = this.#slow;
    this.#slow = this.#order.filter((origin) => slow.includes(addressOf(origin)));
    for (const origin of this.#slow) if (!before.includes(origin)) this.demote(origin);
  }
}

/** @throws invalid_argument with the first part that is not an address. */
export function parsePeers(text: string): string[] {
  const parts = text
    .split(',')
    .map((part) => part.trim())
    .filter((part) => part !== '');
  if (parts.length === 0) throw badPeer(text);
  return [...new Set(parts.map(parsePeer))];
}

/** `host`, `host:port`, `[v6]:port`, with or without `http://` → an origin. */
export function parsePeer(text: string): string {
  const match = /^(?:(https?):\/\/)?(\[[0-9a-f:.]+\]|[a-z0-9._-]+)(?::(\d{1,5}))?\/?$/i.exec(text);
  const port = match?.[3] === undefined ? DEFAULT_PORT : Number(match[3]);
  if (!match?.[2] || port < 1 || port > 65_535) throw badPeer(text);
  return `${(match[1] ?? 'http').toLowerCase()}://${match[2].toLowerCase()}:${port}`;
}

/** `http://127.0.0.1:19999` → `127.0.0.1:19999` */
export function addressOf(origin: string): string {
  return origin.replace(/^https?:\/\//, '');
}

function badPeer(text: string): RingloadError {
  return invalidArgument(
    `'${text}' is not a peer address: it must be host:port with a port from 1 to 65535${text.includes('::') ? ', and an IPv6 address in brackets' : ''}`,
  );
}

// Decides what to do after all peers were asked once (a round) and none gave a response: how long to
// wait, how many rounds to make, and which failure to report. Pure, except for the random jitter.

const BACKOFF_MIN_MS = 200;
const BACKOFF_MAX_MS = 2_000;
/** Longest wait that a peer can request with `Retry-After`. */
const RETRY_AFTER_MAX_MS = 5_000;
/** Most rounds when all peers refuse connections: no peer is running, and waiting does not help. */
const REFUSED_MAX_ROUNDS = 4;
/** Most rounds for an error that is not caused by the cluster but that other peers may not have. */
const FAULT_MAX_ROUNDS = 2;
const FAILURES_SHOWN_MAX = 5;

/** The last failure of each peer, by origin. */
export type Failures = ReadonlyMap<string, RingloadError>;

/** Time before the next round: the longer of the back-off and the wait that the peers request. */
export function pauseMs(round: number, failures: Failures): number {
  const backoffMs = jitter({ next: Math.random }, backoff(round, BACKOFF_MIN_MS, BACKOFF_MAX_MS));
  return Math.max(backoffMs, retryAfterMs(failures));
}

function retryAfterMs(failures: Failures): number {
  const reported = [...failures.values()].flatMap(({ details }) =>
    typeof details['retryAfterMs'] === 'number' ? [details['retryAfterMs']] : [],
  );
  return Math.min(RETRY_AFTER_MAX_MS, ...reported, reported.length === 0 ? 0 : RETRY_AFTER_MAX_MS);
}

/** Codes of temporary states, such as an election or overload: retry until the time is over. */
const WAIT_OUT: ReadonlySet<string> = new Set([
  'no_leader',
  'not_leader',
  'peer_paused',
  'stale_epoch',
  'overloaded',
  'deadline_exceeded',
]);

/** Most rounds after these failures, if the caller's time allows them. */
export function roundsMax(failures: Failures): number {
  const errors = [...failures.values()];
  if (errors.some((error) => WAIT_OUT.has(error.code))) return Number.POSITIVE_INFINITY;
  return errors.every((error) => error.code === 'peer_unreachable')
    ? REFUSED_MAX_ROUNDS
    : FAULT_MAX_ROUNDS;
}

/** The most useful failure: a response from a peer, or else a peer that could not be reached. */
export function mostUsefulFailure(failures: Failures): RingloadError | undefined {
  const errors = [...failures.values()];
  const responses = errors.filter((error) => error.details['httpStatus'] !== undefined);
  return responses.find(({ code }) => code !== 'other_cluster') ?? responses[0] ?? errors[0];
}

/** Whether the cluster was installed anew: all named peers are of another one, and no old member responds. */
export function isReplaced(named: readonly string[], failures: Failures): boolean {
  const isGone = ({ code }: RingloadError): boolean =>
    code === 'other_cluster' || code === 'peer_unreachable';
  const isOther = (origin: string): boolean => failures.get(origin)?.code === 'other_cluster';
  return named.every(isOther) && [...failures.values()].every(isGone);
}

export function summaryOf(failures: Failures, timeoutMs: number): RingloadError {
  const telling = mostUsefulFailure(failures);
  if (telling === undefined) {
    return new RingloadError('deadline_exceeded', `no peer answered within ${timeoutMs} ms`);
  }
  if (telling.details['httpStatus'] !== undefined) return telling;
  const shown = [...failures]
    .slice(0, FAILURES_SHOWN_MAX)
    .map(([origin, error]) => describeFailure(origin, error));
  if (failures.size > shown.length) shown.push(`and ${failures.size - shown.length} more`);
  const timedOut = [...failures.values()].some(({ code }) => code === 'deadline_exceeded');
  return new RingloadError(telling.code, `no peer answers (${shown.join('; ')})`, {
    details: timedOut ? { timedOut } : {},
    cause: telling,
  });
}

/** `10.0.0.1:19999: connection refused` */
export function describeFailure(origin: string, error: RingloadError): string {
  const address = addressOf(origin);
  return error.message.startsWith(address) ? error.message : `${address}: ${error.message}`;
}
