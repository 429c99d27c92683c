/**
 * The format of a region's sidecar, little-endian: a header with the generation of the region, then
 * a log of records about the segments in the region's data file. This file only encodes and
 * decodes.
 *
 * The CRC32C of every record starts from the random salt of the generation. So a record of an
 * earlier generation is never taken for one of this generation, and neither are bytes that a client
 * put into a file name.
 */
import { jobId, type JobId } from '../../base/ids.ts';
import { type Crc32c, CHECKSUM_BLOCK_BYTES, type SegmentKey } from '../segment-cache.ts';
import type { KeyHash } from '../index/key-hash.ts';

export const SIDECAR_FORMAT_VERSION = 1;
export const SIDECAR_HEADER_BYTES = 64;
/** Largest record: a path and a version of 8 KiB each and the checksums of a whole region fit. */
export const RECORD_MAX_BYTES = 256 * 1024;
/**
 * Bytes that the first read of a record covers: enough for a path of ordinary length and the
 * checksums of 8 MiB.
 */
export const RECORD_READ_BYTES = 2048;
export const RECORD_ALIGNMENT_BYTES = 8;

const HEADER_MAGIC = 0x434c_5231;
const RECORD_MAGIC = 0x524c_5231;
const RECORD_HEAD_BYTES = 16;
const SEGMENT_FIXED_BYTES = 80;
const KIND_SEGMENT = 1;
const KIND_DROP = 2;
const KIND_LEASE = 3;
/**
 * Stands where a record has the job, for loaded data that no job has brought to this peer. Older versions
 * take it for a job that has ended.
 */
const LOADED_ELSEWHERE = '+';
/** Largest number of offsets in one lease record. */
export const LEASE_RECORD_MAX_COUNT = 8 * 1024;

export interface SidecarHeader {
  readonly regionId: number;
  readonly regionSizeBytes: number;
  /**
   * Grows with every reset of any region of the directory, so it gives the order in which the
   * regions were filled.
   */
  readonly sequence: number;
  readonly salt: number;
}

/** What the checksum of a record is computed with. */
export interface Seal {
  readonly salt: number;
  readonly crc32c: Crc32c;
}

export interface SegmentRecord {
  readonly kind: 'segment';
  readonly hash: KeyHash;
  readonly digest: bigint;
  readonly offset: number;
  readonly lengthBytes: number;
  readonly crc32c: number;
  readonly loadedBy: JobId | undefined;
  /** False: it was read through. */
  readonly isLoaded: boolean;
  /** As in {@link SegmentKey}. It follows the checksums of the blocks. 0: the record has none. */
  readonly timeS: number;
  /**
   * The bytes of the record, from which {@link decodeBody} reads the rest. They are valid only as
   * long as the buffer that they were read into.
   */
  readonly bytes: Uint8Array;
}

/** The segment whose record is at `indexOffset` was dropped. */
export interface DropRecord {
  readonly kind: 'drop';
  readonly indexOffset: number;
}

/** `job` leased the segments whose records are at these offsets. */
export interface LeaseRecord {
  readonly kind: 'lease';
  readonly job: JobId;
  readonly indexOffsets: Uint32Array;
}

export type SidecarRecord = SegmentRecord | DropRecord | LeaseRecord;

/** The part of a record that is not in the index: the full key and the block checksums. */
export interface SegmentBody {
  readonly key: SegmentKey;
  readonly blockCrc32c: Uint32Array;
}

export function encodeHeader(header: SidecarHeader, crc32c: Crc32c): Uint8Array {
  const bytes = new Uint8Array(SIDECAR_HEADER_BYTES);
  const view = viewOf(bytes);
  view.setUint32(0, HEADER_MAGIC, true);
  view.setUint32(4, SIDECAR_FORMAT_VERSION, true);
  view.setBigUint64(8, BigInt(header.sequence), true);
  view.setBigUint64(16, BigInt(header.regionSizeBytes), true);
  view.setUint32(24, header.regionId, true);
  view.setUint32(28, header.salt, true);
  view.setUint32(60, crc32c(bytes.subarray(0, 60)), true);
  return bytes;
}

