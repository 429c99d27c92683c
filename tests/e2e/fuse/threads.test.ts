/** The daemon's threads, without a mount: a socket stands for the device, and a server of HTTP for a peer. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { openSync, writeFileSync, writeSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import type { Worker } from 'node:worker_threads';
import { silentLogger as logger } from '../../../src/base/logger.ts';
import { STAMP_BYTES } from '../../../src/base/net/places.ts';
import { KIB, MIB } from '../../../src/base/units.ts';
import type { Wait } from '../../../src/base/waits/wait-meter.ts';
import { nativeCrc32c } from '../../../src/cache/io/checksums/native-crc32c.ts';
import { Peers } from '../../../src/client/peers.ts';
import { Grants } from '../../../src/fuse/sequential/grants.ts';
import { Lending } from '../../../src/fuse/sequential/lending.ts';
import { Notifier } from '../../../src/fuse/kernel/notifier.ts';
import { notifications, OP, OUT_HEAD_BYTES } from '../../../src/fuse/kernel/protocol.ts';
import { openPair, stopBlocking, system } from '../../../src/fuse/kernel/system.ts';
import type { Node } from '../../../src/fuse/nodes/node-table.ts';
import type { Piece } from '../../../src/fuse/places/copies.ts';
import { CopyThreads } from '../../../src/fuse/places/copy-threads.ts';
import { FetchThreads } from '../../../src/fuse/reading/fetch-threads.ts';
import { Counters } from '../../../src/fuse/settings.ts';
import { FRAMES } from '../../../src/contract/batch-formats.ts';
import { requires } from '../../support/requires.ts';
import { testFolder } from '../../support/temp-folder.ts';
import { waitFor } from '../../support/wait-for.ts';
import { NO_FUSE } from './folder.ts';

const withFuse = requires(NO_FUSE);
const CONTENT = randomBytes(4 * MIB);
const NODE = { id: 8, path: 's3://b/d/f', version: '1', sizeBytes: CONTENT.length } as Node;
const [AF_UNIX, SOCK_SEQPACKET] = [1, 5];
const BLOCK = 64 * KIB;

const workers: Worker[] = [];
process.on('worker', (worker) => workers.push(worker));
const shared = (length: number): Buffer => Buffer.from(new SharedArrayBuffer(length));
const until = (what: string, check: () => boolean | Promise<boolean>) =>
  waitFor(check, { what, intervalMs: 5, deadlineMs: 60_000 });

/** The first three blocks of the file in a region. The checksum of the first one is wrong. */
function pieceIn(folder: string): Piece {
  writeFileSync(join(folder, 'region'), Buffer.concat([Buffer.alloc(KIB), CONTENT]));
  const fd = openSync(join(folder, 'region'), 'r');
  const stampWords = new Uint32Array(STAMP_BYTES / 4);
  const region = { files: { fd, logFd: fd, linkFd: openPair('socket')[0], stampWords } };
  const checksums = [1, 1, 2].map((at) =>
    nativeCrc32c(CONTENT.subarray(at * BLOCK, (at + 1) * BLOCK)),
  );
  const place = { region, position: KIB, offset: 0, lengthBytes: 3 * BLOCK, checksums };
  return { path: NODE.path, place, from: 100, to: 3 * BLOCK } as unknown as Piece;
}

withFuse('threads serve granted bytes, and leave all else to the request thread', async (t) => {
  const disk = await testFolder(t);
  const ends = new Int32Array(2);
  system().socketpair(AF_UNIX, SOCK_SEQPACKET, 0, ends);
  ends.forEach(stopBlocking);
  const [kernelFd, deviceFd] = [ends[0]!, ends[1]!];
  const threads = new CopyThreads({ deviceFd, threadMaxCount: 2, logger });
  t.teardown(() => threads.stop().then(() => undefined));
  const grants = new Grants(threads, () => true);
  const counters = new Counters();
  const handed = new Set<number>();
  const channel = {
    pause: () => undefined,
    resume: () => undefined,
    accept: (request: Buffer) => void handed.add(request.readUInt32LE(8)),
  };
  const meter = { begin: () => ({ end: () => undefined }) as unknown as Wait };
  const lending = new Lending({ meter, channel, threads, grants, counters });
  let [unique, heldCount] = [0, 0];
  const grant = (from: number, to: number, source: Piece | Buffer) => {
    heldCount++;
    const release = () => heldCount--;
    return grants.add({ node: NODE, from, to, source, wakes: true, onRead: () => 0, release })!;
  };
  const memory = shared(CONTENT.length).fill(CONTENT);
  const inMemory = (from: number) => grant(from, CONTENT.length, memory.subarray(from));
  /** A slow READ is handed over although it will be served, so the caller says what it waits for. */
  const read = async (from: number, way: 'served' | 'handed' | 'any', opcode: number = OP.READ) => {
    const [request, response] = [Buffer.alloc(80), Buffer.alloc(MIB)];
    const fields = { 0: 80, 4: opcode, 8: ++unique, 16: NODE.id, 48: from, 56: 70_000 };
    for (const [at, value] of Object.entries(fields)) request.writeUInt32LE(value, Number(at));
    writeSync(kernelFd, request);
    await until(`the READ at ${from} to be ${way}`, () => {
      counters.requests++;
      lending.noteRead(NODE, { from: 0, to: 0, flags: 0 });
      const length = system().read(kernelFd, response, response.length);
      if (length < 0 || response.readUInt32LE(8) !== unique)
        return way !== 'served' && handed.has(unique);
      t.not(way, 'handed');
      return t.true(
        response.subarray(OUT_HEAD_BYTES, length).equals(CONTENT.subarray(from, from + 70_000)),
      );
    });
  };

  await read(0, 'handed');
  grant(100, 3 * BLOCK, pieceIn(disk.path));
  const fetched = inMemory(3 * BLOCK);
  await read(MIB, 'handed');
  grants.filled(fetched, true);
  for (const from of [BLOCK + 7, 3 * BLOCK - 9, MIB, CONTENT.length - 5])
    await read(from, 'served');
  await read(200, 'handed');
  await read(MIB, 'handed', OP.WRITE);
  grants.review('s3://b/d');
  await read(MIB, 'handed');
  grants.filled(inMemory(0), false);
  await read(MIB, 'handed');

  grants.filled(inMemory(0), true);
  const dying = workers.splice(0);
  for (const worker of dying) void worker.terminate();
  while (dying.some(({ threadId }) => threadId >= 0)) await read(MIB, 'any');
  await until('new threads', () => read(MIB, 'any').then(() => threads.isRunning));
  grants.filled(inMemory(0), true);
  await read(MIB, 'served');
  grants.review(NODE.path);
  await until('all grants to be released', () => heldCount === 0);
});

