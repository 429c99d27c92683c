/** Mounting and unmounting, and the system calls for `/dev/fuse` that Node lacks (through `koffi`). */
import { spawnSync } from 'node:child_process';
import { closeSync, existsSync, openSync, writeFileSync, writevSync } from 'node:fs';
import { constants } from 'node:os';
import { getSystemErrorName } from 'node:util';
import { RingloadError } from '../../base/errors.ts';
import { loadKoffi, pollReadable, type Koffi } from '../../base/io/koffi.ts';
import { listMounts } from '../../base/io/mount-table.ts';
import {
  modeOf,
  REQUEST_MAX_BYTES,
  responseHead,
  TRANSFER_MAX_BYTES,
  WITHOUT_RESPONSE,
} from './protocol.ts';
import type { FuseSettings } from '../settings.ts';

const TYPE = 'fuse.ringload';
const DEVICE = '/dev/fuse';
const HELPER = 'fusermount3';
/** Ubuntu has it from 25.04 on. */
const HELPER_PROFILE = `/etc/apparmor.d/${HELPER}`;
const CONFINED = `AppArmor lets ${HELPER} mount only below your home, /mnt, /media, /tmp and /run/user: mount there, or have root allow the directory in /etc/apparmor.d/local/${HELPER}`;
const ON_OTHER_TYPE =
  'only root may mount on this kind of file system: choose a directory on a local disk, such as one below /tmp';
const IN_CONTAINER = `a container needs --device ${DEVICE} --cap-add SYS_ADMIN, and under AppArmor --security-opt apparmor=unconfined`;
const [MS_RDONLY, MS_NOSUID, MS_NODEV, MS_NOEXEC, MS_NOATIME] = [1, 2, 4, 8, 1024];
const [MNT_FORCE, MNT_DETACH, UMOUNT_NOFOLLOW] = [1, 2, 8];
const MFD_CLOEXEC = 1;
const O_PATH = 0x200000;
const [AF_UNIX, SOCK_STREAM, O_NONBLOCK, O_CLOEXEC, F_SETFL] = [1, 1, 0x800, 0x80000, 4];
const [MSG_DONTWAIT, MSG_CMSG_CLOEXEC] = [0x40, 0x40000000];
const F_SETPIPE_SZ = 1031;
const FUSE_DEV_IOC_CLONE = 0x8004e500;
const { EPERM, EBUSY, ENODEV } = constants.errno;

let loaded: ReturnType<typeof declare> | undefined;

/** A failed call returns the negative `errno`. @throws config_invalid with what this host lacks */
export function system(): ReturnType<typeof declare> {
  if (loaded) return loaded;
  if (process.platform !== 'linux' || !['x64', 'arm64'].includes(process.arch)) {
    throw unfit(
      `a mount needs Linux on x64 or arm64, not ${process.platform} on ${process.arch}: use a Linux container or virtual machine, or the S3 port`,
    );
  }
  try {
    return (loaded = declare(loadKoffi()));
  } catch (thrown) {
    const reason = (thrown as Error).message.split('\n')[0] ?? '';
    throw unfit(`a mount needs the package koffi: install without --omit=optional (${reason})`);
  }
}

