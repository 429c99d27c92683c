/**
 * What Node cannot do with a Unix socket on Linux: tell who is at its other end, and pass descriptors.
 * It needs the package `koffi`. No call waits.
 */
import { constants } from 'node:os';
import { loadKoffi, pollReadable, type Koffi, type Polling } from '../../io/koffi.ts';
import { SOCKET_PATH_BYTES, socketPathOf } from '../places.ts';

export interface LocalSockets {
  /** The descriptor of a new connection; undefined: nobody accepts it. */
  connect(socket: string): number | undefined;
  /** The user who made the other end. */
  userAt(fd: number): number | undefined;
  /** False: not all of it was sent. */
  send(fd: number, bytes: Buffer, fds?: readonly number[]): boolean;
  /** Adds the descriptors to `fds`. @returns the number of bytes; undefined: the connection has ended */
  receive(fd: number, target: Buffer, fds: number[]): number | undefined;
  /** Whether the other end is still there, also if bytes of it are unread. */
  isOpen(fd: number): boolean;
  onReadable(fd: number, listener: () => void): Polling;
  /** For the descriptors of these calls. In a thread, Node warns of closing one that it has not opened. */
  close(fd: number): void;
}

const [AF_UNIX, SOCK_STREAM, SOCK_NONBLOCK, SOCK_CLOEXEC] = [1, 1, 0x800, 0x80000];
const [SOL_SOCKET, SCM_RIGHTS, SO_PEERCRED] = [1, 1, 17];
const [MSG_DONTWAIT, MSG_NOSIGNAL, MSG_CMSG_CLOEXEC] = [0x40, 0x4000, 0x40000000];
const POLLRDHUP = 0x2000;
/** A `msghdr`, its `iovec`, and its `cmsghdr`, which the descriptors follow. */
const AT = { controlLength: 40, vector: 56, control: 72, fds: 88 } as const;
const FD_MAX_COUNT = 252;

let loaded: LocalSockets | false | undefined;

/** Undefined: this host or this installation cannot. */
export function localSockets(): LocalSockets | undefined {
  try {
    loaded ??=
      process.platform === 'linux' &&
      ['x64', 'arm64'].includes(process.arch) &&
      declare(loadKoffi());
  } catch {
    loaded = false;
  }
  return loaded === false ? undefined : loaded;
}

function declare(koffi: Koffi): LocalSockets {
  const libc = koffi.load(null);
  const socket = libc.func('int socket(int, int, int)');
  const connect = libc.func('int connect(int, const void *, unsigned int)');
  const getsockopt = libc.func('int getsockopt(int, int, int, void *, void *)');
  const sendmsg = libc.func('long sendmsg(int, const void *, int)');
  const recvmsg = libc.func('long recvmsg(int, void *, int)');
  const poll = libc.func('int poll(void *, unsigned long, int)');
  const close = libc.func('int close(int)');
  const polled = new Int32Array(new ArrayBuffer(8));
  const message = Buffer.allocUnsafeSlow(AT.fds + 4 * FD_MAX_COUNT).fill(0);
  const words = new BigUint64Array(message.buffer, 0, AT.fds / 8);
  const base = koffi.address(message);
  const prepare = (bytes: Buffer, fdCount: number): void => {
    const controlBytes = BigInt(fdCount === 0 ? 0 : AT.fds - AT.control + 4 * fdCount);
    const [vector, control] = [base + BigInt(AT.vector), base + BigInt(AT.control)];
    words.set([0n, 0n, vector, 1n, control, controlBytes, 0n]);
    words.set([koffi.address(bytes), BigInt(bytes.length), controlBytes], AT.vector / 8);
  };
  const wouldWait = (): boolean => koffi.errno() === constants.errno.EAGAIN;
  return {
    connect: (name) => {
      const address = Buffer.alloc(2 + SOCKET_PATH_BYTES);
      address.write(socketPathOf(name), address.writeUInt16LE(AF_UNIX));
      const fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
      if (fd < 0) return undefined;
      if (connect(fd, address, address.length) === 0) return fd;
      close(fd);
      return undefined;
    },
    userAt: (fd) => {
      const [credentials, length] = [new Uint32Array(3), Uint32Array.of(12)];
      const result = getsockopt(fd, SOL_SOCKET, SO_PEERCRED, credentials, length);
      return result === 0 ? credentials[1] : undefined;
    },
    send: (fd, bytes, fds = []) => {
      prepare(bytes, fds.length);
      message.writeInt32LE(SCM_RIGHTS, message.writeInt32LE(SOL_SOCKET, AT.control + 8));
      fds.forEach((each, index) => message.writeInt32LE(each, AT.fds + 4 * index));
      return sendmsg(fd, message, MSG_DONTWAIT | MSG_NOSIGNAL) === bytes.length;
    },
    receive: (fd, target, fds) => {
      prepare(target, FD_MAX_COUNT);
      const count = recvmsg(fd, message, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
      if (count <= 0) return count < 0 && wouldWait() ? 0 : undefined;
      if (message.readUInt32LE(AT.controlLength) === 0) return count;
      const end = AT.control + message.readUInt32LE(AT.control);
      for (let at = AT.fds; at < end; at += 4) fds.push(message.readInt32LE(at));
      return count;
    },
    isOpen: (fd) => {
      polled[0] = fd;
      polled[1] = POLLRDHUP;
      return poll(polled, 1, 0) === 0;
    },
    onReadable: pollReadable,
    close: (fd) => void close(fd),
  };
}
