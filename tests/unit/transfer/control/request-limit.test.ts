/** The controller of requests in worlds that no test host has. */
import test from 'ava';
import { sampled } from '../../../support/depth.ts';
import { KIB, MIB } from '../../../../src/base/units.ts';
import { PEER_WINDOW_MS } from '../../../../src/transfer/control/request-control.ts';
import { RequestLimit } from '../../../../src/transfer/control/request-limit.ts';
import { emptySample } from '../../../../src/transfer/control/request-meter.ts';
import { VirtualWorld, type Conditions } from './virtual-world.ts';

/** Bytes in a millisecond. */
const MBIT = 125;
const GBIT = 1000 * MBIT;
const CLOUD: Conditions = {
  objectBytes: 8 * MIB,
  headMs: [30, 150],
  connectionRate: 90_000,
  lineRate: 100 * GBIT,
};

for (const headMs of sampled(
  [CLOUD.headMs],
  [
    [20, 40],
    [120, 180],
  ],
)) {
  test(`controller: 90 % of 100 Gbit within 5 s, first bytes after ${headMs.join(' to ')} ms`, (t) => {
    const world = new VirtualWorld({ ...CLOUD, headMs });
    world.pass(3000);
    const [early, later] = [world.pass(2000), world.pass(4000)];
    t.true(early.rate >= 0.9 * CLOUD.lineRate, `${early.rate / GBIT} Gbit`);
    t.true(later.rate >= 0.9 * CLOUD.lineRate, `${later.rate / GBIT} Gbit`);
  });
}

test('controller: it stops where more requests bring nothing, and names the line', (t) => {
  const world = new VirtualWorld({ ...CLOUD, lineRate: 10 * GBIT });
  world.pass(3000);
  t.true(world.pass(15_000).rate >= 9 * GBIT);
  // 28 requests fill this line, and a step may add half of what there is.
  t.true(world.peer.limit.value <= 2 * 28 * 1.5, `${world.peer.limit.value} requests`);
  t.is(world.peer.limit.bottleneck, 'line');
});

test('controller: the requests to a peer fill 100 Gbit, and stay few where few bytes arrive', (t) => {
  const peer = { ...CLOUD, headMs: [10, 20], windowMs: PEER_WINDOW_MS } as const;
  const fast = new VirtualWorld({ ...peer, connectionRate: 300_000 });
  fast.pass(1000);
  t.true(fast.pass(500).rate >= 90 * GBIT);
  const crowded = new VirtualWorld({ ...peer, connectionRate: 5000 });
  crowded.pass(4000);
  t.is(crowded.peer.limit.value, 16);
});

for (const [kind, sizeBytes, headMs, value] of [
  ['kept for small', MIB / 16, 30, 48],
  ['kept for mostly waiting', MIB / 2, 90, 48],
  ['taken back for large', MIB, 30, 16],
] as const)
  test(`controller: a step whose first round brings nothing is ${kind} requests`, (t) => {
    const limit = new RequestLimit({ startCount: 16, maxCount: 48 });
    const round = (elapsedMs: number, headCount: number): number => {
      const [requestMs, bytes] = [limit.value * elapsedMs, headCount * sizeBytes];
      const heads = {
        headCount,
        headMs: (limit.value > 16 ? headMs : 30) * headCount,
        askedBytes: bytes,
      };
      const sample = {
        ...emptySample(),
        ...heads,
        elapsedMs,
        requestMs,
        waitedMs: requestMs,
        bytes,
      };
      limit.take(sample, t, 0);
      return limit.value;
    };
    t.deepEqual([round(100, 40), round(100, 40), round(400, 480)], [48, value, value]);
  });

test('controller: it follows a line that becomes faster', (t) => {
  const world = new VirtualWorld({ ...CLOUD, lineRate: 5 * GBIT });
  world.pass(30_000);
  world.conditions.lineRate = 40 * GBIT;
  world.pass(12_000);
  t.true(world.pass(2000).rate >= 0.85 * 40 * GBIT);
});

/** Raft elects another leader after a second without a heartbeat. */
for (const objectBytes of [64 * KIB, 256 * KIB, 8 * MIB]) {
  test(`controller: behind 50 Mbit no queue starves Raft, objects of ${objectBytes} bytes`, (t) => {
    const world = new VirtualWorld({ ...CLOUD, objectBytes, lineRate: 50 * MBIT });
    const first = world.pass(60_000);
    const later = world.pass(30_000);
    t.true(first.queueMs < 1000, `${first.queueMs} ms`);
    t.true(later.queueMs < (objectBytes < MIB ? 1000 : 300), `${later.queueMs} ms`);
    t.true(later.rate >= 0.8 * 50 * MBIT, `${later.rate / MBIT} Mbit`);
    t.is(world.peer.replacedCount, 0, 'nobody is behind on a full line');
  });
}

for (const headMs of sampled(
  [CLOUD.headMs],
  [
    [25, 35],
    [8, 12],
  ],
)) {
  test(`controller: 100 peers share 5,500 requests a second, first bytes after ${headMs.join(' to ')} ms`, (t) => {
    const conditions = { ...CLOUD, objectBytes: 64 * KIB, headMs, requestsPerSecond: 5500 };
    const world = new VirtualWorld(conditions, 100);
    world.pass(30_000);
    const { requestCount, refusedCount, peers } = world;
    t.true(refusedCount <= requestCount / 10, `${refusedCount} of ${requestCount} refused`);
    t.true(requestCount - refusedCount >= 0.95 * 5500 * 30, `${requestCount} requests`);
    const fewest = Math.min(...peers.map(({ endedCount }) => endedCount));
    t.true(fewest >= (55 * 30) / 5, `a peer got only ${fewest} responses`);
    t.is(world.peer.limit.bottleneck, 'store');
  });
}

