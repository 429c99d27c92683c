/**
 * The messages of the kernel's FUSE protocol (`linux/fuse.h`), for little-endian hosts. No I/O.
 *
 * The daemon speaks it itself. `fuse-native` and `fuse-napi` identify files by path, so a version could not
 * have its own inode, and they need more CPU time.
 */
import type { KernelFacts, FuseSettings } from '../settings.ts';

export const OP = {
  LOOKUP: 1,
  FORGET: 2,
  GETATTR: 3,
  SETATTR: 4,
  SYMLINK: 6,
  MKNOD: 8,
  MKDIR: 9,
  UNLINK: 10,
  RMDIR: 11,
  RENAME: 12,
  LINK: 13,
  OPEN: 14,
  READ: 15,
  WRITE: 16,
  STATFS: 17,
  RELEASE: 18,
  FSYNC: 20,
  FLUSH: 25,
  INIT: 26,
  SETLK: 32,
  SETLKW: 33,
  CREATE: 35,
  INTERRUPT: 36,
  DESTROY: 38,
  IOCTL: 39,
  BATCH_FORGET: 42,
  READDIRPLUS: 44,
  RENAME2: 45,
} as const;

export const RENAME_NOREPLACE = 1;

/** Requests that get no response. */
export const WITHOUT_RESPONSE: ReadonlySet<number> = new Set([
  OP.FORGET,
  OP.BATCH_FORGET,
  OP.INTERRUPT,
]);

export const OPEN_FLAG = { KEEP_CACHE: 1 << 1, NOFLUSH: 1 << 5 } as const;

const NOTIFY = { INVAL_INODE: 2, INVAL_ENTRY: 3, STORE: 4, RESEND: 7, INC_EPOCH: 8 } as const;

/** The first minor versions with a feature. */
export const MINOR = { NO_OPENDIR: 29, EXPIRE_ONLY: 38, INC_EPOCH: 44 } as const;

export const IN_HEAD_BYTES = 40;
export const OUT_HEAD_BYTES = 16;
/** The most that one request reads or writes. */
export const TRANSFER_MAX_BYTES = 1024 * 1024;
/** The kernel refuses a read of the device into less. */
export const REQUEST_MAX_BYTES = TRANSFER_MAX_BYTES + 8192;
export const NAME_MAX_BYTES = 255;
export const ROOT_ID = 1;

const OWN_MINOR = 38;
const FLAG = {
  ASYNC_READ: 1 << 0,
  ATOMIC_O_TRUNC: 1 << 3,
  BIG_WRITES: 1 << 5,
  DO_READDIRPLUS: 1 << 13,
  ASYNC_DIO: 1 << 15,
  PARALLEL_DIROPS: 1 << 18,
  MAX_PAGES: 1 << 22,
};
/** A mount has no READDIR, and leaves the opening of files and directories to the kernel. */
const NEEDED = {
  READDIRPLUS: FLAG.DO_READDIRPLUS,
  NO_OPEN_SUPPORT: 1 << 17,
  NO_OPENDIR_SUPPORT: 1 << 24,
};
const FLOCK_LOCKS = 1 << 10;
const INIT_EXT = 1 << 30;
/** In the second word of flags. */
const [HAS_RESEND, ALLOW_IDMAP] = [1 << 7, 1 << 8];
const BACKGROUND_MAX_COUNT = 256;
const [S_IFDIR, S_IFREG] = [0o040000, 0o100000];
const ENTRY_BYTES = 128;
const DIRENT_BYTES = 24;
/** Ten years. */
const FOR_EVER_MS = 315_360_000_000;

export interface Attributes {
  readonly id: number;
  /** What `stat` shows, if that is not the id. */
  readonly inode?: number;
  /** The size of reads and writes that `stat` recommends. Default 128 KiB. */
  readonly blockBytes?: number;
  readonly isDirectory: boolean;
  readonly sizeBytes: number;
  readonly mtimeMs: number;
  /** How long the kernel may keep them. Default: until it is told of a change. */
  readonly validMs?: number;
}