function declare(koffi: Koffi) {
  const libc = koffi.load(null);
  const call = (prototype: string) => {
    const run = libc.func(prototype);
    return (...args: unknown[]): number => {
      const result = run(...args);
      return result < 0 ? -koffi.errno() : result;
    };
  };
  /** An older C library may lack it. */
  const optional = (prototype: string): ReturnType<typeof call> => {
    try {
      return call(prototype);
    } catch {
      return () => -constants.errno.EOPNOTSUPP;
    }
  };
  return {
    read: call('long read(int, void *, size_t)'),
    splice: call('long splice(int, uintptr_t, int, uintptr_t, size_t, unsigned int)'),
    write: call('long write(int, const void *, size_t)'),
    writeParts: call('long writev(int, const void *, int)'),
    eventFile: call('int eventfd(unsigned int, int)'),
    epollFile: call('int epoll_create1(int)'),
    epollChange: call('int epoll_ctl(int, int, int, void *)'),
    epollWait: call('int epoll_wait(int, void *, int, int)'),
    readAt: call('long pread(int, uintptr_t, size_t, long)'),
    readWith: optional('long preadv2(int, const void *, int, long, int)'),
    advise: call('int posix_fadvise(int, long, long, int)'),
    copy: libc.func('void memcpy(uintptr_t, uintptr_t, size_t)'),
    madvise: call('int madvise(void *, size_t, int)'),
    fcntl: call('int fcntl(int, int, long)'),
    ioctl: call('int ioctl(int, unsigned long, void *)'),
    mount: call('int mount(const char *, const char *, const char *, unsigned long, const char *)'),
    umount: call('int umount2(const char *, int)'),
    socketpair: call('int socketpair(int, int, int, void *)'),
    pipe: call('int pipe2(void *, int)'),
    memoryFile: optional('int memfd_create(const char *, unsigned int)'),
    recvmsg: call('long recvmsg(int, void *, int)'),
    address: (bytes: Buffer) => koffi.address(bytes),
    poll: pollReadable,
  };
}

/**
 * Mounts by the system call where that is allowed, else through `fusermount3`.
 * @returns the descriptor of the connection. Reads of it block until {@link stopBlocking}.
 */
export function mountDevice(settings: FuseSettings): number {
  const { path, mountpoint, allowOther, isNoExec, write } = settings;
  const { mount } = system();
  const options = [
    // INIT bounds a read in pages, which have up to 64 KiB.
    `max_read=${TRANSFER_MAX_BYTES}`,
    ...(write?.isForAll ? [] : ['default_permissions']),
    ...(allowOther ? ['allow_other'] : []),
  ];
  const fd = openDevice();
  const owner = `user_id=${process.getuid?.() ?? 0},group_id=${process.getgid?.() ?? 0}`;
  const flags =
    (write ? 0 : MS_RDONLY) | (isNoExec ? MS_NOEXEC : 0) | MS_NOSUID | MS_NODEV | MS_NOATIME;
  // The root keeps this mode if a notification overtakes the response to its first GETATTR.
  const data = [`fd=${fd},rootmode=${modeOf(true, settings).toString(8)}`, owner, ...options].join(
    ',',
  );
  const result = mount(path, mountpoint, TYPE, flags, data);
  if (result === 0) return fd;
  closeSync(fd);
  if (result !== -EPERM) {
    const hint = result === -constants.errno.EACCES ? `; ${IN_CONTAINER}` : '';
    throw unfit(`mount at ${mountpoint}: ${getSystemErrorName(result)}${hint}`);
  }
  const name = `fsname=${path.replace(/[\\,]/g, '\\$&')}`;
  return mountByHelper(mountpoint, [
    write ? 'rw' : 'ro',
    ...(isNoExec ? ['noexec'] : []),
    'noatime',
    'subtype=ringload',
    name,
    ...options,
  ]);
}

function openDevice(): number {
  try {
    return openSync(DEVICE, 'r+');
  } catch (thrown) {
    const { code } = thrown as NodeJS.ErrnoException;
    throw unfit(
      code === 'EACCES' || code === 'EPERM'
        ? `${DEVICE} may not be opened: grant this user access (chmod 666 ${DEVICE}); ${IN_CONTAINER}`
        : `${DEVICE} is missing (${code ?? ''}): run modprobe fuse; ${IN_CONTAINER}`,
    );
  }
}

