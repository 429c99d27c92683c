/**
 * Reads the ranges of a store over HTTP through lanes: prepares each request and judges its response,
 * while a lane thread receives the bytes. The rest of a body that breaks off, or whose connection is
 * slow, is requested from the byte that it has reached. What a lane cannot read, such as a chunked body, is left to the stream.
 *
 * A stream resumes a range in a loop of its own (`store-calls.ts`), with the same retries.
 */
import type { SumAlgorithm } from '../../../base/checksums/crc-combine.ts';
import type { Clock } from '../../../base/clock.ts';
import { RingloadError } from '../../../base/errors.ts';
import type { StopSignal } from '../../../base/stop-signal.ts';
import { Scope } from '../../cancel.ts';
import type { RetryLoop } from '../../retry.ts';
import type { DirectHop, DirectReads, MoveOutcome, ObjectFacts } from '../../range-reads.ts';
import type { ObjectSum } from '../../object-sums.ts';
import type { DirectRequest, RangeMover, RangeRequest } from '../../range-reads.ts';
import { SLOW_CONNECTION } from '../../range-reads.ts';
import { lacksValidator } from '../../validators.ts';
import type { ResponseHead } from '../../../base/net/http-head.ts';
import { PROXY_REFUSAL } from '../../../base/net/io/tunnel.ts';
import { mismatchOf } from '../../table.ts';
import type { LaneWay } from './lanes.ts';
import { checkEncoding, encodingIn, isWhole, type Signer, type StoreRequest } from '../protocol.ts';
import type { StoreClient } from './store-client.ts';

/** A lane tells only the code of an error. For these, Node's client tells more. */
const REPORTED_BY_STREAM = new Set([PROXY_REFUSAL, 'ERR_SSL_WRONG_VERSION_NUMBER']);

type LaneResponse = Extract<MoveOutcome, { readonly kind: 'moved' | 'response' }>;

/** The latest request for a range of a batch. */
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
  readonly progress: Progress;
}

interface Progress {
  /** Bytes of the range that are stored. The next attempt asks for the rest. */
  keptBytes: number;
  /** What the response that has brought the first of them said about the object. */
  first?: Reported | undefined;
}