export type FileOwnership = Pick<FuseSettings, 'uid' | 'gid' | 'fileMode' | 'dirMode'>;

/** Exact below 2^53. */
export function readU64(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at) + bytes.readUInt32LE(at + 4) * 2 ** 32;
}

export function writeU64(bytes: Buffer, at: number, value: number): void {
  bytes.writeUInt32LE(value % 2 ** 32, at);
  bytes.writeUInt32LE(Math.floor(value / 2 ** 32), at + 4);
}

/** The text that begins at `at` and ends with NUL. */
export function readName(body: Buffer, at = 0): string {
  return body.toString('utf8', at, body.indexOf(0, at));
}

/** `flags` are those with which the file was opened. */
export interface WantedBytes {
  readonly offset: number;
  readonly length: number;
  readonly flags: number;
}

/** @param at where the body of a READ begins */
export function wantedBytesIn(bytes: Buffer, at = 0): WantedBytes {
  return {
    offset: readU64(bytes, at + 8),
    length: bytes.readUInt32LE(at + 16),
    flags: bytes.readUInt32LE(at + 32),
  };
}

/** @param unique as the request has it. @param errno positive, or 0 */
export function responseHead(
  unique: bigint,
  errno: number,
  bodyBytes: number,
  head: Buffer = Buffer.allocUnsafe(OUT_HEAD_BYTES),
): Buffer {
  head.writeUInt32LE(OUT_HEAD_BYTES + bodyBytes, 0);
  head.writeInt32LE(-errno, 4);
  head.writeBigUInt64LE(unique, 8);
  return head;
}

/** Why a mount cannot work with the kernel that has sent this INIT. */
export function whyUnfit(body: Buffer): string | undefined {
  const minor = body.readUInt32LE(4);
  if (minor < MINOR.NO_OPENDIR)
    return `a mount needs Linux 5.1 or newer: this kernel speaks FUSE 7.${minor}`;
  const lacking = Object.entries(NEEDED).filter(([, flag]) => (body.readUInt32LE(12) & flag) === 0);
  if (lacking.length === 0) return undefined;
  return `the FUSE of this kernel lacks ${lacking.map(([name]) => name).join(', ')}, as in gVisor: mount outside the sandbox, or use the S3 port or the Python package`;
}

/** The response to INIT, and what that request says about the kernel. */
export function negotiate(
  body: Buffer,
  { write }: Pick<FuseSettings, 'write'>,
  writeMaxBytes = TRANSFER_MAX_BYTES,
): { response: Buffer; kernel: KernelFacts } {
  // The mount has `default_permissions`, without which the kernel maps no ids.
  const checksModes = write?.isForAll !== true;
  const more = INIT_EXT | (write ? FLOCK_LOCKS : 0);
  const minor = body.readUInt32LE(4);
  const offered = body.readUInt32LE(12);
  const offeredMore = offered & INIT_EXT ? body.readUInt32LE(16) : 0;
  const response = Buffer.alloc(64);
  response.writeUInt32LE(7, 0);
  response.writeUInt32LE(Math.min(minor, OWN_MINOR), 4);
  response.writeUInt32LE(body.readUInt32LE(8), 8);
  response.writeUInt32LE(Object.values(FLAG).reduce((all, flag) => all | flag, more) & offered, 12);
  response.writeUInt16LE(BACKGROUND_MAX_COUNT, 16);
  response.writeUInt16LE(BACKGROUND_MAX_COUNT, 18);
  response.writeUInt32LE(writeMaxBytes, 20);
  response.writeUInt32LE(1, 24);
  response.writeUInt16LE(TRANSFER_MAX_BYTES / 4096, 28);
  response.writeUInt32LE(checksModes ? offeredMore & ALLOW_IDMAP : 0, 32);
  const resends = (offeredMore & HAS_RESEND) !== 0;
  return { response, kernel: { minor, resends } };
}

