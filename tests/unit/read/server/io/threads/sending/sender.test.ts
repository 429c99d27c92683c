/** The promises of sending, over real sockets and files, with the kernel's calls. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, openSync, readdirSync, readlinkSync, statSync } from 'node:fs';
import { truncate, writeFile } from 'node:fs/promises';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { constants } from 'node:os';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { crc32c } from '@node-rs/crc32';
import ava, { type ExecutionContext } from 'ava';
import { SocketProgress } from '../../../../../../../src/base/http/closing.ts';
import { ReadBudget } from '../../../../../../../src/cache/read-budget.ts';
import { HotFigures, hotMemory } from '../../../../../../../src/read/server/hot-memory.ts';
import { type Kernel, kernel } from '../../../../../../../src/read/server/io/kernel.ts';
import {
  HOT_CHUNK_BYTES,
  HotBlocks,
} from '../../../../../../../src/read/server/io/threads/sending/hot-blocks.ts';
import {
  FREQUENT_COUNT,
  READS_PER_ADMISSION,
} from '../../../../../../../src/read/server/io/threads/sending/hot-admission.ts';
import { FileBytes } from '../../../../../../../src/read/server/io/threads/sending/memory-file.ts';
import { RangeSender } from '../../../../../../../src/read/server/io/threads/sending/range-sender.ts';
import { SendBuffers } from '../../../../../../../src/read/server/io/threads/sending/send-buffers.ts';
import type {
  SendEnd,
  SendOutlet,
} from '../../../../../../../src/read/server/io/threads/sending/sender.ts';
import { IoQueue, queueMemory } from '../../../../../../../src/base/io/io-queue.ts';
import { CopySender } from '../../../../../../../src/read/server/io/threads/peers/copy-sender.ts';
import { fetchPages } from '../../../../../../../src/read/server/io/threads/sending/page-fetch.ts';
import {
  lendSocket,
  sendFile,
} from '../../../../../../../src/read/server/io/threads/sending/socket-files.ts';
import { SourceFiles } from '../../../../../../../src/read/server/io/threads/sending/source-files.ts';
import type { ServedRange } from '../../../../../../../src/read/read-plan.ts';
import { BLOCK } from '../../../../../transfer/io/segment-file.ts';
import { tempFolder } from '../../../../../../support/temp-folder.ts';
import { waitFor } from '../../../../../../support/wait-for.ts';

const test = process.platform === 'linux' ? ava : ava.skip;
/** Beside other tests, their files could take the number of a descriptor. */
const alone = process.platform === 'linux' ? ava.serial : ava.skip;
const MIB = 1024 * 1024;
/** More than the buffers of a connection take. */
const LONG_BYTES = 16 * MIB;

const NOWHERE: SendOutlet = { write: (_bytes, done) => setImmediate(done) };

function outletOf(socket: Socket): SendOutlet {
  return {
    takesFiles: true,
    lend: (write) => lendSocket(socket, write),
    write: (bytes, done) => {
      if (bytes instanceof FileBytes) sendFile(socket, '', bytes, done);
      else socket.write(bytes, done);
    },
  };
}

async function stageOf(t: ExecutionContext, memoryBytes: number, calls = kernel) {
  const folder = await tempFolder('sender');
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const sockets: Socket[] = [];
  t.teardown(async () => {
    for (const socket of sockets) socket.destroy();
    server.close();
    await folder[Symbol.asyncDispose]();
  });
  const memory = hotMemory(memoryBytes);
  const files = new SourceFiles(8, () => performance.now(), calls);
  const hot = new HotBlocks(memory);
  const parts = { files, hot, buffers: new SendBuffers(), room: new ReadBudget() };
  let generation = 0;
  const start = (outlet: SendOutlet, range: ServedRange) => {
    const { promise: ended, resolve: onEnd } = Promise.withResolvers<SendEnd>();
    const sender = new RangeSender(outlet, { range }, parts, (end) => onEnd(end));
    sender.start();
    return { sender, ended };
  };
  /** The region gets new bytes. */
  const fill = async (length: number, name = 'region') => {
    const bytes = randomBytes(length);
    const path = join(folder.path, name);
    await writeFile(path, bytes);
    const blocks = Uint32Array.from({ length: Math.ceil(length / BLOCK) }, (_, block) =>
      crc32c(bytes.subarray(block * BLOCK, (block + 1) * BLOCK)),
    );
    const place = { path, generation: ++generation, offset: 0, segmentBytes: length, crc32c: 0 };
    return { bytes, range: { ...place, from: 0, length, blocks } };
  };
  /** As `fill`, and the memory has the bytes. */
  const fillHot = async (length: number) => {
    const filled = await fill(length);
    for (let at = 0; at < length; at += HOT_CHUNK_BYTES) {
      const chunk = filled.bytes.subarray(at, at + HOT_CHUNK_BYTES);
      for (let count = 0; count <= READS_PER_ADMISSION; count++) hot.offer(filled.range, at, chunk);
    }
    return filled;
  };
  /** A connection whose client takes nothing out of the kernel until `readAll`. */
  const open = async () => {
    const client = connect((server.address() as AddressInfo).port, '127.0.0.1').pause();
    const [socket] = (await once(server, 'connection')) as [Socket];
    for (const each of [client, socket]) sockets.push(each.on('error', () => undefined));
    const readAll = async (): Promise<Buffer> =>
      Buffer.concat((await client.toArray()) as Buffer[]);
    return { socket, outlet: outletOf(socket), readAll };
  };
  return { folder, parts, files, figures: new HotFigures(memory), start, fill, fillHot, open };
}