/** Undefined when damaged, or of another format version. */
export function decodeHeader(bytes: Uint8Array, crc32c: Crc32c): SidecarHeader | undefined {
  if (bytes.length < SIDECAR_HEADER_BYTES) return undefined;
  const view = viewOf(bytes);
  if (view.getUint32(0, true) !== HEADER_MAGIC) return undefined;
  if (view.getUint32(60, true) !== crc32c(bytes.subarray(0, 60))) return undefined;
  if (view.getUint32(4, true) !== SIDECAR_FORMAT_VERSION) return undefined;
  return {
    sequence: Number(view.getBigUint64(8, true)),
    regionSizeBytes: Number(view.getBigUint64(16, true)),
    regionId: view.getUint32(24, true),
    salt: view.getUint32(28, true),
  };
}

export function encodeSegmentRecord(
  segment: {
    readonly hash: KeyHash;
    readonly digest: bigint;
    readonly key: SegmentKey;
    readonly offset: number;
    readonly lengthBytes: number;
    readonly crc32c: number;
    readonly blockCrc32c: Uint32Array;
    readonly loadedBy: JobId | undefined;
    readonly isLoaded?: boolean;
    readonly timeS?: number | undefined;
  },
  seal: Seal,
): Uint8Array {
  const {
    loadedBy: job = segment.isLoaded ? LOADED_ELSEWHERE : '',
    key: { path, version },
    timeS = 0,
  } = segment;
  const pathAt = SEGMENT_FIXED_BYTES + Buffer.byteLength(job);
  const versionAt = pathAt + Buffer.byteLength(path);
  const textEnd = versionAt + Buffer.byteLength(version);
  const blocksAt = alignUp(textEnd, 4);
  const timeAt = blocksAt + segment.blockCrc32c.length * 4;
  const bytes = newRecord(KIND_SEGMENT, timeAt + (timeS && 4), pathAt - SEGMENT_FIXED_BYTES);
  const view = viewOf(bytes);
  for (let word = 0; word < 4; word++) view.setUint32(16 + word * 4, segment.hash[word] ?? 0, true);
  view.setBigUint64(32, segment.digest, true);
  view.setUint32(40, segment.offset, true);
  view.setUint32(44, segment.lengthBytes, true);
  view.setUint32(48, segment.crc32c, true);
  view.setUint32(52, segment.blockCrc32c.length, true);
  view.setBigUint64(56, BigInt(segment.key.segmentSizeBytes), true);
  view.setBigUint64(64, BigInt(segment.key.index), true);
  view.setUint32(72, versionAt - pathAt, true);
  view.setUint32(76, textEnd - versionAt, true);
  bytes.write(job, SEGMENT_FIXED_BYTES);
  bytes.write(path, pathAt);
  bytes.write(version, versionAt);
  segment.blockCrc32c.forEach((crc, block) => {
    view.setUint32(blocksAt + block * 4, crc, true);
  });
  if (timeS !== 0) view.setUint32(timeAt, timeS, true);
  return sealRecord(bytes, seal);
}

/** One record for each offset. */
export function encodeDropRecords(indexOffsets: readonly number[], seal: Seal): Uint8Array {
  const empty = newRecord(KIND_DROP, RECORD_HEAD_BYTES + 4, 0);
  const bytes = Buffer.allocUnsafe(indexOffsets.length * empty.length).fill(empty);
  const headSum = headSumOf(empty, seal);
  indexOffsets.forEach((indexOffset, position) => {
    empty.writeUInt32LE(indexOffset, RECORD_HEAD_BYTES);
    bytes.writeUInt32LE(indexOffset, position * empty.length + RECORD_HEAD_BYTES);
    bytes.writeUInt32LE(checksumOf(empty, seal, headSum), position * empty.length + 8);
  });
  return bytes;
}