export function modeOf(
  isDirectory: boolean,
  { fileMode = 0o644, dirMode = 0o755 }: FileOwnership,
): number {
  return isDirectory ? S_IFDIR | dirMode : S_IFREG | fileMode;
}

/** Writes a `fuse_attr` into zeros. */
function writeAttributes(bytes: Buffer, at: number, node: Attributes, owner: FileOwnership): void {
  const mtimeMs = Math.max(0, Math.floor(node.mtimeMs));
  writeU64(bytes, at, node.inode ?? node.id);
  writeU64(bytes, at + 8, node.sizeBytes);
  writeU64(bytes, at + 16, Math.ceil(node.sizeBytes / 512));
  for (let time = 0; time < 3; time++) {
    writeU64(bytes, at + 24 + 8 * time, Math.floor(mtimeMs / 1000));
    bytes.writeUInt32LE((mtimeMs % 1000) * 1e6, at + 48 + 4 * time);
  }
  bytes.writeUInt32LE(modeOf(node.isDirectory, owner), at + 60);
  // One link also for a directory: `find` would take 2 to mean that it has no subdirectories.
  bytes.writeUInt32LE(1, at + 64);
  bytes.writeUInt32LE(owner.uid, at + 68);
  bytes.writeUInt32LE(owner.gid, at + 72);
  bytes.writeUInt32LE(node.blockBytes ?? 128 * 1024, at + 80);
}

function writeTimeout(bytes: Buffer, secondsAt: number, nanosAt: number, validMs: number): void {
  const ms = Math.floor(Math.max(0, Math.min(validMs, FOR_EVER_MS)));
  writeU64(bytes, secondsAt, Math.floor(ms / 1000));
  bytes.writeUInt32LE((ms % 1000) * 1e6, nanosAt);
}

function writeEntry(
  bytes: Buffer,
  at: number,
  node: Attributes,
  owner: FileOwnership,
  validMs: number,
) {
  writeU64(bytes, at, node.id);
  writeTimeout(bytes, at + 16, at + 32, validMs);
  // A file's time changes with a lookup. The attributes of a draft change through the kernel.
  writeTimeout(bytes, at + 24, at + 36, node.validMs ?? Infinity);
  writeAttributes(bytes, at + 40, node, owner);
}

/** @param node undefined: the name does not exist. @param validMs how long the kernel may keep that */
export function entryResponse(
  node: Attributes | undefined,
  owner: FileOwnership,
  validMs: number,
): Buffer {
  const bytes = Buffer.allocUnsafe(ENTRY_BYTES).fill(0);
  if (node) writeEntry(bytes, 0, node, owner, validMs);
  else writeTimeout(bytes, 16, 32, validMs);
  return bytes;
}

export function attributesResponse(
  node: Attributes,
  owner: FileOwnership,
  validMs = node.validMs,
): Buffer {
  const bytes = Buffer.alloc(104);
  writeTimeout(bytes, 0, 8, validMs ?? Infinity);
  writeAttributes(bytes, 16, node, owner);
  return bytes;
}

export function openResponse(handle: number, flags: number): Buffer {
  const bytes = Buffer.alloc(16);
  writeU64(bytes, 0, handle);
  bytes.writeUInt32LE(flags, 8);
  return bytes;
}

export function writeResponse(length: number): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeUInt32LE(length, 0);
  return bytes;
}

/** A store has no size to report. A mount that writes reports its spool, in which a single byte shows. */
export function statfsResponse(totalBytes = 0, usedBytes = 0): Buffer {
  const bytes = Buffer.alloc(80);
  const [totalCount, usedCount] = [Math.ceil(totalBytes / 4096), Math.ceil(usedBytes / 4096)];
  writeU64(bytes, 0, totalCount);
  for (const at of [8, 16]) writeU64(bytes, at, totalCount - usedCount);
  bytes.writeUInt32LE(4096, 40);
  bytes.writeUInt32LE(NAME_MAX_BYTES, 44);
  bytes.writeUInt32LE(4096, 48);
  return bytes;
}

