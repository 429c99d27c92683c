/**
 * Peers, their lines and a store on virtual time, in steps of a millisecond. Each peer has the real
 * controller, meter and search for stragglers, and always more work.
 *
 * A response begins after a delay. A connection has a top rate, and the bodies of a peer share its line
 * roughly equally, as TCP does. Each body keeps a window of bytes on its way; what the line cannot take stands in its queue,
 * and delays all that comes behind it: heads of responses, and Raft's messages.
 */
import { SeededRandom } from '../../../../src/base/random.ts';
import { RequestLimit } from '../../../../src/transfer/control/request-limit.ts';
import { RequestMeter, SAMPLE_MS } from '../../../../src/transfer/control/request-meter.ts';
import { Stragglers } from '../../../../src/transfer/control/stragglers.ts';
import { SEED } from '../../../support/seed.ts';

const WINDOW_BYTES = 256 * 1024;

/** Rates are bytes in a millisecond. A test may change anything while time passes. */
export interface Conditions {
  objectBytes: number;
  /** Each response begins after a time between these two. */
  headMs: readonly [number, number];
  connectionRate: number;
  lineRate: number;
  /** What the disk of a peer writes. */
  diskRate?: number;
  /** The store refuses what comes beyond so many requests in a second. */
  requestsPerSecond?: number;
  /** It refuses at once what comes beyond so many requests under way. */
  takenCount?: number;
  /** Every so many connections, one has that rate. */
  bad?: { every: number; rate: number };
  /** The delay of a peer's event loop, by its requests under way. */
  lateMs?: (runningCount: number) => number;
  /** The share of the requests that get next to nothing of a full line, as after lost packets. */
  starvedShare?: number;
  maxCount?: number;
  windowMs?: number;
}

interface Request {
  receivedBytes: number;
  missingBytes: number;
  hasBody: boolean;
  hasRested: boolean;
  mayBeReplaced: boolean;
  /** Its share of a full line, about 1. */
  readonly weight: number;
  readonly isBad: boolean;
  readonly isRefused: boolean;
  readonly beganMs: number;
  readonly headAtMs: number;
  meteredBytes: number;
  meteredMs: number;
}

export class VirtualPeer {
  readonly limit: RequestLimit;
  running: Request[] = [];
  bytes = 0;
  endedCount = 0;
  replacedCount = 0;
  /** What the replaced requests lacked. */
  replacedBytes = 0;
  /** How long a message waits in the queue of the line. */
  queueMs = 0;
  readonly #world: VirtualWorld;
  readonly #meter: RequestMeter;
  readonly #stragglers = new Stragglers<Request>();
  /** Whether each idle connection is bad, and what is left of replaced requests. */
  readonly #idle: boolean[] = [];
  readonly #rests: number[] = [];
  #connectionCount = 0;
  #diskShare = 0;

  constructor(world: VirtualWorld) {
    this.#world = world;
    const { maxCount = 1024, windowMs } = world.conditions;
    this.limit = new RequestLimit({ startCount: 16, maxCount, windowMs });
    this.#meter = new RequestMeter(this.limit.value, 0);
  }

