/**
 * Reads the ranges of a store over HTTP through lanes: prepares each request and judges its response,
 * while a lane thread receives the bytes. A body that breaks off is requested again from the first
 * missing block. What a lane cannot read, such as a chunked body, is left to the stream.
 */
import type { Clock } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import { Scope } from '../../ufs/cancel.ts';
import type {
  DirectHop,
  DirectReads,
  ObjectFacts,
  RangeMover,
  RangeRequest,
} from '../../ufs/under-store.ts';
import { checkSum, moveInAttempts, responseIn } from './lanes.ts';
import type { LaneResponse, LaneWay } from './lanes.ts';
import { isWhole, type Signer, type StoreRequest } from './protocol.ts';
import { isRedirectHead, type StoreClient } from './store-client.ts';

/** The latest request for a range of a group. */
interface Sent {
  readonly request: StoreRequest;
  readonly redirectCount: number;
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
  move(range: RangeRequest, mover: RangeMover, signal: StopSignal, sent?: Sent): Promise<boolean> {
    const action = `read ${range.path}`;
    return moveInAttempts(range, this.#client, signal, async (client, progress) => {
      const known = progress.isFirst ? sent : undefined;
      const from = range.offset + progress.keptBytes;
      let request = known?.request ?? (await this.#firstRequest(range, from, signal));
      for (let count = known?.redirectCount ?? 0; ; count++) {
        const [sign, way] = await this.#prepare(request.origin, action, signal);
        const sum = progress.keptBytes === 0 ? this.#sumFor(range) : undefined;
        const head = this.#client.headFor(request, sign, way);
        const direct = { endpoint: way.endpoint, head, ...(sum && { sum }) };
        const outcome = await mover.move(
          direct,
          progress.keptBytes,
          this.#client.ways.watch,
          signal,
        );
        const response = responseIn(outcome, progress);
        if (!response) return undefined;
        if (response.kind === 'moved') return this.#judge(response, range, from, mover.crc32c());
        const { status, headers } = response.head;
        if (status < 300) return this.#judge(response, range, from, 0);
        if (!isRedirectHead(response.head)) {
          throw client.refusal(response.head, response.body, request, 'ranges');
        }
        request = client.follow(request, headers['location'] ?? '', action, count);
      }
    });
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
        if (!sent) latest.set(nameOf(range), { request, redirectCount: 0 });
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
        if (!sent || outcome.kind !== 'answered' || !isRedirectHead(outcome.head)) return undefined;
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
    const way = this.#client.wayTo(origin);
    way.catch(() => undefined);
    const sign = this.#client.protocol.signer();
    if (typeof sign === 'function') return [sign, await way];
    const scope = new Scope(action, [signal]);
    try {
      scope.limit(this.#clock, this.#client.ways.watch.headTimeoutMs);
      return await scope.race(Promise.all([sign, way]));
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