/** The response to READDIRPLUS. */
export class DirectoryResponse {
  readonly #bytes: Buffer;
  readonly #owner: FileOwnership;
  #usedBytes = 0;

  constructor(maxBytes: number, owner: FileOwnership) {
    this.#bytes = Buffer.alloc(maxBytes);
    this.#owner = owner;
  }

  get bytes(): Buffer {
    return this.#bytes.subarray(0, this.#usedBytes);
  }

  /**
   * @param cookie the offset with which the kernel asks for what follows
   * @param validMs undefined: the kernel gets only the name, and looks it up when it is used
   * @returns false: it is full
   */
  add(name: string, node: Attributes, cookie: number, validMs: number | undefined): boolean {
    const bytes = this.#bytes;
    const nameBytes = Buffer.byteLength(name);
    const at = this.#usedBytes + ENTRY_BYTES;
    const end = (at + DIRENT_BYTES + nameBytes + 7) & ~7;
    if (end > bytes.length) return false;
    if (validMs !== undefined) writeEntry(bytes, this.#usedBytes, node, this.#owner, validMs);
    writeU64(bytes, at, node.inode ?? node.id);
    writeU64(bytes, at + 8, cookie);
    bytes.writeUInt32LE(nameBytes, at + 16);
    bytes.writeUInt32LE((node.isDirectory ? S_IFDIR : S_IFREG) >> 12, at + 20);
    bytes.write(name, at + DIRENT_BYTES);
    this.#usedBytes = end;
    return true;
  }
}

function notification(code: number, bodyBytes: number, followingBytes = 0): Buffer {
  const bytes = Buffer.allocUnsafe(OUT_HEAD_BYTES + bodyBytes).fill(0);
  bytes.writeUInt32LE(bytes.length + followingBytes, 0);
  bytes.writeInt32LE(code, 4);
  return bytes;
}

/** Messages to the kernel that respond to no request. */
export const notifications = {
  /** Queues the requests again that were taken and have no response. */
  resend: (): Buffer => notification(NOTIFY.RESEND, 0),
  /** Drops every name, and with them the cached pages of files that are not open. */
  dropAllEntries: (): Buffer => notification(NOTIFY.INC_EPOCH, 0),
  /** Drops the attributes and pages of a node. The pages of a directory are its listing. */
  dropContent(id: number): Buffer {
    const bytes = notification(NOTIFY.INVAL_INODE, 24);
    writeU64(bytes, 16, id);
    return bytes;
  },
  /** Drops the attributes of a file, and the pages of a range. */
  dropPages(id: number, offset: number, length: number): Buffer {
    const bytes = notifications.dropContent(id);
    writeU64(bytes, 24, offset);
    writeU64(bytes, 32, length);
    return bytes;
  },
  /** Drops only the attributes, which waits for no lock. */
  dropAttributes: (id: number): Buffer => notifications.dropContent(id).fill(0xff, 24, 32),
  /** The next use of the name looks it up. @param keepsPages its node stays if it is still the same */
  expireEntry(parentId: number, name: string, keepsPages: boolean): Buffer {
    const nameBytes = Buffer.byteLength(name);
    const bytes = notification(NOTIFY.INVAL_ENTRY, 16 + nameBytes + 1);
    writeU64(bytes, 16, parentId);
    bytes.writeUInt32LE(nameBytes, 24);
    bytes.writeUInt32LE(Number(keepsPages), 28);
    bytes.write(name, 32);
    return bytes;
  },
  /** The head of bytes for the page cache. */
  store(id: number, offset: number, length: number): Buffer {
    const bytes = notification(NOTIFY.STORE, 24, length);
    writeU64(bytes, 16, id);
    writeU64(bytes, 24, offset);
    bytes.writeUInt32LE(length, 32);
    return bytes;
  },
};
