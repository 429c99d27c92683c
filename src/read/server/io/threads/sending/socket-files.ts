/**
 * Sends bytes by the kernel's calls over a socket that Node owns.
 *
 * - Node may close the descriptor at any turn of the event loop, and the system then gives its number to
 *   another socket or file. So it is read from the socket right before each call, and never kept.
 * - Only Node can wait for a full socket. It gets a copy of the next few bytes, and its callback says
 *   that the socket takes bytes again. Errors are found and reported by that write, too.
 */
import type { Socket } from 'node:net';
import { descriptorOf } from '../../../../../base/limits/descriptors.ts';
import { descriptorCopier, kernel } from '../../kernel.ts';
import type { FileBytes } from './memory-file.ts';

interface Internals {
  readonly encrypted?: boolean;
  /** Node does not count these bytes; `SocketProgress` adds them. */
  lentBytes?: number;
}

type Done = (error?: Error | null) => void;

/** Writes to a socket without waiting for it. Resolves with the number of bytes, and never rejects. */
export type SocketWrite = (socketFd: number) => Promise<number>;

/** False with TLS, whose descriptor is below the encryption, and for a socket without a descriptor. */
export function takesFiles(socket: Socket): boolean {
  return (socket as Internals).encrypted !== true && descriptorOf(socket) >= 0;
}

/**
 * Nothing else may be written to the socket until `done` is called.
 * @param head is sent in front of the bytes, in one packet with them
 */
export function sendFile(socket: Socket, head: string, bytes: FileBytes, done: Done): void {
  const fd = head === '' ? undefined : idleDescriptor(socket);
  const sentCount = fd === undefined ? 0 : Math.max(0, bytes.kernel.sendMore(fd, head));
  if (sentCount < head.length) socket.write(head.slice(sentCount), 'latin1');
  sendFrom(socket, bytes, 0, done);
}

/** As `socket.write`, but Node gets only what the socket does not take at once. Not for TLS. */
export function sendBytes(socket: Socket, bytes: Uint8Array, done: Done): void {
  const fd = idleDescriptor(socket);
  const count = fd === undefined ? 0 : Math.max(0, kernel()?.send(fd, bytes) ?? 0);
  if (count > 0) countProgress(socket, count);
  if (count === bytes.length) process.nextTick(done);
  else socket.write(bytes.subarray(count), done);
}

/** Lets another thread write to the socket, through a descriptor of its own that Node cannot close. */
export async function lendSocket(socket: Socket, write: SocketWrite): Promise<number> {
  const [own, calls] = [idleDescriptor(socket), kernel()];
  const fd = own !== undefined && calls ? descriptorCopier()(own) : -1;
  if (!calls || fd < 0) return 0;
  // A write that hangs on a disk would keep the connection open.
  const cut = (): void => calls.shutdown(fd);
  socket.once('close', cut);
  const count = await write(fd);
  socket.off('close', cut);
  calls.close(fd);
  if (count > 0) countProgress(socket, count);
  return count;
}

function sendFrom(socket: Socket, bytes: FileBytes, from: number, done: Done): void {
  const fd = idleDescriptor(socket);
  const count = fd === undefined ? 0 : bytes.sendTo(fd, from);
  if (count > 0) countProgress(socket, count);
  const position = from + count;
  if (position === bytes.length) {
    process.nextTick(done);
    return;
  }
  const end = Math.min(bytes.length, position + bytes.copiedBytes);
  try {
    socket.write(bytes.copy(position, Buffer.allocUnsafe(end - position)), (error) => {
      if (error || end === bytes.length) done(error);
      else if (bytes.isAbandoned) socket.destroy();
      else sendFrom(socket, bytes, end, done);
    });
  } catch {
    socket.destroy();
  }
}

/** Undefined: the socket is closed, or Node still has bytes that go first. */
function idleDescriptor(socket: Socket): number | undefined {
  if (!socket.writable || socket.writableLength > 0) return undefined;
  const fd = descriptorOf(socket);
  return fd < 0 ? undefined : fd;
}

function countProgress(socket: Socket & Internals, count: number): void {
  socket.lentBytes = (socket.lentBytes ?? 0) + count;
  if (socket.timeout) socket.setTimeout(socket.timeout);
}
