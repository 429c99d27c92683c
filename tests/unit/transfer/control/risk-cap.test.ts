/** Peers that fetch segments of 1 MiB from a slow store, with and without a change of the members. */
import test from 'ava';
import { MIB } from '../../../../src/base/units.ts';
import { emptySample, SAMPLE_MS } from '../../../../src/transfer/control/request-meter.ts';
import { RiskCap } from '../../../../src/transfer/control/risk-cap.ts';

const WANTED_COUNT = 16;

/** Rates are bytes in a millisecond. */
class Fetchers {
  readonly peers = [0, 1, 2].map(() => ({ cap: new RiskCap(false), missing: [] as number[] }));
  lineRate = Infinity;
  connectionRate = Infinity;
  #nowMs = 0;

  /** @returns the bytes in a millisecond, and the most requests at the end */
  pass(ms: number, isInForce: boolean): { rate: number; count: number } {
    let bytes = 0;
    for (const endMs = this.#nowMs + ms; this.#nowMs < endMs;) {
      this.#nowMs += SAMPLE_MS;
      const count = Math.max(1, this.peers.flatMap(({ missing }) => missing).length);
      const share = SAMPLE_MS * Math.min(this.connectionRate, this.lineRate / count);
      for (const peer of this.peers) {
        const sample = { ...emptySample(), elapsedMs: SAMPLE_MS };
        sample.requestMs = SAMPLE_MS * peer.missing.length;
        for (const missing of peer.missing) sample.bytes += Math.min(share, missing);
        peer.missing = peer.missing.map((missing) => missing - share).filter((rest) => rest > 0);
        while (peer.missing.length < Math.min(WANTED_COUNT, peer.cap.value)) {
          peer.missing.push(MIB);
          sample.headCount += 1;
          sample.askedBytes += MIB;
        }
        peer.cap.take(sample, this.#nowMs, isInForce);
        bytes += sample.bytes;
      }
    }
    return {
      rate: bytes / ms,
      count: Math.max(...this.peers.map(({ missing }) => missing.length)),
    };
  }
}

test('risk cap: on a shared slow line few requests are under way, and the line stays full', (t) => {
  const world = Object.assign(new Fetchers(), { lineRate: 1400 });
  t.is(world.pass(5000, false).count, WANTED_COUNT);
  world.pass(40_000, true);
  for (let look = 0; look < 20; look++) {
    const { rate, count } = world.pass(3000, true);
    t.true(count <= 4 && rate > 0.95 * world.lineRate, `${count} requests bring ${rate}`);
  }
  t.is(world.pass(200, false).count, WANTED_COUNT);
});

test('risk cap: a store that limits each connection keeps its requests', (t) => {
  const world = Object.assign(new Fetchers(), { connectionRate: 100 });
  const { rate } = world.pass(15_000, false);
  t.true(world.pass(45_000, true).rate > 0.85 * rate);
});

test('risk cap: a new peer soon has all its requests at a fast store, and at a stalled one', (t) => {
  for (const [connectionRate, ms] of [
    [20_000, 400],
    [0, 12_500],
  ] as const) {
    const world = Object.assign(new Fetchers(), { connectionRate });
    for (const peer of world.peers) peer.cap = new RiskCap(true);
    t.is(world.pass(SAMPLE_MS, true).count, 2);
    t.is(world.pass(ms, true).count, WANTED_COUNT);
  }
});

test('risk cap: requests that hang take no places from the others', (t) => {
  const cap = new RiskCap(true);
  const [hangingCount, bytes] = [3, 65_536];
  let doneCount = 0;
  // One further request at a time, which takes a sample's time.
  for (let nowMs = 50; nowMs <= 30_000; nowMs += 50) {
    const hanging = { ...emptySample(), elapsedMs: 50, requestMs: 50 * hangingCount };
    const other = { requestMs: 50 * (hangingCount + 1), bytes, waitedMs: 50, askedBytes: bytes };
    const isDue = nowMs % 2500 === 0;
    const runs = isDue && cap.value > hangingCount;
    cap.take(runs ? { ...hanging, ...other, headCount: 1 } : hanging, nowMs, true);
    if (runs) doneCount++;
  }
  t.is(doneCount, 11, 'all but the first, which is due before the others count as stalled');
});