withFuse('several threads fetch one file, and their end loses nothing', async (t) => {
  let dying: Worker[] = [];
  const part = CONTENT.subarray(0, MIB);
  const server = createServer((request, response) => {
    const frame = (version: string) => [
      FRAMES.head({ name: '', length: MIB, version, mtimeMs: 0 }),
      part,
    ];
    if (request.method === 'POST')
      response.end(Buffer.concat([...['1', '2', '1'].flatMap(frame), FRAMES.end]));
    else if (request.url?.endsWith('gone')) response.writeHead(412, { 'content-length': 0 }).end();
    else if (request.headers.range === `bytes=0-${MIB - 1}`)
      response.writeHead(206, { 'content-length': MIB }).end(part);
    else {
      response.writeHead(206, { 'content-length': CONTENT.length }).write(part);
      void Promise.all(dying.map((worker) => worker.terminate())).then(() =>
        response.end(CONTENT.subarray(MIB)),
      );
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close().closeAllConnections());
  let isBehind = false;
  const carrier = new FetchThreads({
    maxCount: 2,
    needsRelief: () => isBehind,
    busyShare: 0,
    logger,
  });
  t.teardown(() => carrier.close());
  const settings = {
    peers: [`http://127.0.0.1:${(server.address() as AddressInfo).port}`],
    caFile: undefined,
  };
  const peers = new Peers({
    settings,
    carrier,
    logger,
    counters: new Counters(),
    token: () => undefined,
    ca: undefined,
  });
  const targets = [0, 1, 2].map(() => shared(CONTENT.length));
  const readAll = async (): Promise<void> => {
    await Promise.all(targets.map((target) => peers.read(NODE, 0, target.fill(0), Infinity)));
    t.true(targets.every((target) => target.equals(CONTENT)));
  };
  const used = new Set<Worker>();
  process.on('worker', (worker) =>
    worker.on('message', ({ id }: { id: number }) => id > 0 && used.add(worker)),
  );
  await until('two threads', () => readAll().then(() => used.size === 2));

  const files = [0, 1, 2].map(() => shared(MIB));
  const got: boolean[] = [];
  peers.readFiles(
    files.map((bytes) => ({
      node: NODE,
      bytes,
      done: (isFilled) => got.push(isFilled && bytes.equals(part)),
    })),
  );
  await until('the batch', () => got.length === files.length);
  t.deepEqual(got, [true, false, true]);
  await t.throwsAsync(peers.read({ ...NODE, path: 'gone' }, 0, targets[0]!, Infinity), {
    code: 'ufs_changed',
  });
  const all = [...used];
  for (isBehind of [false, true]) {
    used.clear();
    await peers.read({ ...NODE, sizeBytes: MIB }, 0, shared(MIB), Infinity);
    await setImmediate();
    t.is(used.size, Number(isBehind), 'a thread gets a small file only to relieve this one');
  }
  dying = all;
  await readAll();
});

withFuse('while one thread stores bytes, another one takes the next messages', async (t) => {
  const [kernelFd, deviceFd] = openPair('pipe');
  stopBlocking(kernelFd);
  const earlierCount = workers.length;
  const storer = new Notifier(deviceFd, { name: 'storing thread', maxCount: 2, logger });
  const head = notifications.store(NODE.id, 0, MIB);
  // The pipe is too small for it.
  const writes = [storer.write([head], [shared(MIB).fill(CONTENT)])];
  let hasPassed = false;
  await until('a second thread', () => {
    writes.push(storer.write([]).finally(() => (hasPassed = true)));
    return hasPassed;
  });
  const got = Buffer.alloc(head.length + MIB);
  let length = 0;
  await until('all bytes', () => {
    length += Math.max(0, system().read(kernelFd, got.subarray(length), got.length - length));
    return length === got.length;
  });
  t.true(got.equals(Buffer.concat([head, CONTENT.subarray(0, MIB)])));
  t.deepEqual((await Promise.all(writes)).flat(), [true]);
  await Promise.all(workers.splice(earlierCount).map((worker) => worker.terminate()));
});