for (const takenCount of [3, 10, 100]) {
  test(`controller: a store that takes ${takenCount} requests at once is used well, and refuses few`, (t) => {
    const world = new VirtualWorld({ ...CLOUD, objectBytes: 64 * KIB, takenCount });
    world.pass(20_000);
    const { requestCount, refusedCount, peer } = world;
    t.true(refusedCount <= requestCount / 5, `${refusedCount} of ${requestCount} refused`);
    // A response takes 91 ms on average.
    t.true(peer.endedCount >= (0.75 * takenCount * 20_000) / 91, `${peer.endedCount} responses`);
  });
}

test('controller: it comes back when the store has stopped refusing', (t) => {
  const world = new VirtualWorld({ ...CLOUD, objectBytes: 64 * KIB, requestsPerSecond: 10 });
  world.pass(10_000);
  t.true(world.peer.limit.value < 4);
  world.conditions.requestsPerSecond = Infinity;
  world.pass(10_000);
  t.true(world.peer.limit.value > 256, `${world.peer.limit.value} requests`);
});

test('controller: a slow disk gets few requests, and all that it can write', (t) => {
  const world = new VirtualWorld({ ...CLOUD, diskRate: 200_000 });
  world.pass(10_000);
  t.true(world.pass(10_000).rate >= 0.85 * 200_000);
  t.true(world.peer.limit.value < 16, `${world.peer.limit.value} requests`);
});

test('controller: it goes down when the event loop becomes late, although that costs bytes', (t) => {
  const world = new VirtualWorld({ ...CLOUD, objectBytes: 64 * KIB });
  world.pass(3000);
  t.is(world.peer.limit.value, 1024);
  world.conditions.lateMs = (runningCount) => runningCount;
  world.pass(5000);
  t.true(world.peer.limit.value < 250, `${world.peer.limit.value} requests`);
  t.is(world.peer.limit.bottleneck, 'processor');
  const silence = { ...emptySample(), elapsedMs: 50, requestMs: 500, failedMs: 500 };
  for (let step = 0; step < 60; step++) world.peer.limit.take(silence, world.peer, 0);
  t.is(world.peer.limit.bottleneck, 'store', 'an outage of the store is not blamed on the CPU');
});

test('controller: a few requests that hang do not keep all places of a lowered limit', (t) => {
  const limit = new RequestLimit({ startCount: 16, maxCount: 100 });
  const pass = (durationMs: number, { bytes = 0, refusedCount = 0, count = Infinity }): number => {
    for (let ms = 0; ms < durationMs; ms += 50) {
      const requestMs = 50 * Math.min(count, limit.value);
      const heads = bytes > 0 && { headCount: 4, askedBytes: bytes, waitedMs: requestMs };
      const sample = { ...emptySample(), elapsedMs: 50, requestMs, bytes, refusedCount, ...heads };
      limit.take(sample, 'thread', 60);
    }
    return limit.value;
  };
  t.is(pass(20_000, { bytes: MIB }), 2, 'the event loop is late, and fewer requests bring as much');
  t.is(pass(10_000, { count: 1 }), 2, 'a place is free');
  t.is(pass(5_000, {}), 16);
  t.is(pass(60_000, {}), 16, 'a store that is down gets no more than from a new peer');
  const refused = pass(2_000, { refusedCount: 8 });
  t.true(refused < 16 && pass(10_000, {}) === refused, 'a store has asked for fewer');
});

test('controller: an upper bound holds, and is named', (t) => {
  const world = new VirtualWorld({ ...CLOUD, maxCount: 20 });
  for (let step = 0; step < 100; step++) {
    world.pass(50);
    t.true(world.peer.running.length <= 20);
  }
  t.is(world.peer.limit.bottleneck, 'setting');
});

test('stragglers: bad connections are replaced, and cost next to nothing', (t) => {
  const conditions = { ...CLOUD, connectionRate: 30_000, maxCount: 40 };
  const sound = new VirtualWorld({ ...conditions });
  const world = new VirtualWorld({ ...conditions, bad: { every: 10, rate: 200 } });
  t.true(world.pass(20_000).rate >= 0.97 * sound.pass(20_000).rate);
  t.false(world.peer.running.some(({ isBad }) => isBad));
  t.is(world.peer.replacedCount, 4);
  t.is(sound.peer.replacedCount, 0);
});

test('stragglers: a store that becomes slow causes no storm of replacements', (t) => {
  const world = new VirtualWorld({ ...CLOUD, maxCount: 64 });
  world.pass(3000);
  world.conditions.connectionRate = 200;
  world.pass(60_000);
  t.is(world.peer.replacedCount, 0);
});

test('stragglers: where every second connection is bad, the budget bounds the replacements', (t) => {
  const world = new VirtualWorld({ ...CLOUD, maxCount: 400, bad: { every: 2, rate: 20 } });
  world.pass(6000);
  const { replacedCount, endedCount } = world.peer;
  t.true(replacedCount > 100 && replacedCount <= 108 + endedCount / 10, `${replacedCount}`);
});

for (const objectBytes of [MIB, 8 * MIB]) {
  test(`stragglers: a full line that starves requests of ${objectBytes} bytes brings each byte once`, (t) => {
    const line = { lineRate: 50 * MBIT, starvedShare: 0.25 };
    const world = new VirtualWorld({ ...CLOUD, ...line, objectBytes });
    world.pass(20_000);
    const { bytes, replacedBytes } = world.peer;
    t.true(replacedBytes < 0.005 * bytes, `${replacedBytes} of ${bytes} bytes`);
  });
}
