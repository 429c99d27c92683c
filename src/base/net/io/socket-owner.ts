/**
 * Asks Linux which user has the other end of a TCP connection within this host: by `sock_diag(7)`, or else
 * in `/proc/net/tcp`, which is much slower. No call waits.
 *
 * Only a socket that a process has open counts. The kernel reports the user 0 for one that was closed.
 */
import { existsSync, readFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { endianness, networkInterfaces } from 'node:os';
import { type Koffi, loadKoffi } from '../../io/koffi.ts';
import { isWithinHost } from '../../connection-ends.ts';

export interface End {
  /** 4 or 16 bytes. */
  readonly address: Buffer;
  readonly port: number;
}

/** The user of the socket at `far` that is connected to `near`. Undefined: no process has such a socket. */
export type OwnerLookup = (far: End, near: End) => number | undefined;

let lookup: OwnerLookup | false | undefined;

function ownerLookup(): OwnerLookup | undefined {
  lookup ??= process.platform === 'linux' && (bySockDiag() ?? byProcFiles() ?? false);
  return lookup === false ? undefined : lookup;
}

/** Also opens what {@link markOwnUser} needs in this thread. */
export function kernelNamesCallers(): boolean {
  return ownerLookup() !== undefined;
}

/** Sets what `isOfOwnUser` reads. To be called once, while the connection is new. */
export function markOwnUser(socket: Socket): void {
  const user = isWithinHost(socket) ? ownerOfFarEnd(socket) : undefined;
  const isOwnUser = user === undefined ? undefined : user === 0 || user === ownUser();
  Object.assign(socket, { isOwnUser });
}

function ownerOfFarEnd(socket: Socket): number | undefined {
  const { remoteAddress = '', remotePort = 0, localAddress = '', localPort = 0 } = socket;
  const user = ownerLookup()?.(endOf(remoteAddress, remotePort), endOf(localAddress, localPort));
  // After a reset, the same addresses and ports may belong to a connection of somebody else.
  const { _handle } = socket as unknown as { _handle?: { getpeername(out: object): number } };
  return _handle?.getpeername({}) === 0 ? user : undefined;
}

let own: number | undefined;

/** -1 if all users that this user namespace does not map have the same number as this one. */
function ownUser(): number {
  if (own !== undefined) return own;
  const user = process.geteuid?.() ?? -1;
  const unmapped = Number(textOf('/proc/sys/kernel/overflowuid') ?? 65_534);
  const mapsAll = / 4294967295$/m.test(textOf('/proc/self/uid_map') ?? '');
  return (own = user === unmapped && !mapsAll ? -1 : user);
}

function textOf(path: string): string | undefined {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    return undefined;
  }
}

export function endOf(host: string, port: number): End {
  if (host.includes('.')) {
    const numbers = host.slice(host.lastIndexOf(':') + 1).split('.');
    return { address: Buffer.from(numbers.map(Number)), port };
  }
  const [head = [], tail = []] = host.split('::').map((part) => part.split(':').filter(Boolean));
  const address = Buffer.alloc(16);
  head.forEach((group, at) => address.writeUInt16BE(parseInt(group, 16), 2 * at));
  tail.forEach((group, at) =>
    address.writeUInt16BE(parseInt(group, 16), 16 - 2 * (tail.length - at)),
  );
  return { address, port };
}

const [AF_INET, AF_INET6, AF_NETLINK, IPPROTO_TCP] = [2, 10, 16, 6];
const [SOCK_DGRAM, SOCK_CLOEXEC, MSG_DONTWAIT, NETLINK_SOCK_DIAG] = [2, 0x80000, 0x40, 4];
const [NLMSG_DONE, SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST, NLM_F_DUMP] = [3, 20, 1, 0x300];
const TCP_LISTEN = 10;
/** A `nlmsghdr`, and an `inet_diag_req_v2`. */
const ASKED = {
  type: 4,
  flags: 6,
  family: 16,
  protocol: 17,
  farPort: 24,
  nearPort: 26,
  far: 28,
  near: 44,
  device: 60,
  cookie: 64,
  end: 72,
} as const;
/** A `nlmsghdr`, and an `inet_diag_msg` or the number of an error. */
const TOLD = { type: 4, error: 16, state: 17, user: 80, inode: 84, end: 88 } as const;