/** The sum is present if it has to be compared. */
type Reported = Pick<ObjectFacts, 'attributes'> & {
  readonly sum: ObjectSum | undefined;
  readonly encoding: string;
};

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
    const progress: Progress = { keptBytes: 0 };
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
        if ((thrown as NodeJS.ErrnoException).code === SLOW_CONNECTION) continue;
        const failure = await client.failureOf(thrown, `read ${range.path}`);
        if (failure.again === 'later') mover.refused();
        retries ??= client.retriesFor(range.length);
        await retries.waitOrThrow(failure, signal);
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
    const first = keptBytes > 0 ? progress.first : undefined;
    const from = range.offset + keptBytes;
    const isResumable = !lacksValidator(range.version);
    let request = sent?.request ?? (await this.#firstRequest(range, from, signal));
    for (let count = sent?.redirectCount ?? 0; ; count++) {
      const [sign, way] = await this.#prepare(request.origin, action, signal);
      const sum = keptBytes === 0 ? this.#sumFor(range) : first?.sum?.algorithm;
      const direct = directOf(way, client.headFor(request, sign, way), range, sum);
      const outcome = await mover.move(direct, keptBytes, client.ways.watch, signal);
      if (outcome.kind === 'unfit') return undefined;
      if (first && outcome.kind !== 'response' && outcome.head) {
        // The mover has mixed the bytes of a refused response with the others.
        progress.keptBytes = 0;
        checkEncoding(first.encoding, outcome.head, range.path);
        progress.keptBytes = keptBytes;
      }
      if (outcome.kind === 'broken') {
        if (outcome.head) {
          // If the head is refused, its bytes are not kept, and the mover has mixed them with the others.
          progress.keptBytes = 0;
          const reported = this.#read(outcome.head, range, from);
          if (!reported) return undefined;
          progress.first = first ?? reported;
          if (isResumable) progress.keptBytes = outcome.keptBytes;
        }
        if (REPORTED_BY_STREAM.has(outcome.systemCode)) return undefined;
        throw Object.assign(new Error(outcome.systemCode), { code: outcome.systemCode });
      }
      if (outcome.kind === 'moved')
        return this.#judge(outcome, { range, from, first }, mover.crc32c());
      if (outcome.head.status < 300) return this.#judge(outcome, { range, from }, 0);
      if (!client.isRedirect(outcome.head)) {
        const signedBy = (request === sent?.request ? sent.sign : undefined) ?? sign;
        throw client.refusal({ ...outcome, request, sign: signedBy }, 'ranges');
      }
      request = client.follow(request, outcome.head.headers['location'] ?? '', action, count);
    }
  }

  /** For many ranges at the store's first origin, and at those to which it redirects them. */
  async batch(path: string, signal: StopSignal): Promise<DirectReads | undefined> {
    const client = this.#client;
    const [origin] = client.protocol.origins;
    if (origin === undefined || client.waitMsOf('ranges') > 0) return undefined;
    const latest = new Map<RangeRequest, Sent>();
    const hopTo = async (to: string): Promise<DirectHop> => {
      const [sign, way] = await this.#prepare(to, `read ${path}`, signal);
      const requestOf = (range: RangeRequest): DirectRequest | undefined => {
        const sent = latest.get(range);
        const request = sent?.request ?? client.protocol.request(range, range.offset);
        if (request?.origin !== to) return undefined;
        if (!sent) latest.set(range, { request, redirectCount: 0, sign });
        return directOf(way, client.headFor(request, sign, way), range, this.#sumFor(range));
      };
      return { endpoint: way.endpoint, requestOf };
    };
    const hops = new Map<string, Promise<DirectHop>>();
    return {
      ...(await hopTo(origin)),
      watch: client.ways.watch,
      accept: (range, outcome, crc32c) =>
        outcome.kind === 'moved'
          ? unlessFailed(() => this.#judge(outcome, { range, from: range.offset }, crc32c))
          : undefined,
      follow: (range, outcome) => {
        const sent = latest.get(range);
        if (!sent || outcome.kind !== 'response' || !client.isRedirect(outcome.head))
          return undefined;
        const { location = '' } = outcome.head.headers;
        const { redirectCount } = sent;
        const request = unlessFailed(() =>
          client.follow(sent.request, location, '', redirectCount),
        );
        if (!request) return undefined;
        latest.set(range, { request, redirectCount: redirectCount + 1 });
        return hops.getOrInsertComputed(request.origin, () => hopTo(request.origin));
      },
      resume: (range, listeners, mover, until) =>
        this.move({ ...listeners, ...range }, mover, until, latest.get(range)),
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
    const signer = this.#client.signers.next();
    if (typeof signer === 'function') return withWay(signer);
    const scope = new Scope(action, [signal]);
    try {
      scope.limit(this.#clock, this.#client.ways.watch.headTimeoutMs);
      return await scope.race(signer.then(withWay));
    } finally {
      scope.release();
    }
  }

  /** Undefined: only a stream can take the range out of this response. @throws if it is another range */
  #read(head: ResponseHead, range: RangeRequest, from: number): Reported | undefined {
    const { sum, attributes, isUnranged } = this.#client.protocol.judge(head, range, from);
    if (isUnranged === true) return undefined;
    const encoding = encodingIn(head.headers);
    return {
      sum: this.#isCompared && isWhole(range, from) ? sum : undefined,
      attributes,
      encoding,
    };
  }

  /** Judges the last response for a range. Undefined: see `#read`. */
  #judge(
    response: LaneResponse,
    { range, from, first }: { range: RangeRequest; from: number; first?: Reported | undefined },
    crc32c: number,
  ): ObjectFacts | undefined {
    const reported = this.#read(response.head, range, from);
    if (!reported) return undefined;
    if (response.kind === 'response') {
      throw new RingloadError('ufs_bad_response', `the body of ${range.path} has a wrong length`);
    }
    const { sum, attributes } = first ?? reported;
    const isChecked = sum !== undefined && checkSum(sum, { sum: response.sum, crc32c }, range.path);
    this.#client.succeeded();
    return { isChecked, attributes };
  }

  #sumFor(range: RangeRequest): SumAlgorithm | undefined {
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

function directOf(
  { endpoint }: LaneWay,
  head: string,
  { version }: RangeRequest,
  sum: SumAlgorithm | undefined,
): DirectRequest {
  const request = sum ? { endpoint, head, sum } : { endpoint, head };
  // The rest of an object without a validator may be of another version.
  return lacksValidator(version) ? { ...request, isReplaceable: false } : request;
}

/** Undefined if `step` throws: `move` then meets the same error, and knows what follows from it. */
function unlessFailed<T>(step: () => T): T | undefined {
  try {
    return step();
  } catch {
    return undefined;
  }
}