/** The helper sends the descriptor over a socket. Node cannot receive one of this kind. */
function mountByHelper(mountpoint: string, options: readonly string[]): number {
  const { recvmsg, address } = system();
  const [own, other] = openPair('socket');
  try {
    runHelper(['-o', options.join(','), '--', mountpoint], other);
    // A `msghdr`, its `iovec` at 56, its `cmsghdr` with one descriptor at 72, one byte of data at 96.
    const message = Buffer.allocUnsafeSlow(104).fill(0);
    const base = address(message);
    const words = [0n, 0n, base + 56n, 1n, base + 72n, 24n, 0n, base + 96n, 1n];
    words.forEach((word, index) => message.writeBigUInt64LE(word, 8 * index));
    const received = recvmsg(own, message, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
    if (received < 1 || message.readUInt32LE(40) === 0) throw unfit(`${HELPER} sent no descriptor`);
    return message.readInt32LE(88);
  } finally {
    closeSync(own);
    closeSync(other);
  }
}

/** Two connected descriptors. A pipe is read at the first one. */
export function openPair(kind: 'socket' | 'pipe'): [number, number] {
  const { socketpair, pipe } = system();
  const ends = new Int32Array(2);
  const made =
    kind === 'pipe' ? pipe(ends, O_CLOEXEC) : socketpair(AF_UNIX, SOCK_STREAM | O_CLOEXEC, 0, ends);
  if (made < 0) throw unfit(`open a ${kind}: ${getSystemErrorName(made)}`);
  const [first = -1, second = -1] = ends;
  return [first, second];
}

/** A pipe that never waits, and has room for any request with its head. Undefined: the system refuses it. */
export function openRequestPipe(writeMaxBytes: number): [number, number] | undefined {
  const { pipe, fcntl } = system();
  const ends = new Int32Array(2);
  if (pipe(ends, O_CLOEXEC | O_NONBLOCK) < 0) return undefined;
  const [first = -1, second = -1] = ends;
  if (fcntl(first, F_SETPIPE_SZ, 2 * writeMaxBytes) > 0) return [first, second];
  for (const fd of ends) closeSync(fd);
  return undefined;
}

/** The longest WRITE that fits into a pipe. Only root gets a pipe of more than 1 MiB. */
export function pipedWriteMaxBytes(): number {
  const ends = openRequestPipe(TRANSFER_MAX_BYTES);
  for (const fd of ends ?? []) closeSync(fd);
  return ends ? TRANSFER_MAX_BYTES : TRANSFER_MAX_BYTES / 2;
}

/** A file without a name, in memory. Undefined: the system refuses it. */
export function openInMemory(): number | undefined {
  const fd = system().memoryFile('ringload-fuse', MFD_CLOEXEC);
  return fd < 0 ? undefined : fd;
}

function runHelper(args: readonly string[], socketFd?: number): void {
  const { error, status, stderr } = spawnSync(HELPER, args, {
    stdio: ['ignore', 'ignore', 'pipe', socketFd ?? 'ignore'],
    env: { ...process.env, _FUSE_COMMFD: '3', LC_ALL: 'C' },
    encoding: 'utf8',
  });
  if (error) {
    throw unfit(
      `${HELPER} does not start (${error.message}): install the package fuse3, or run as root with CAP_SYS_ADMIN (in a container: --user 0)`,
    );
  }
  if (status === 0) return;
  if (stderr.includes('busy')) throw busy(args.at(-1) ?? '');
  throw unfit(helperFailure(stderr, existsSync(HELPER_PROFILE)));
}

/** What `fusermount3` has said, and the way out. @param isConfined AppArmor has a profile for it */
export function helperFailure(stderr: string, isConfined: boolean): string {
  const said = stderr.trim().replaceAll('\n', '; ');
  if (stderr.includes('mounting over filesystem type')) return `${said}: ${ON_OTHER_TYPE}`;
  const isDenied = stderr.includes('mount failed: Permission denied');
  if (isDenied && isConfined) return `${said}: ${CONFINED}`;
  return isDenied || stderr.includes('not permitted') ? `${said}: ${IN_CONTAINER}` : said;
}

/** @param isLazy detach it although it is in use. @throws conflict if it is in use */
export function unmountDevice(mountpoint: string, isLazy: boolean): void {
  const result = system().umount(mountpoint, UMOUNT_NOFOLLOW | (isLazy ? MNT_DETACH : 0));
  if (result === -EPERM) runHelper([isLazy ? '-uz' : '-u', '--', mountpoint]);
  else if (result === -EBUSY) throw busy(mountpoint);
  else if (result < 0) throw unfit(`unmount ${mountpoint}: ${getSystemErrorName(result)}`);
}

/** Unmounts it lazily, unless it has gone or is covered. */
export function detachOwn(mountpoint: string, device: string | undefined): void {
  const isThere = (): boolean => device !== undefined && deviceAt(mountpoint) === device;
  try {
    if (isThere()) unmountDevice(mountpoint, true);
  } catch (thrown) {
    // Another process may have been faster.
    if (isThere()) throw thrown;
  }
}

/** Cuts a mount off from its processes: all its requests fail, also those that wait. It stays mounted. */
export function abortDevice(mountpoint: string): void {
  try {
    // The descriptor keeps the mount busy, so only the first half of a forced unmount happens.
    const fd = openSync(mountpoint, O_PATH);
    const result = system().umount(mountpoint, MNT_FORCE | UMOUNT_NOFOLLOW);
    closeSync(fd);
    if (result === -EBUSY || result === 0) return;
    const minor = deviceAt(mountpoint)?.split(':')[1] ?? '';
    writeFileSync(`/sys/fs/fuse/connections/${minor}/abort`, '1');
  } catch (thrown) {
    throw unfit(
      `end the requests of ${mountpoint}: ${(thrown as Error).message}; without root that needs fusectl at /sys/fs/fuse/connections: try it as root, or without --force`,
    );
  }
}

/** Fails the requests that wait at a descriptor. @returns their number; `ended`: it is unmounted */
export function failRequests(fd: number, errno: number): number | 'ended' {
  const request = Buffer.allocUnsafe(REQUEST_MAX_BYTES);
  for (let count = 0; ;) {
    const length = system().read(fd, request, request.length);
    if (length <= 0) return length === -ENODEV ? 'ended' : count;
    if (WITHOUT_RESPONSE.has(request.readUInt32LE(4))) continue;
    writeToKernel(fd, responseHead(request.readBigUInt64LE(8), errno, 0));
    count++;
  }
}

export function writeToKernel(fd: number, message: Buffer): void {
  try {
    writevSync(fd, [message]);
  } catch {
    // The request was aborted, or the mount has ended.
  }
}

export function stopBlocking(fd: number): void {
  system().fcntl(fd, F_SETFL, O_NONBLOCK);
}

/**
 * Another descriptor of the same connection. When it is closed, the kernel fails the requests that were
 * taken through it and have no response. Undefined: the system refuses it.
 */
export function cloneDevice(fd: number): number | undefined {
  const clone = openDevice();
  if (system().ioctl(clone, FUSE_DEV_IOC_CLONE, Uint32Array.of(fd)) === 0) return clone;
  closeSync(clone);
  return undefined;
}

export interface FuseMountEntry {
  readonly mountpoint: string;
  readonly path: string;
  /** `major:minor`, which is the same for all bind mounts of one mount. */
  readonly device: string;
  /** Which directory of the mount shows here: `/`, except for some bind mounts. */
  readonly root: string;
  readonly readOnly: boolean;
}

/** The mounts of Ringload that this process sees, in the order in which they were made. */
export function listFuseMounts(): FuseMountEntry[] {
  return listMounts().flatMap(({ type, ...entry }) => (type === TYPE ? entry : []));
}

/** Of the topmost mount at a folder. */
export function deviceAt(mountpoint: string): string | undefined {
  return listFuseMounts().findLast((entry) => entry.mountpoint === mountpoint)?.device;
}

function busy(mountpoint: string): RingloadError {
  const message = `${mountpoint} is in use: end the programs that have files open there, or use --lazy`;
  return new RingloadError('conflict', message);
}

function unfit(message: string): RingloadError {
  return new RingloadError('config_invalid', message);
}
