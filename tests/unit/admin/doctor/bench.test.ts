/** Whole runs of `ringload bench` on virtual time, with hosts whose parts have known rates. */
import test from 'ava';
import { BENCH_CALLS } from '../../../../src/admin/doctor/bench/bench-calls.ts';
import { BenchHost, HOLD_MS } from '../../../../src/admin/doctor/bench/bench-host.ts';
import { BenchService } from '../../../../src/admin/doctor/bench/bench-service.ts';
import { findLoaded } from '../../../../src/admin/doctor/bench/loaded-pieces.ts';
import { rangesOf } from '../../../../src/admin/doctor/bench/sample.ts';
import {
  callBinder,
  type CallTransport,
  type RequestHandler,
} from '../../../../src/base/calls/peer-call.ts';
import { sleep, withTimeout } from '../../../../src/base/clock.ts';
import { RingloadError } from '../../../../src/base/errors.ts';
import { peerId } from '../../../../src/base/ids.ts';
import { unlessAborted } from '../../../../src/base/stop-signal.ts';
import { GIB, MIB } from '../../../../src/base/units.ts';
import { limitOf } from '../../../../src/cli/bench/limit.ts';
import type { BenchReport } from '../../../../src/contract/schemas/bench.ts';
import type { DataPlane, FillResult } from '../../../../src/transfer/data-plane.ts';
import { Bandwidth } from '../../../../src/transfer/limits/bandwidth.ts';
import { ManualClock } from '../../../support/memory/manual-clock.ts';

const fileOf = (name: string, sizeBytes: number) => ({
  path: `s3://b/${name}`,
  version: 'v',
  sizeBytes,
  mtimeMs: 0,
});
const REQUEST = { path: 's3://b', timeMs: 60_000, sizeBytes: 8 * GIB, holds: false };
const STOPPED = new RingloadError('cancelled', 'stopped');

/** @param rates in MiB/s, by `store`, `link` or `disk` and the host. Default 40. */
function open(count: number, rates: Record<string, number> = {}) {
  const clock = new ManualClock();
  const peers = Array.from({ length: count }, (_, at) => ({
    id: peerId(`h${at}`),
    address: `h${at}`,
  }));
  const handlers = new Map<string, RequestHandler>();
  const world = { fetchedBytes: 0, fillCount: 0, runCount: 0, hung: new Set<string>() };
  const throttled = new Set<string>();
  const rateOf = (name: string) => (rates[name] ?? 40) * MIB;

  const planeOf = (self: string): Pick<DataPlane, 'fillAll'> => {
    let line = Promise.resolve();
    return {
      fillAll: (commands, onFilled) => {
        for (const command of commands) {
          const {
            source,
            signal,
            extent: { lengthBytes },
          } = command;
          const rate =
            source.kind === 'ufs'
              ? rateOf(`store ${self}`)
              : Math.min(rateOf(`link ${self}`), rateOf(`link ${source.endpoint}`));
          world.fillCount++;
          line = line.then(async () => {
            const beganMs = clock.nowMs();
            if (!signal.aborted)
              await sleep(clock, (1000 * lengthBytes) / rate, signal).catch(() => undefined);
            const receivedBytes = Math.round(((clock.nowMs() - beganMs) * rate) / 1000);
            if (source.kind === 'ufs') world.fetchedBytes += receivedBytes;
            world.fillCount--;
            if (!signal.aborted) onFilled(command, { receivedBytes } as FillResult);
            else
              onFilled(
                command,
                receivedBytes
                  ? new RingloadError('cancelled', '', { details: { receivedBytes } })
                  : STOPPED,
              );
          });
        }
      },
    };
  };
  const services = peers.map((self) => {
    const transport: Pick<CallTransport, 'request' | 'onRequest'> = {
      onRequest: (type, handler) => handlers.set(`${self.id} ${type}`, handler),
      request: async (to, type, payload, ms) => {
        if (world.hung.has(to) || world.hung.has(self.id))
          return withTimeout(clock, ms, (late) =>
            unlessAborted(new Promise(() => undefined), late),
          );
        const handler = handlers.get(`${to} ${type}`);
        if (!handler) throw new RingloadError('method_not_allowed', type);
        return handler(self.id, payload);
      },
    };
    const calls = callBinder(self.id, transport as CallTransport)(BENCH_CALLS);
    const disk = {
      directory: '/d',
      write: rateOf(`disk ${self.id}`),
      read: GIB,
      isMemory: false,
      isDirect: true,
    };
    new BenchHost({
      ...{
        calls,
        clock,
        plane: planeOf(self.id),
        bandwidth: new Bandwidth(clock),
        segmentSizeBytes: 80 * MIB,
      },
      ...{ requestCount: () => 0, onFetched: () => undefined },
      facts: () => ({ software: '', cpuCount: 1, memoryBytes: 1 }),
      storeOf: () => ({ list: () => Promise.resolve({ objects: [fileOf('a', GIB)], done: true }) }),
      setbackOf: () => (throttled.has(self.id) ? 'limits requests' : undefined),
      watch: () => Promise.resolve(() => Promise.resolve({ busyShare: 0.1 })),
      cache: {
        measureDisks: (ms) => sleep(clock, ms).then(() => [disk]),
        offer: () =>
          Promise.resolve({
            kind: 'peer',
            endpoint: self.id,
            key: {} as never,
            lengthBytes: 80 * MIB,
          }),
        keep: () => Promise.resolve({ pieces: [], bytes: 0 }),
      },
    });
    return new BenchService({
      ...{ calls, clock, holds: {} as never, loadedFiles: () => Promise.resolve([]) },
      peers: () => [self, ...peers.filter((it) => it !== self)],
      newId: () => String(++world.runCount),
    });
  });
  const run = async (
    at = 0,
    gone = new AbortController().signal,
    onPlan = (): void => undefined,
  ): Promise<BenchReport> => {
    for await (const event of services[at]!.run(REQUEST, gone)) {
      if ('plan' in event) onPlan();
      if ('report' in event) return event.report;
    }
    throw new Error('no report');
  };
  return { clock, world, handlers, throttled, run };
}