/** @param indexOffsets at most {@link LEASE_RECORD_MAX_COUNT}. */
export function encodeLeaseRecord(
  job: JobId,
  indexOffsets: readonly number[],
  seal: Seal,
): Uint8Array {
  const jobBytes = Buffer.from(job);
  const offsetsAt = RECORD_HEAD_BYTES + 4;
  const end = offsetsAt + indexOffsets.length * 4;
  const bytes = newRecord(KIND_LEASE, end + jobBytes.length, jobBytes.length);
  const view = viewOf(bytes);
  view.setUint32(RECORD_HEAD_BYTES, indexOffsets.length, true);
  indexOffsets.forEach((offset, position) => {
    view.setUint32(offsetsAt + position * 4, offset, true);
  });
  bytes.set(jobBytes, end);
  return sealRecord(bytes, seal);
}

/** The length that the record at `position` states; undefined when no record can start there. */
export function claimedLength(bytes: Uint8Array, position: number): number | undefined {
  if (position + RECORD_HEAD_BYTES > bytes.length) return undefined;
  if (wordAt(bytes, position) !== RECORD_MAGIC) return undefined;
  const length = wordAt(bytes, position + 4);
  const isPlausible =
    length >= RECORD_HEAD_BYTES + 4 &&
    length <= RECORD_MAX_BYTES &&
    length % RECORD_ALIGNMENT_BYTES === 0;
  return isPlausible ? length : undefined;
}

/** Decodes exactly one whole record; undefined when it is damaged. */
export function decodeRecord(bytes: Uint8Array, seal: Seal): SidecarRecord | undefined {
  if (claimedLength(bytes, 0) !== bytes.length) return undefined;
  const view = viewOf(bytes);
  if (view.getUint32(8, true) !== checksumOf(bytes, seal)) return undefined;
  const jobLength = view.getUint16(14, true);
  switch (view.getUint16(12, true)) {
    case KIND_SEGMENT:
      return decodeSegment(bytes, view, jobLength);
    case KIND_DROP:
      return { kind: 'drop', indexOffset: view.getUint32(RECORD_HEAD_BYTES, true) };
    case KIND_LEASE:
      return decodeLease(bytes, view, jobLength);
    default:
      return undefined;
  }
}

function decodeSegment(
  bytes: Uint8Array,
  view: DataView,
  jobLength: number,
): SegmentRecord | undefined {
  if (bytes.length < SEGMENT_FIXED_BYTES) return undefined;
  const hash = new Uint32Array(4);
  for (let word = 0; word < 4; word++) hash[word] = view.getUint32(16 + word * 4, true);
  const lengthBytes = view.getUint32(44, true);
  if (view.getUint32(52, true) !== Math.ceil(lengthBytes / CHECKSUM_BLOCK_BYTES)) return undefined;
  const job = jobOf(bytes, jobLength);
  const timeAt = blocksAtOf(view) + 4 * view.getUint32(52, true);
  return {
    kind: 'segment',
    hash,
    digest: view.getBigUint64(32, true),
    offset: view.getUint32(40, true),
    lengthBytes,
    crc32c: view.getUint32(48, true),
    loadedBy: job === '' || job === LOADED_ELSEWHERE ? undefined : jobId(job),
    isLoaded: job !== '',
    timeS: timeAt + 4 <= bytes.length ? view.getUint32(timeAt, true) : 0,
    bytes,
  };
}

function blocksAtOf(view: DataView): number {
  const textBytes = view.getUint16(14, true) + view.getUint32(72, true) + view.getUint32(76, true);
  return alignUp(SEGMENT_FIXED_BYTES + textBytes, 4);
}

function decodeLease(bytes: Uint8Array, view: DataView, jobLength: number): LeaseRecord {
  const count = Math.min(view.getUint32(RECORD_HEAD_BYTES, true), LEASE_RECORD_MAX_COUNT);
  const offsetsAt = RECORD_HEAD_BYTES + 4;
  const indexOffsets = new Uint32Array(count);
  for (let position = 0; position < count; position++) {
    indexOffsets[position] = view.getUint32(offsetsAt + position * 4, true);
  }
  return {
    kind: 'lease',
    job: jobId(textOf(bytes, offsetsAt + count * 4, jobLength)),
    indexOffsets,
  };
}

