/** The lanes of one thread on real sockets, with a disk and a clock that the test moves. */
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { BandwidthBuckets } from '../../../../../src/transfer/limits/bandwidth-buckets.ts';
import { LANE_SCRATCH } from '../../../../../src/transfer/io/lanes/exchange.ts';
import type { LaneReport } from '../../../../../src/transfer/io/lanes/lane-orders.ts';
import { LaneSet, UNWRITTEN_FREE_BYTES } from '../../../../../src/transfer/io/lanes/lane-set.ts';
import {
  PageBuffers,
  SHARED_MAX_BYTES,
} from '../../../../../src/transfer/io/lanes/page-buffers.ts';
import { TargetFiles } from '../../../../../src/transfer/io/lanes/target-files.ts';
import { ConnectionPool } from '../../../../../src/base/net/io/connection-pool.ts';
import { SLOW_CONNECTION } from '../../../../../src/stores/range-reads.ts';
import { waitFor } from '../../../../support/wait-for.ts';

const LENGTH = 1024 * 1024;
const HEAD = `HTTP/1.1 200 OK\r\ncontent-length: ${LENGTH}\r\n\r\n`;
const ORDER_COUNT = 30;
const WATCH = {
  ...{ connectTimeoutMs: 60_000, headTimeoutMs: 60_000, bodyTimeoutMs: 60_000 },
  ...{ windowMs: 60_000, minBytesPerWindow: 0 },
};

/** Writes end when the test says so. */
class HeldFiles extends TargetFiles {
  readonly held: (() => void)[] = [];

  override write(): Promise<void> {
    return new Promise((resolve) => this.held.push(resolve));
  }
}

async function lanesTo(t: ExecutionContext, onRequest: (socket: Socket) => void, count = 1) {
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.on('data', () => {
      onRequest(socket);
    });
    t.teardown(() => socket.destroy());
  }).listen(0, '127.0.0.1');
  t.teardown(() => server.close());
  await once(server, 'listening');
  const endpoint = { address: '127.0.0.1', port: (server.address() as AddressInfo).port };
  const files = new HeldFiles('off', 1);
  const limits = { maxCount: count, idleMaxCount: 1, idleMaxMs: 60_000 };
  const pool = new ConnectionPool({ ...LANE_SCRATCH, ...limits, nowMs: () => 0 });
  const clock = { nowMs: 0 };
  const set = new LaneSet('store', endpoint, count, {
    laneMaxCount: count,
    ...{ files, buffers: new PageBuffers(), bandwidth: new BandwidthBuckets() },
    ...{ nowMs: () => clock.nowMs, post: () => undefined, pool },
    pause: { isOn: false, rest: () => Promise.resolve() },
  });
  const reports: LaneReport[] = [];
  const run = (id: number, watch = WATCH): void => {
    const target = { path: '', offset: 0, length: LENGTH, ownsPages: true, isDirect: false };
    const order = { id, request: { endpoint, head: 'GET' }, watch, target };
    set.run({ ...order, start: 0, isPrefetch: true }, (report) => reports.push(report));
  };
  return { set, files, clock, reports, run };
}

test('lane set: orders wait while much is unwritten, and go on with the disk', async (t) => {
  const response = Buffer.concat([Buffer.from(HEAD), Buffer.alloc(LENGTH)]);
  const { set, files, reports, run } = await lanesTo(t, (socket) => socket.write(response), 4);
  for (let id = 0; id < ORDER_COUNT; id++) run(id);

  const heldCount = UNWRITTEN_FREE_BYTES / LENGTH + 4;
  await waitFor(() => files.held.length >= heldCount, { what: 'the first bodies' });
  t.true(set.recall(heldCount), 'the next order has no lane');
  files.held.shift()?.();
  await waitFor(() => files.held.length === heldCount, { what: 'one request for one write' });
  t.true(set.recall(heldCount + 2));
  const writeAll = (): boolean => {
    for (const end of files.held.splice(0)) end();
    return reports.length === ORDER_COUNT - 2;
  };
  await waitFor(writeAll, { what: 'all reports', deadlineMs: 60_000 });
  t.true(reports.every(({ kind }) => kind === 'moved'));
});

test('lane set: while the disk is behind, a high limit requests no more than the buffers hold', async (t) => {
  const response = Buffer.concat([Buffer.from(HEAD), Buffer.alloc(LENGTH)]);
  const { set, files, run } = await lanesTo(t, (socket) => socket.write(response), 100);
  for (let id = 0; id < 12; id++) run(id);
  await waitFor(() => files.held.length === 12, { what: 'the first bodies' });
  const further = Array.from({ length: 50 }, (_, at) => 12 + at);
  for (const id of further) run(id);
  t.is(further.filter((id) => !set.recall(id)).length, SHARED_MAX_BYTES / LENGTH - 12);
  await waitFor(() => files.held.length >= SHARED_MAX_BYTES / LENGTH, { what: 'their bodies' });
});

test('lane set: a cap interrupts the requests beyond it, and a lower limit does not', async (t) => {
  const head = HEAD.replace('\r\n', '\r\naccept-ranges: bytes\r\n');
  const { set, reports, run } = await lanesTo(t, (socket) => socket.write(head), 12);
  const ids = Array.from({ length: 12 }, (_, id) => id);
  for (const id of ids) run(id);
  await waitFor(() => ids.every((id) => set.exchangeOf(id)?.hasBody), { what: 'all bodies' });
  set.setLimit(2);
  set.setLimit(6, true);
  t.false(ids.some((id) => set.exchangeOf(id)?.isOver !== false));

  set.setLimit(2, true);
  await waitFor(() => reports.length === 10, { what: 'the interruptions' });
  for (const report of reports) t.like(report, { kind: 'broken', systemCode: SLOW_CONNECTION });
  t.is(ids.filter((id) => set.exchangeOf(id)).length, 2);
});

for (const phase of ['connecting', 'head', 'body']) {
  test(`lane set: a stall of the thread does not use up the timeout of ${phase}`, async (t) => {
    let isAsked = false;
    const { set, clock, reports, run } = await lanesTo(t, (socket) => {
      isAsked = true;
      if (phase === 'body') socket.write(HEAD);
    });
    const limits = { connectTimeoutMs: 3000, headTimeoutMs: 3000, windowMs: 3000 };
    run(0, { ...WATCH, ...limits, minBytesPerWindow: 1 });
    const exchange = set.exchangeOf(0)!;
    if (phase !== 'connecting')
      await waitFor(() => (phase === 'body' ? exchange.hasBody : isAsked), { what: phase });
    set.check((clock.nowMs += 5000));
    t.false(exchange.isOver);

    for (let count = 0; count < 60; count++) set.check((clock.nowMs += 50));
    await waitFor(() => reports.length > 0, { what: 'the timeout' });
    t.like(reports[0], { kind: 'broken', systemCode: 'ETIMEDOUT' });
  });
}