/** Undefined: `koffi` does not load, or the kernel lacks or forbids the call. */
export function bySockDiag(): OwnerLookup | undefined {
  if (!['x64', 'arm64'].includes(process.arch)) return undefined;
  let libc: ReturnType<Koffi['load']>;
  try {
    libc = loadKoffi().load(null);
  } catch {
    return undefined;
  }
  const send = libc.func('long send(int, const void *, size_t, int)');
  const recv = libc.func('long recv(int, void *, size_t, int)');
  const close = libc.func('int close(int)');
  const indexOfDevice = libc.func('unsigned int if_nametoindex(const char *)');
  const socket = libc.func('int socket(int, int, int)');
  const fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
  if (fd < 0) return undefined;
  const [asked, told] = [Buffer.alloc(ASKED.end), Buffer.alloc(1024)];
  asked.writeUInt32LE(ASKED.end);
  asked.writeUInt16LE(SOCK_DIAG_BY_FAMILY, ASKED.type);
  asked.fill(0xff, ASKED.cookie);
  asked[ASKED.protocol] = IPPROTO_TCP;
  /** The kernel has responded when `send` returns. @returns the type of the response */
  const ask = (family: number, flags: number): number | undefined => {
    asked[ASKED.family] = family;
    asked.writeUInt16LE(flags, ASKED.flags);
    if (send(fd, asked, asked.length, 0) < 0) return undefined;
    return recv(fd, told, told.length, MSG_DONTWAIT) > 0 ? told.readUInt16LE(TOLD.type) : undefined;
  };
  // The list of the sockets in no state is empty. A kernel without `tcp_diag` ends it with an error.
  const listed = ask(AF_INET, NLM_F_REQUEST | NLM_F_DUMP);
  if (listed !== NLMSG_DONE || told.readInt32LE(TOLD.error) !== 0) {
    close(fd);
    return undefined;
  }
  // For a thread. Node closes only the descriptors that it has opened.
  process.once('exit', () => close(fd));
  return (far, near) => {
    asked.writeUInt16BE(far.port, ASKED.farPort);
    asked.writeUInt16BE(near.port, ASKED.nearPort);
    asked.set(far.address, ASKED.far);
    asked.set(near.address, ASKED.near);
    const isFoundAt = (device: number): boolean => {
      asked.writeUInt32LE(device, ASKED.device);
      const type = ask(far.address.length === 4 ? AF_INET : AF_INET6, NLM_F_REQUEST);
      // Without such a connection, the kernel describes a socket that listens at `far`.
      return type === SOCK_DIAG_BY_FAMILY && told[TOLD.state] !== TCP_LISTEN;
    };
    // A socket that is bound to a device is found only by a question that names this device.
    const isConnected =
      isFoundAt(0) || devicesFor(near).some((name) => isFoundAt(indexOfDevice(name)));
    return isConnected && told.readUInt32LE(TOLD.inode) !== 0
      ? told.readUInt32LE(TOLD.user)
      : undefined;
  };
}

/** The devices through which a connection within this host can reach that end. */
function devicesFor(end: End): string[] {
  try {
    return Object.entries(networkInterfaces())
      .filter(([, addresses = []]) =>
        addresses.some((own) => own.internal || endOf(own.address, 0).address.equals(end.address)),
      )
      .map(([name]) => name);
  } catch {
    // A sandbox may forbid the list.
    return [];
  }
}

const MAPPED_PREFIX = Buffer.from('00000000000000000000ffff', 'hex');
/** A table can skip a row while other sockets close. */
const TABLES = ['tcp', 'tcp6', 'tcp', 'tcp6'] as const;

/** Undefined: there are no such files. */
export function byProcFiles(): OwnerLookup | undefined {
  if (!existsSync('/proc/net/tcp')) return undefined;
  return (far, near) => {
    for (const table of TABLES) {
      const ends = [far, near].map((end) => columnOf(end, table === 'tcp6')).join(' ');
      const row = new RegExp(String.raw`: ${ends}(?: +\S+){4} +(\d+) +\S+ +(\d+)`);
      const [, user, inode] = row.exec(textOf(`/proc/net/${table}`) ?? '') ?? [];
      if (user !== undefined) return inode === '0' ? undefined : Number(user);
    }
    return undefined;
  };
}

function columnOf({ address, port }: End, isIpv6: boolean): string {
  const bytes = Buffer.concat(
    isIpv6 && address.length === 4 ? [MAPPED_PREFIX, address] : [address],
  );
  if (endianness() === 'LE') bytes.swap32();
  return `${bytes.toString('hex')}:${port.toString(16).padStart(4, '0')}`.toUpperCase();
}
