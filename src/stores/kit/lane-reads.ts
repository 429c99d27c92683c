/**
 * Reads the ranges of a store over HTTP through lanes: prepares each request and judges its response,
 * while a lane thread receives the bytes. A body that breaks off is requested again from the first
 * missing block. What a lane cannot read, such as a chunked body, is left to the stream.
 *
 * A stream resumes a range in a loop of its own (`store-calls.ts`), with the same retries. Its reader has
 * used every byte, so it continues at the next one and keeps its checksum. A lane owns its target, so it
 * goes back to the border of a block, or to the start if a checksum covers the whole body.
 */
import type { Clock } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import { Scope } from '../../ufs/cancel.ts';
import type { RetryLoop } from '../../ufs/retry.ts';
import type { DirectHop, DirectReads, MoveOutcome, ObjectFacts } from '../../ufs/under-store.ts';
import type { ObjectSum, RangeMover, RangeRequest } from '../../ufs/under-store.ts';
import { PROXY_REFUSAL } from '../../wire/io/tunnel.ts';
import { mismatchOf } from '../table.ts';
import type { LaneWay } from './lanes.ts';
import { isWhole, type Signer, type StoreRequest } from './protocol.ts';
import type { StoreClient } from './store-client.ts';

/** A lane tells only the code of an error. For these, Node's client tells more. */
const TOLD_BY_STREAM = new Set([PROXY_REFUSAL, 'ERR_SSL_WRONG_VERSION_NUMBER']);

type LaneResponse = Extract<MoveOutcome, { readonly head: unknown }>;

/** The latest request for a range of a group. */
interface Sent {
  readonly request: StoreRequest;
  readonly redirectCount: number;
  /** A refusal of its credentials says nothing about those that have replaced them since. */
  readonly sign?: Signer;
}

interface Move {
  readonly range: RangeRequest;
  readonly mover: RangeMover;
  readonly signal: StopSignal;
  /** Bytes of the range that are stored. The next attempt asks for the rest. */
  readonly progress: { keptBytes: number };
}

export class LaneReads {
  readonly #client: StoreClient;
  readonly #clock: Clock;
  readonly #isCompared: boolean;

  /** @param isCompared whether the sums of the store count */
  constructor(client: StoreClient, clock: Clock, isCompared: boolean) {
    this.#client = client;
    this.#clock = clock;
    this.#isCompared = isCompared;
  }

  /**
   * False if the range has to be read as a stream.
   * @param sent the first request, if `mover` has its result already
   */
  async move(
    range: RangeRequest,
    mover: RangeMover,
    signal: StopSignal,
    sent?: Sent,
  ): Promise<boolean> {
    const client = this.#client;
    const progress = { keptBytes: 0 };
    let retries: RetryLoop | undefined;
    for (let known = sent; ; known = undefined) {
      try {
        const facts = await this.#attempt({ range, mover, signal, progress }, known);
        if (facts?.isChecked === true) range.onChecked?.();
        if (facts?.attributes) range.onAttributes?.(facts.attributes);
        return facts !== undefined;
      } catch (thrown) {
        const isOurs = thrown instanceof RingloadError && !thrown.code.startsWith('ufs_');
        if (signal.aborted || isOurs) throw thrown;
        retries ??= client.retriesFor(range.length);
        await retries.waitOrThrow(await client.failureOf(thrown, `read ${range.path}`), signal);
      }
    }
  }