test('sender: pages that wait in a socket keep their bytes when their slot is used again', async (t) => {
  const { start, fillHot, open, figures } = await stageOf(t, MIB);
  const { bytes, range } = await fillHot(BLOCK / 4);
  const { socket, outlet, readAll } = await open();
  t.like(await start(outlet, range).ended, { kind: 'sent' });
  t.is(figures.lentBytes, bytes.length);
  await fillHot(BLOCK / 4);
  socket.end();
  t.true((await readAll()).equals(bytes));
});

test('sender: a full socket is waited for, and stops no other reader', async (t) => {
  const { start, fillHot, open, figures } = await stageOf(t, 2 * LONG_BYTES);
  const { bytes, range } = await fillHot(LONG_BYTES + 1234);
  const [slow, fast] = [await open(), await open()];
  const waiting = start(slow.outlet, { ...range, from: 7, length: range.length - 7 });
  const reading = fast.readAll();
  await start(fast.outlet, range).ended;
  fast.socket.end();
  t.true((await reading).equals(bytes));
  t.true(waiting.sender.sentBytes < LONG_BYTES);
  void waiting.ended.then(() => slow.socket.end());
  t.true((await slow.readAll()).equals(bytes.subarray(7)));
  t.true(figures.lentBytes > LONG_BYTES);
});

alone('sender: no byte goes to the file that gets the descriptor of a closed socket', async (t) => {
  const { start, fillHot, open, folder } = await stageOf(t, MIB);
  const { range } = await fillHot(BLOCK / 4);
  const { socket, outlet } = await open();
  await start(outlet, range).ended;
  const { fd } = (socket as unknown as { _handle: { fd: number } })._handle;
  socket.destroy();
  // The system gives out the lowest free number.
  const path = join(folder.path, 'other');
  const others: number[] = [];
  while ((others.at(-1) ?? 0) < fd) others.push(openSync(path, 'w'));
  start(outlet, range);
  for (const other of others) closeSync(other);
  t.is(statSync(path).size, 0);
});

test('sender: bytes that leave by sendfile go behind what Node still has, and count as progress', async (t) => {
  const { start, fillHot, open } = await stageOf(t, MIB);
  const { bytes, range } = await fillHot(BLOCK / 4);
  const { socket, outlet, readAll } = await open();
  const progress = new SocketProgress();
  await start(outlet, range).ended;
  t.true(progress.check([socket]));
  socket.cork();
  socket.write('between');
  const { ended } = start(outlet, range);
  socket.uncork();
  void ended.then(() => socket.end());
  t.true((await readAll()).equals(Buffer.concat([bytes, Buffer.from('between'), bytes])));
});

test('sender: a damaged block is never sent, however often it is requested', async (t) => {
  const { start, fill, figures } = await stageOf(t, MIB);
  const { bytes, range } = await fill(2 * BLOCK);
  await writeFile(range.path, bytes.fill(0, BLOCK + 5, BLOCK + 50));
  for (let count = 0; count < 2 * FREQUENT_COUNT; count++) {
    const { sender, ended } = start(NOWHERE, range);
    t.like(await ended, { kind: 'damaged' });
    t.false(sender.hasBegun);
  }
  t.is(figures.usedBytes, 0);
});

test('sender: a file that shrinks or cannot be read ends the response alone', async (t) => {
  const { start, fill, folder } = await stageOf(t, 0);
  const { range } = await fill(2 * BLOCK);
  t.like(await start(NOWHERE, range).ended, { kind: 'sent' });
  await truncate(range.path, BLOCK);
  t.like(await start(NOWHERE, range).ended, { kind: 'damaged' });
  const over = new AbortController();
  const escaped = once(process, 'unhandledRejection', { signal: over.signal }).catch(() => []);
  t.teardown(() => {
    over.abort();
  });
  for (const attempt of ['while it is opened', 'when it is open']) {
    const { ended } = start(NOWHERE, { ...range, path: folder.path });
    t.like(await Promise.race([ended, escaped]), { kind: 'unread', systemCode: 'EISDIR' }, attempt);
  }
});