export function decodePath({ bytes }: SegmentRecord): string {
  return textOf(bytes, SEGMENT_FIXED_BYTES + halfAt(bytes, 14), wordAt(bytes, 72));
}

/** The rest of a segment record that {@link decodeRecord} accepted. */
export function decodeBody(indexRecord: SegmentRecord): SegmentBody {
  const { bytes } = indexRecord;
  const view = viewOf(bytes);
  const pathAt = SEGMENT_FIXED_BYTES + view.getUint16(14, true);
  const pathLength = view.getUint32(72, true);
  const versionLength = view.getUint32(76, true);
  const blocksAt = blocksAtOf(view);
  const blockCrc32c = new Uint32Array(view.getUint32(52, true));
  for (let block = 0; block < blockCrc32c.length; block++) {
    blockCrc32c[block] = view.getUint32(blocksAt + block * 4, true);
  }
  return {
    key: {
      path: textOf(bytes, pathAt, pathLength),
      version: textOf(bytes, pathAt + pathLength, versionLength),
      segmentSizeBytes: Number(view.getBigUint64(56, true)),
      index: Number(view.getBigUint64(64, true)),
    },
    blockCrc32c,
  };
}

function newRecord(kind: number, contentEnd: number, jobLength: number): Buffer {
  // From Node's pool: memory of its own would cost more than the rest of the record.
  const bytes = Buffer.allocUnsafe(alignUp(contentEnd, RECORD_ALIGNMENT_BYTES)).fill(0);
  const view = viewOf(bytes);
  view.setUint32(0, RECORD_MAGIC, true);
  view.setUint32(4, bytes.length, true);
  view.setUint16(12, kind, true);
  view.setUint16(14, jobLength, true);
  return bytes;
}

function sealRecord(bytes: Uint8Array, seal: Seal): Uint8Array {
  viewOf(bytes).setUint32(8, checksumOf(bytes, seal), true);
  return bytes;
}

function checksumOf(bytes: Uint8Array, seal: Seal, headSum = headSumOf(bytes, seal)): number {
  return seal.crc32c(bytes.subarray(12), headSum);
}

/** Of the magic number and the length, in which neighbouring records mostly agree. */
let lastHead = { salt: -1, length: -1, sum: 0 };

function headSumOf(bytes: Uint8Array, { salt, crc32c }: Seal): number {
  if (lastHead.salt !== salt || lastHead.length !== bytes.length)
    lastHead = { salt, length: bytes.length, sum: crc32c(bytes.subarray(0, 8), salt) };
  return lastHead.sum;
}

function wordAt(bytes: Uint8Array, at: number): number {
  return (halfAt(bytes, at) | (halfAt(bytes, at + 2) << 16)) >>> 0;
}

function halfAt(bytes: Uint8Array, at: number): number {
  return (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8);
}

/** The last view: a record would spend a tenth of its time on new ones. */
let known: { readonly bytes: Uint8Array; readonly view: DataView } = {
  bytes: new Uint8Array(0),
  view: new DataView(new ArrayBuffer(0)),
};

function viewOf(bytes: Uint8Array): DataView {
  if (bytes !== known.bytes) {
    known = { bytes, view: new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength) };
  }
  return known.view;
}

/** Neighbouring records mostly have the same job. */
let lastJob = '';

function jobOf(bytes: Uint8Array, length: number): string {
  let isSame = length === lastJob.length;
  for (let at = 0; isSame && at < length; at++)
    isSame = bytes[SEGMENT_FIXED_BYTES + at] === lastJob.charCodeAt(at);
  return isSame ? lastJob : (lastJob = textOf(bytes, SEGMENT_FIXED_BYTES, length));
}

function textOf(bytes: Uint8Array, start: number, length: number): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset + start, length).toString();
}

function alignUp(value: number, multiple: number): number {
  return Math.ceil(value / multiple) * multiple;
}