  step(nowMs: number, isSampled: boolean): void {
    while (this.#meter.hasRoom(nowMs)) this.#begin(nowMs);
    this.#receive(nowMs);
    if (!isSampled) return;
    for (const request of this.running) this.#measure(request, nowMs);
    const sample = this.#meter.takeSample(nowMs);
    sample.diskMs = this.#diskShare * sample.requestMs;
    this.limit.take(sample, this, this.#world.conditions.lateMs?.(this.running.length) ?? 0);
    this.#meter.limit = this.limit.value;
    for (const request of this.#stragglers.find(this.running, this.limit.value, sample, nowMs)) {
      this.replacedCount++;
      this.replacedBytes += request.missingBytes;
      this.#rests.push(request.missingBytes);
      this.#end(request, nowMs);
    }
  }

  #begin(nowMs: number): void {
    const { conditions, random } = this.#world;
    const [least, most] = conditions.headMs;
    const { takenCount, starvedShare } = conditions;
    const isBeyond =
      takenCount !== undefined && this.running.filter((one) => !one.isRefused).length >= takenCount;
    this.#meter.began(nowMs);
    this.running.push({
      receivedBytes: 0,
      missingBytes: this.#rests.pop() ?? conditions.objectBytes,
      hasBody: false,
      hasRested: false,
      mayBeReplaced: true,
      weight: starvedShare && random.next() < starvedShare ? 0.03 : 0.5 + random.next(),
      isBad: this.#idle.pop() ?? ++this.#connectionCount % (conditions.bad?.every ?? NaN) === 0,
      isRefused: !this.#world.admit(isBeyond),
      beganMs: nowMs,
      headAtMs: nowMs + (isBeyond ? 1 : least + random.next() * (most - least)) + this.queueMs,
      meteredBytes: 0,
      meteredMs: nowMs,
    });
  }

  #receive(nowMs: number): void {
    const { connectionRate, lineRate, diskRate = Infinity, bad } = this.#world.conditions;
    for (const request of this.running.filter((one) => !one.hasBody && one.headAtMs <= nowMs)) {
      request.hasBody = true;
      this.#meter.responded(request.missingBytes, nowMs - request.beganMs);
      if (!request.isRefused) continue;
      this.limit.refused();
      this.#meter.failed(nowMs - request.beganMs);
      this.#idle.push(request.isBad);
      this.#end(request, nowMs);
    }
    const bodies = this.running.filter(({ hasBody }) => hasBody);
    const rateOf = ({ isBad, missingBytes }: Request) =>
      Math.min(missingBytes, isBad && bad ? bad.rate : connectionRate);
    const wantedRate = bodies.reduce((sum, body) => sum + rateOf(body), 0);
    const windows = bodies.reduce(
      (sum, body) => sum + Math.min(WINDOW_BYTES, body.missingBytes),
      0,
    );
    this.queueMs = wantedRate > lineRate ? windows / lineRate : 0;
    this.#diskShare = Math.max(0, 1 - diskRate / Math.min(lineRate, wantedRate));
    let freeRate = Math.min(lineRate, diskRate);
    let weights = bodies.reduce((sum, { weight }) => sum + weight, 0);
    // What a body cannot use of its share goes to the others.
    for (const body of bodies.sort((a, b) => rateOf(a) / a.weight - rateOf(b) / b.weight)) {
      const bytes = Math.floor(Math.min(rateOf(body), (freeRate * body.weight) / weights));
      freeRate -= bytes;
      weights -= body.weight;
      body.receivedBytes += bytes;
      body.missingBytes -= bytes;
      this.bytes += bytes;
      if (body.missingBytes > 0) continue;
      const { receivedBytes, beganMs, headAtMs, isBad } = body;
      const times = { bytes: receivedBytes, headMs: headAtMs - beganMs, tookMs: nowMs - beganMs };
      this.#stragglers.succeeded(times, nowMs);
      this.endedCount++;
      this.#idle.push(isBad);
      this.#end(body, nowMs);
    }
  }

  #measure(request: Request, nowMs: number): void {
    if (request.receivedBytes === request.meteredBytes) return;
    this.#meter.received(request.receivedBytes - request.meteredBytes, nowMs - request.meteredMs);
    request.meteredBytes = request.receivedBytes;
    request.meteredMs = nowMs;
  }

  #end(request: Request, nowMs: number): void {
    this.#measure(request, nowMs);
    this.#meter.ended(nowMs);
    this.#stragglers.forget(request);
    this.running.splice(this.running.indexOf(request), 1);
  }
}

export class VirtualWorld {
  readonly conditions: Conditions;
  readonly peers: readonly VirtualPeer[];
  readonly peer: VirtualPeer;
  readonly random = new SeededRandom(SEED);
  nowMs = 0;
  requestCount = 0;
  refusedCount = 0;
  #tokens = Infinity;

  constructor(conditions: Conditions, peerCount = 1) {
    this.conditions = conditions;
    this.peer = new VirtualPeer(this);
    this.peers = [this.peer, ...Array.from({ length: peerCount - 1 }, () => new VirtualPeer(this))];
  }

  /** @returns the bytes that the first peer has received in a millisecond, and its longest queue */
  pass(ms: number): { rate: number; queueMs: number } {
    const before = this.peer.bytes;
    let queueMs = 0;
    for (let step = 0; step < ms; step++) {
      const { requestsPerSecond = Infinity } = this.conditions;
      this.#tokens = Math.min(requestsPerSecond / 10, this.#tokens + requestsPerSecond / 1000);
      this.nowMs++;
      const first = Math.floor(this.random.next() * this.peers.length);
      for (let turn = 0; turn < this.peers.length; turn++) {
        const index = (first + turn) % this.peers.length;
        this.peers[index]?.step(this.nowMs, (this.nowMs + index) % SAMPLE_MS === 0);
      }
      queueMs = Math.max(queueMs, this.peer.queueMs);
    }
    return { rate: (this.peer.bytes - before) / ms, queueMs };
  }

  /** Whether the store takes one more request. */
  admit(isBeyond: boolean): boolean {
    const isTaken = !isBeyond && this.#tokens >= 1;
    this.requestCount++;
    if (isTaken) this.#tokens--;
    else this.refusedCount++;
    return isTaken;
  }
}