test('sender: the thread reads nothing itself that has to come from a disk', async (t) => {
  const ahead: number[][] = [];
  /** Of each read, the page cache has the first block. */
  const calls: Kernel = {
    ...(kernel() as Kernel),
    readCached: (_fd, target, position) =>
      position > 0 ? -constants.errno.EAGAIN : bytes.copy(target, 0, 0, BLOCK),
    readAhead: (_fd, position, length) => Promise.resolve(void ahead.push([position, length])),
  };
  const { files, fill } = await stageOf(t, 0, () => calls);
  const { bytes, range } = await fill(8 * BLOCK);
  await files.read(range.path, Buffer.alloc(1), 0);
  t.true(files.read(range.path, Buffer.alloc(BLOCK), 0));
  for (const position of [0, BLOCK]) {
    const target = Buffer.alloc(2 * BLOCK);
    const reading = files.read(range.path, target, position, 3 * BLOCK);
    t.true(reading instanceof Promise);
    t.true(await reading);
    t.true(target.equals(bytes.subarray(position, position + target.length)));
  }
  t.deepEqual(ahead, [
    [2 * BLOCK, 3 * BLOCK],
    [3 * BLOCK, 3 * BLOCK],
  ]);
  t.is(files.readNow(range.path, Buffer.alloc(10), BLOCK), 0);
});

test('sender: a copy leaves by sendfile, and one whose disk hangs holds up nothing', async (t) => {
  const real = kernel() as Kernel;
  let sentBytes = 0;
  let resume: (() => void) | undefined;
  const sendfileLater: Kernel['sendfileLater'] = async (...args) => {
    if (!resume) await new Promise<void>((resolve) => (resume = resolve));
    const count = await real.sendfileLater(...args);
    sentBytes += count;
    return count;
  };
  const { parts, fill, open } = await stageOf(t, 0, () => ({ ...real, sendfileLater }));
  const { bytes, range } = await fill(2 * MIB);
  parts.files.fetch = () => Promise.resolve();
  const [hung, sound] = [await open(), await open()];
  const hanging = new CopySender(hung.outlet, { range }, parts, () => undefined);
  hanging.start();
  await waitFor(() => resume !== undefined, { what: 'the call that hangs' });
  new CopySender(sound.outlet, { range }, parts, () => sound.socket.end()).start();
  t.true((await sound.readAll()).equals(bytes));
  t.true(sentBytes > 0);
  hanging.stop();
  hung.socket.destroy();
  t.true((await hung.readAll()).length < BLOCK, 'the receiver sees the end');
  resume?.();
});

test('sender: a disk that is slow again and again is asked for whole parts', async (t) => {
  for (const [tookMs, wholeCount] of [
    [5, 0],
    [100, 2],
  ] as const) {
    let [nowMs, count] = [0, 0];
    const calls: Kernel = {
      ...(kernel() as Kernel),
      sendfileLater: () => Promise.resolve((nowMs += tookMs)),
      readAhead: () => {
        count++;
        return Promise.resolve();
      },
    };
    const fd = { number: -1, queue: new IoQueue(queueMemory('/disk', 4)) };
    const part = { position: 0, length: MIB, isCopy: true };
    for (let index = 0; index < 6; index++) await fetchPages(calls, fd, part, () => nowMs);
    t.is(count, wholeCount);
  }
});

test('sender: a thread that is ended takes its file in memory with it', async (t) => {
  const moduleOf = (path: string): string =>
    JSON.stringify(
      new URL(`../../../../../../../src/read/server/${path}.js`, import.meta.url).href,
    );
  const worker = new Worker(
    `Promise.all([import(${moduleOf('io/threads/sending/memory-file')}), import(${moduleOf('io/kernel')})])
      .then(([{ MemoryFile }, { kernel }]) => {
        const { fd } = MemoryFile.open(kernel(), {});
        require('node:worker_threads').parentPort.postMessage(require('node:fs').fstatSync(fd).ino);
        const again = () => kernel().readAhead(fd, 0, 1).then(again);
        again();
      });`,
    { eval: true },
  );
  const [inode] = (await once(worker, 'message')) as [number];
  const isOpen = (): boolean =>
    readdirSync('/proc/self/fd').some((fd) => {
      try {
        const path = `/proc/self/fd/${fd}`;
        return readlinkSync(path).startsWith('/memfd:') && statSync(path).ino === inode;
      } catch {
        return false;
      }
    });
  t.true(isOpen());
  await worker.terminate();
  await waitFor(() => !isOpen(), { what: 'the file to be closed' });
});
