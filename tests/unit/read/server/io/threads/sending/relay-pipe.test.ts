/** Bodies of other peers that go from socket to socket. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { statSync } from 'node:fs';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import type { ExecutionContext } from 'ava';
import { ReadBudget } from '../../../../../../../src/cache/read-budget.ts';
import { PeerConnections } from '../../../../../../../src/transfer/io/peer-connections.ts';
import { kernel } from '../../../../../../../src/read/server/io/kernel.ts';
import { FileBytes } from '../../../../../../../src/read/server/io/threads/sending/memory-file.ts';
import { RelayPipe } from '../../../../../../../src/read/server/io/threads/sending/relay-pipe.ts';
import { SendBuffers } from '../../../../../../../src/read/server/io/threads/sending/send-buffers.ts';
import type { SendOutlet } from '../../../../../../../src/read/server/io/threads/sending/sender.ts';
import { sendFile } from '../../../../../../../src/read/server/io/threads/sending/socket-files.ts';
import { keyOf } from '../../../../../transfer/support.ts';
import { requires } from '../../../../../../support/requires.ts';
import { waitFor } from '../../../../../../support/wait-for.ts';

const test = requires(process.platform === 'linux' ? undefined : 'Linux');
/** More than the buffers of a connection take. */
const BYTES = randomBytes(12 * 1024 * 1024 + 5);

const portOf = (server: Server): number => (server.address() as AddressInfo).port;

/** @param sentBytes the peer ends its connection after so many bytes of a body */
async function stageOf(t: ExecutionContext, sentBytes = Infinity) {
  const sockets: Socket[] = [];
  const keep = (socket: Socket): void => void sockets.push(socket.on('error', () => undefined));
  const counts = { connections: 0, splicedBytes: 0 };
  const peer = createServer((socket) => {
    keep(socket);
    counts.connections++;
    socket.on('data', (request: Buffer) => {
      const body = BYTES.subarray(Number(/&o=(\d+)/.exec(String(request))?.[1]));
      socket.write(
        `HTTP/1.1 200 OK\r\ncontent-length: ${body.length}\r\nx-ringload-crc32c: 1\r\n\r\n`,
      );
      if (sentBytes < body.length) socket.end(body.subarray(0, sentBytes));
      else socket.write(body);
    });
  }).listen(0, '127.0.0.1');
  const door = createServer(keep).listen(0, '127.0.0.1');
  await Promise.all([peer, door].map((server) => once(server, 'listening')));
  const peers = new PeerConnections(
    { socketMaxCount: 8, headTimeoutMs: 60_000, stallTimeoutMs: 60_000 },
    {
      buffers: new SendBuffers(),
      room: new ReadBudget(),
      nowMs: () => performance.now(),
      splicer: new RelayPipe(),
    },
  );
  t.teardown(() => {
    peers.close();
    for (const socket of sockets) socket.destroy();
    for (const server of [peer, door]) server.close();
  });
  const open = () =>
    peers.open(
      { endpoint: `http://127.0.0.1:${portOf(peer)}`, request: { key: keyOf(), offset: 0 } },
      new AbortController().signal,
    );
  /** Its client takes nothing until `readAll`. */
  const relay = async () => {
    const client = connect(portOf(door), '127.0.0.1').pause();
    keep(client);
    const [socket] = (await once(door, 'connection')) as [Socket];
    const outlet: SendOutlet = {
      takesFiles: true,
      write: (bytes, done) => {
        if (bytes instanceof FileBytes) {
          counts.splicedBytes += bytes.length;
          sendFile(socket, '', bytes, done);
        } else socket.write(bytes, done);
      },
    };
    let failure: string | undefined;
    const read = await open();
    read.sendTo(outlet, (error) => {
      failure = error?.code;
      socket.end();
    });
    const readAll = async () => {
      const body = Buffer.concat((await client.toArray()) as Buffer[]);
      return { body, failure, sentBytes: read.sentBytes };
    };
    return { socket, readAll };
  };
  return { open, relay, counts };
}

test('relay: a slow and a fast client get their bytes, and the connection serves again', async (t) => {
  const { relay, counts } = await stageOf(t);
  const slow = await relay();
  await waitFor(() => slow.socket.writableLength > 0, { what: 'the socket to be full' });
  for (const { readAll } of [await relay(), slow]) t.true((await readAll()).body.equals(BYTES));
  t.true((await (await relay()).readAll()).body.equals(BYTES));
  t.is(counts.connections, 2);
  t.true(counts.splicedBytes > 0);
});

test('relay: an idle pipe is closed, and the next body gets another', async (t) => {
  const { relay } = await stageOf(t);
  const calls = kernel()!;
  const openPipe = calls.openPipe.bind(calls);
  const checks: (() => boolean)[] = [];
  t.teardown(() => void (calls.openPipe = openPipe));
  calls.openPipe = () => {
    const fd = openPipe();
    const inodeOf = () => statSync(`/proc/self/fd/${fd}`, { throwIfNoEntry: false })?.ino;
    const inode = inodeOf();
    checks.push(() => inodeOf() !== inode);
    return fd;
  };
  await (await relay()).readAll();
  await waitFor(() => checks.every((isClosed) => isClosed()), { what: 'the pipe to be closed' });
  t.true((await (await relay()).readAll()).body.equals(BYTES));
  t.true(checks.length > 1);
});

test('relay: bytes that a response did not take reach no other client', async (t) => {
  const { open, relay } = await stageOf(t);
  const read = await open();
  await new Promise<void>((resolve) => {
    const outlet: SendOutlet = {
      takesFiles: true,
      write: (bytes, done) => (bytes instanceof FileBytes ? resolve() : setImmediate(done)),
    };
    read.sendTo(outlet, () => undefined);
  });
  read.drop();
  t.true((await (await relay()).readAll()).body.equals(BYTES));
});

test('relay: a peer that breaks off is a failure at the byte that was reached', async (t) => {
  const { relay } = await stageOf(t, BYTES.length >> 1);
  const { body, failure, sentBytes } = await (await relay()).readAll();
  t.is(failure, 'peer_unreachable');
  t.true(body.equals(BYTES.subarray(0, sentBytes)));
});
