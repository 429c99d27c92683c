/** The records in the file of `node-table.ts`. */
import { readSync } from 'node:fs';
import type { Layout } from '../../client/peer-choice.ts';

export interface NodeFacts extends Layout {
  readonly parentId: number;
  /** The whole path in the cluster. */
  readonly path: string;
  readonly isDirectory: boolean;
  /** A directory whose name a file has too. */
  readonly isShadowed: boolean;
  /** Empty for a directory. */
  readonly version: string;
  readonly sizeBytes: number;
  readonly mtimeMs: number;
}

export interface Node extends NodeFacts {
  readonly id: number;
}

/** Places of the fields of a record. Its key, which is the path below the root, and its version follow. */
export const AT = {
  length: 0,
  keyLength: 2,
  versionLength: 4,
  flags: 6,
  replicas: 7,
  hash: 8,
  previous: 12,
  parent: 16,
  segmentSize: 20,
  size: 24,
  mtime: 32,
  key: 40,
} as const;
/** A MOVED record has the place of its node's LATER one in place of the parent. */
export const [DIRECTORY, SHADOWED, KEPT, MOVED, LATER, RETIRED] = [1, 2, 4, 8, 16, 32];
export const ID_BYTES = 4;
export const ALIGNMENT = 8;
/** Lower ids are for the root, and for the offsets of `.` and `..` in a listing. */
export const FIRST_ID = 8;
export const RECORD_MAX_BYTES = 65_528;

export function decodeNode(rootPath: string, bytes: Buffer, at: number, id: number): Node {
  const versionAt = at + AT.key + bytes.readUInt16LE(at + AT.keyLength);
  const end = versionAt + bytes.readUInt16LE(at + AT.versionLength);
  const flags = bytes.readUInt8(at + AT.flags);
  return {
    parentId: bytes.readUInt32LE(at + AT.parent),
    path: rootPath + bytes.toString('utf8', at + AT.key, versionAt),
    isDirectory: (flags & DIRECTORY) !== 0,
    isShadowed: (flags & SHADOWED) !== 0,
    version: bytes.toString('utf8', versionAt, end),
    sizeBytes: bytes.readDoubleLE(at + AT.size),
    mtimeMs: bytes.readDoubleLE(at + AT.mtime),
    segmentSizeBytes: bytes.readUInt32LE(at + AT.segmentSize),
    replicaCount: bytes.readUInt8(at + AT.replicas),
    id: ownerOf(bytes, at, id),
  };
}

/** The id of the node whose record is at the place of `id`. */
export function ownerOf(bytes: Buffer, at: number, id: number): number {
  if (!(bytes.readUInt8(at + AT.flags) & LATER)) return id;
  const textBytes =
    bytes.readUInt16LE(at + AT.keyLength) + bytes.readUInt16LE(at + AT.versionLength);
  return bytes.readUInt32LE(at + AT.key + textBytes);
}

export function placeOf(id: number): number {
  return (id - FIRST_ID) * ALIGNMENT;
}

export function idOf(place: number): number {
  return FIRST_ID + place / ALIGNMENT;
}

const USUAL_BYTES = 512;
const scratch = Buffer.allocUnsafeSlow(RECORD_MAX_BYTES);

/** For a thread that has only the file. @throws if that lacks the node */
export function readNode(fd: number, rootPath: string, id: number): Node {
  const count = readSync(fd, scratch, 0, USUAL_BYTES, placeOf(id));
  const length = count < AT.key ? undefined : scratch.readUInt16LE(AT.length);
  if (!length || (length > count && readSync(fd, scratch, 0, length, placeOf(id)) < length))
    throw new Error(`the table has no node ${id}`);
  const isMoved = scratch.readUInt8(AT.flags) & MOVED;
  return isMoved
    ? readNode(fd, rootPath, scratch.readUInt32LE(AT.parent))
    : decodeNode(rootPath, scratch, 0, id);
}