for (const [part, count] of [
  ['store', 3],
  ['disk', 3],
  ['link', 3],
  ['link', 100],
] as const) {
  test(`bench: names the slow ${part} of one host among ${count}, within a minute and its plan`, async (t) => {
    const { clock, world, run } = open(count, { [`${part} h2`]: 4 });
    const { rows, plan, failures } = await clock.until(
      run(0, undefined, () => void t.is(world.fetchedBytes, 0)),
    );
    const limit = limitOf(rows)!;
    t.deepEqual(
      [limit.part, limit.host, Math.round(limit.bytesPerSecond / MIB), failures],
      [part, 'h2', 4, []],
    );
    const slow = rows
      .slice(2)
      .flatMap(({ figures }) => figures.filter(({ value }) => value < 39 * MIB));
    t.deepEqual(new Set(slow.map(({ host }) => host)), new Set(['h2']));
    t.true(world.fetchedBytes <= plan.fetchMaxBytes);
    t.true(clock.nowMs() < 45_000);
  });
}

test('bench: a store that throttles is named in the limit and in a note', async (t) => {
  const { clock, throttled, run } = open(3, { 'store h0': 2, 'store h1': 2, 'store h2': 2 });
  t.notRegex(JSON.stringify(await clock.until(run())), /limits requests/);
  throttled.add('h2');
  const { rows, notes } = await clock.until(run());
  t.regex(limitOf(rows)!.text, /^the store gives all 3 peers together .*, and limits requests\./);
  t.deepEqual(notes, ['h2: the store limits requests']);
  const late = rows.map((row) =>
    row.part === 'allPeers' ? { ...row, figures: [{ host: 'h2', value: MIB }] } : row,
  );
  t.regex(limitOf(late)!.text, /and limits requests/, 'heard of only in the step of one peer');
});

test('bench: a host that hangs and one of an earlier release are named, and delay it once', async (t) => {
  const { clock, world, handlers, run } = open(5);
  handlers.delete('h1 bench.hold');
  const { rows, failures } = await clock.until(run(0, undefined, () => void world.hung.add('h3')));
  t.regex(failures.join('\n'), /^h1: it is starting\nh3: store: not done within \d+ ms$/);
  t.deepEqual(
    rows
      .at(-1)
      ?.figures.map(({ host }) => host)
      .sort(),
    ['h0', 'h2', 'h4'],
  );
  t.true(clock.nowMs() < 60_000);
});

test('bench: one runs at a time, and ends with its client or its leader', async (t) => {
  const { clock, world, run } = open(3);
  const client = new AbortController();
  const first = t.throwsAsync(run(0, client.signal));
  await clock.until(sleep(clock, 2000));
  await t.throwsAsync(clock.until(run(1)), { code: 'conflict', message: /through h0/ });
  t.true(world.fillCount > 0);
  client.abort(STOPPED);
  await clock.until(Promise.all([first, sleep(clock, 1)]));
  t.is(world.fillCount, 0);
  void run(0, undefined, () => void world.hung.add('h0'));
  await clock.until(sleep(clock, HOLD_MS + 1000));
  t.deepEqual((await clock.until(run(1))).failures, ['h0: it does not respond']);
});

test('bench: a busy thread or a setting is named in place of its part', (t) => {
  const partOf = (more: object) =>
    limitOf([{ part: 'allPeers', total: 1, figures: [{ host: 'a', value: 1, ...more }] }])?.part;
  t.deepEqual([{}, { busyShare: 0.95 }, { setting: 'ufs.bandwidthBps' }].map(partOf), [
    'store',
    'cpu',
    'setting',
  ]);
});

test('bench: a peer fetches each segment once, from its own place, and no more than it may', (t) => {
  const of = (from: number, maxBytes: number) =>
    [...rangesOf([fileOf('a', 25), fileOf('b', 5)], 10, { from, maxBytes })]
      .map((it) => `${it.path.at(-1)}${it.offset}+${it.length}`)
      .join();
  t.is(of(0.5, 99), 'a20+5,b0+5,a0+10,a10+10');
  t.is(of(0.99, 13), 'a0+10,a10+3');
});

test('bench: a mount reads no file that has a gap in the caches, or in that of its guest', async (t) => {
  const [member, guest] = [{ id: peerId('m') }, { id: peerId('g') }];
  const layout = { segmentSizeBytes: 10, segmented: true, replicaCount: 1 };
  const responses = new Map([
    [member.id, [true, false, true, true]],
    [guest.id, [false, false, false, true]],
  ]);
  const parts = {
    loadedFiles: () =>
      Promise.resolve(
        [fileOf('a', 20), fileOf('b', 5), fileOf('c', 5)].map((it) => ({ ...it, ...layout })),
      ),
    holds: { askAll: () => Promise.resolve({ responses, failed: [] }) },
  };
  const wholeAt = async (at?: typeof guest) =>
    (await findLoaded(parts, 's3://b', [member, guest], at)).whole.map(({ path }) => path.at(-1));
  t.deepEqual([await wholeAt(), await wholeAt(guest)], [['b', 'c'], ['c']]);
});
