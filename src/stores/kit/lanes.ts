/** What all stores need to send a request through a lane: its endpoint, its timeouts, its head. */
import type { Clock } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import type { RetryLoop } from '../../ufs/retry.ts';
import type { Attempts } from './store-calls.ts';
import type { UfsLimits } from '../../ufs/mounts.ts';
import type {
  AnswerWatch,
  DirectEndpoint,
  MoveOutcome,
  ObjectFacts,
  ObjectSum,
  RangeRequest,
} from '../../ufs/under-store.ts';
import { proxyHeaders } from '../../wire/endpoint.ts';
import { PROXY_REFUSAL } from '../../wire/io/tunnel.ts';
import { mismatchOf } from '../table.ts';
import { AddressBook, hostOf, type StoreNetwork } from './sockets.ts';

/** A lane tells only the code of an error. For these, Node's client tells more. */
const TOLD_BY_STREAM = new Set([PROXY_REFUSAL, 'ERR_SSL_WRONG_VERSION_NUMBER']);

/** How a lane reaches an origin. */
export interface LaneWay {
  readonly endpoint: DirectEndpoint;
  /** Before the path in the request line: only a forwarding proxy needs it. */
  readonly origin: string;
  /** The header lines for that proxy. */
  readonly lines: string;
}

export class LaneWays {
  readonly watch: AnswerWatch;
  readonly #network: StoreNetwork;
  readonly #addresses: AddressBook;
  readonly #sumHeaders: DirectEndpoint['sumHeaders'];
  /** The same object for the same address: a message to a lane thread then has it once. */
  #last: { readonly origin: string; readonly way: LaneWay } | undefined;

  constructor(
    network: StoreNetwork,
    limits: UfsLimits,
    clock: Clock,
    sumHeaders: DirectEndpoint['sumHeaders'],
  ) {
    this.#network = network;
    this.#addresses = new AddressBook(clock, network.lookup);
    this.#sumHeaders = sumHeaders;
    this.watch = {
      connectTimeoutMs: limits.connectTimeoutMs,
      headTimeoutMs: limits.requestTimeoutMs,
      windowMs: limits.throughputWindowMs,
      minBytesPerWindow: limits.throughputMinBytes,
      bodyTimeoutMs: limits.readTimeoutMs,
    };
  }

  /** @throws the errors of the look-up of its name */
  async to(url: URL): Promise<LaneWay> {
    const { proxies, authorityFiles } = this.#network;
    const proxy = proxies.of(url);
    const name = hostOf(url);
    const address = await this.#addresses.lookup(proxy?.host ?? name);
    const { origin } = url;
    if (this.#last?.origin === origin && this.#last.way.endpoint.address === address) {
      return this.#last.way;
    }
    const isTls = url.protocol === 'https:';
    const port = Number(url.port || (isTls ? 443 : 80));
    const server = proxy ?? { host: name, port, isTls };
    const tls = { serverName: isTls ? name : server.host, authorityFiles };
    const endpoint: DirectEndpoint = {
      address,
      port: server.port,
      ...((isTls || server.isTls) && { tls }),
      ...(proxy && isTls && { tunnel: { proxy, target: `${url.hostname}:${port}` } }),
      ...(this.#sumHeaders && { sumHeaders: this.#sumHeaders }),
    };
    const way =
      proxy && !isTls
        ? { endpoint, origin, lines: linesOf(proxyHeaders(proxy)) }
        : { endpoint, origin: '', lines: '' };
    this.#last = { origin, way };
    return way;
  }
}

export type LaneResponse = Extract<MoveOutcome, { readonly head: unknown }>;

/** What the attempts for one range have in common. */
export interface MoveProgress {
  /** Bytes of the range that are stored. The next request asks for the rest. */
  keptBytes: number;
  isFirst: boolean;
}

/**
 * Repeats `attempt` as the store's rules for retries allow.
 * @param attempt returns undefined if the range has to be read as a stream; the result is false then
 * @param firstClient the one that has sent the first request, if it is sent already
 */
export async function moveInAttempts<Client>(
  range: RangeRequest,
  attempts: Attempts<Client>,
  signal: StopSignal,
  attempt: (client: Client, progress: MoveProgress) => Promise<ObjectFacts | undefined>,
  firstClient?: Client,
): Promise<boolean> {
  let retries: RetryLoop | undefined;
  for (const progress = { keptBytes: 0, isFirst: true }; ; progress.isFirst = false) {
    const client = (progress.isFirst ? firstClient : undefined) ?? attempts.client;
    try {
      const facts = await attempt(client, progress);
      if (facts?.isChecked === true) range.onChecked?.();
      if (facts?.attributes) range.onAttributes?.(facts.attributes);
      return facts !== undefined;
    } catch (thrown) {
      const isOurs = thrown instanceof RingloadError && !thrown.code.startsWith('ufs_');
      if (signal.aborted || isOurs) throw thrown;
      retries ??= attempts.retriesFor(range.length);
      await retries.waitOrThrow(
        await attempts.failureOf(thrown, `read ${range.path}`, client),
        signal,
      );
    }
  }
}

/** Undefined: the range has to be read as a stream. @throws the error of a broken connection */
export function responseIn(outcome: MoveOutcome, progress: MoveProgress): LaneResponse | undefined {
  if (outcome.kind === 'unfit') return undefined;
  if (outcome.kind !== 'broken') return outcome;
  progress.keptBytes = outcome.keptBytes;
  if (TOLD_BY_STREAM.has(outcome.systemCode)) return undefined;
  throw Object.assign(new Error(outcome.systemCode), { code: outcome.systemCode });
}

/**
 * Compares a whole object with the store's sum. False if the lane has not computed that kind.
 * @throws ufs_corrupt
 */
export function checkSum(
  { algorithm, value }: ObjectSum,
  received: { readonly sum?: ObjectSum | undefined; readonly crc32c: number },
  path: string,
): boolean {
  const { sum, crc32c } = received;
  if (algorithm !== 'crc32c' && sum?.algorithm !== algorithm) return false;
  const own = algorithm === 'crc32c' ? crc32c.toString(16).padStart(8, '0') : sum?.value;
  if (own === value) return true;
  throw new RingloadError('ufs_corrupt', mismatchOf(path, algorithm));
}

export function linesOf(fields: Readonly<Record<string, string>>): string {
  let lines = '';
  for (const name in fields) lines += `${name}: ${fields[name] ?? ''}\r\n`;
  return lines;
}