  /** Undefined if the range has to be read as a stream. */
  async #attempt(
    { range, mover, signal, progress }: Move,
    sent: Sent | undefined,
  ): Promise<ObjectFacts | undefined> {
    const client = this.#client;
    const action = `read ${range.path}`;
    const { keptBytes } = progress;
    const from = range.offset + keptBytes;
    let request = sent?.request ?? (await this.#firstRequest(range, from, signal));
    for (let count = sent?.redirectCount ?? 0; ; count++) {
      const [sign, way] = await this.#prepare(request.origin, action, signal);
      const sum = keptBytes === 0 ? this.#sumFor(range) : undefined;
      const head = client.headFor(request, sign, way);
      const direct = { endpoint: way.endpoint, head, ...(sum && { sum }) };
      const outcome = await mover.move(direct, keptBytes, client.ways.watch, signal);
      if (outcome.kind === 'unfit') return undefined;
      if (outcome.kind === 'broken') {
        progress.keptBytes = outcome.keptBytes;
        if (TOLD_BY_STREAM.has(outcome.systemCode)) return undefined;
        throw Object.assign(new Error(outcome.systemCode), { code: outcome.systemCode });
      }
      if (outcome.kind === 'moved') return this.#judge(outcome, range, from, mover.crc32c());
      if (outcome.head.status < 300) return this.#judge(outcome, range, from, 0);
      if (!client.isRedirect(outcome.head)) {
        const signedBy = (request === sent?.request ? sent.sign : undefined) ?? sign;
        throw client.refusal({ ...outcome, request, sign: signedBy }, 'ranges');
      }
      request = client.follow(request, outcome.head.headers['location'] ?? '', action, count);
    }
  }

  /** For many small objects at the store's first origin, and at those to which it redirects them. */
  async group(path: string, signal: StopSignal): Promise<DirectReads | undefined> {
    const client = this.#client;
    const [origin] = client.protocol.origins;
    if (origin === undefined || client.waitMsOf('ranges') > 0) return undefined;
    const latest = new Map<string, Sent>();
    const hopTo = async (to: string): Promise<DirectHop> => {
      const [sign, way] = await this.#prepare(to, `read ${path}`, signal);
      const headOf = (range: RangeRequest): string | undefined => {
        const sent = latest.get(nameOf(range));
        const request = sent?.request ?? client.protocol.request(range, range.offset);
        if (request?.origin !== to) return undefined;
        if (!sent) latest.set(nameOf(range), { request, redirectCount: 0, sign });
        return client.headFor(request, sign, way);
      };
      return { endpoint: way.endpoint, headOf };
    };
    const hops = new Map<string, Promise<DirectHop>>();
    return {
      ...(await hopTo(origin)),
      watch: client.ways.watch,
      sumFor: (range) => this.#sumFor(range),
      accept: (range, outcome, crc32c) =>
        outcome.kind === 'moved'
          ? unlessFailed(() => this.#judge(outcome, range, range.offset, crc32c))
          : undefined,
      follow: (range, outcome) => {
        const sent = latest.get(nameOf(range));
        if (!sent || outcome.kind !== 'answered' || !client.isRedirect(outcome.head))
          return undefined;
        const { location = '' } = outcome.head.headers;
        const { redirectCount } = sent;
        const request = unlessFailed(() =>
          client.follow(sent.request, location, '', redirectCount),
        );
        if (!request) return undefined;
        latest.set(nameOf(range), { request, redirectCount: redirectCount + 1 });
        const hop = hops.get(request.origin) ?? hopTo(request.origin);
        hops.set(request.origin, hop);
        return hop;
      },
      resume: (range, mover, until) => this.move(range, mover, until, latest.get(nameOf(range))),
    };
  }

  async #firstRequest(
    range: RangeRequest,
    from: number,
    signal: StopSignal,
  ): Promise<StoreRequest> {
    const action = `read ${range.path}`;
    await this.#client.obeyWait('ranges', action, signal);
    return this.#client.protocol.request(range, from) ?? this.#client.locate(range, from, signal);
  }

  /** A source of tokens, or of addresses, may not respond. */
  async #prepare(origin: string, action: string, signal: StopSignal): Promise<[Signer, LaneWay]> {
    const withWay = async (sign: Signer): Promise<[Signer, LaneWay]> => [
      sign,
      await this.#client.wayTo(sign.origin ?? origin),
    ];
    const signer = this.#client.protocol.signer();
    if (typeof signer === 'function') return withWay(signer);
    const scope = new Scope(action, [signal]);
    try {
      scope.limit(this.#clock, this.#client.ways.watch.headTimeoutMs);
      return await scope.race(signer.then(withWay));
    } finally {
      scope.release();
    }
  }

  /** Undefined: only a stream can take the range out of this response. */
  #judge(
    response: LaneResponse,
    range: RangeRequest,
    from: number,
    crc32c: number,
  ): ObjectFacts | undefined {
    const { sum, attributes, isUnranged } = this.#client.protocol.judge(response.head, range, from);
    if (isUnranged === true) return undefined;
    if (response.kind === 'answered') {
      throw new RingloadError('ufs_bad_response', `the body of ${range.path} has a wrong length`);
    }
    const isCompared = sum !== undefined && this.#isCompared && isWhole(range, from);
    const isChecked = isCompared && checkSum(sum, { sum: response.sum, crc32c }, range.path);
    this.#client.succeeded();
    return { isChecked, attributes };
  }

  #sumFor(range: RangeRequest): ReturnType<NonNullable<DirectReads['sumFor']>> {
    const isCompared = this.#isCompared && isWhole(range, range.offset);
    return isCompared ? this.#client.protocol.sumFor?.(range) : undefined;
  }
}

/**
 * Compares a whole object with the store's sum. False if the lane has not computed that kind.
 * @throws ufs_corrupt
 */
function checkSum(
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

function nameOf({ offset, path }: RangeRequest): string {
  return `${offset} ${path}`;
}

/** Undefined if `step` throws: `move` then meets the same error, and knows what follows from it. */
function unlessFailed<T>(step: () => T): T | undefined {
  try {
    return step();
  } catch {
    return undefined;
  }
}
