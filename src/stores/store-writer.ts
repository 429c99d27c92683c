/**
 * The interface for writing into an under store, for mounts that take writes.
 *
 * Attributes of an object (content type, user metadata, …) and conditions of a write are S3 header
 * fields with lower-case names. A store keeps the attributes that it supports. Conditions hold in every
 * store: where it cannot be trusted with them, its writer compares the versions.
 */
import type { LateChecksum } from '../base/checksums/s3-checksums.ts';

export type WriteField = readonly [name: string, value: string];

export interface PutRequest {
  readonly path: string;
  readonly sizeBytes: number;
  /**
   * Yields exactly `sizeBytes` bytes, or fails. After a failure nothing of the body may stay in the
   * store, and a RingloadError of the body is thrown as it is. An empty body is always a `Uint8Array`.
   * The memory of the pieces is used again after the write has succeeded, or after {@link giveBack}.
   */
  readonly body: Uint8Array | AsyncIterable<Uint8Array>;
  readonly fields: readonly WriteField[];
  /** Only a store that has shown that it takes such a checksum gets it. */
  readonly lateChecksum?: LateChecksum | undefined;
  /** With `if-none-match`: it fails with method_not_allowed unless the store itself judges that condition. */
  readonly isExclusive?: boolean;
  /** The write is {@link StoreWriter.inTurn}, in which the store has just shown this version. Null: none. */
  readonly seenVersion?: string | null | undefined;
}

/** Who wants the memory of a piece of a body back. */
export const pieceLenders = new WeakMap<Uint8Array, () => void>();

/** Says that nothing uses this piece of a body any more, not even a retry. */
export function giveBack(piece: Uint8Array): void {
  pieceLenders.get(piece)?.();
}

/** Header fields of the store's response: the new `etag` (with its quotes) and others. */
export interface WriteResponse {
  readonly fields: readonly WriteField[];
  /** The time of the new object or part, if the store has named it. */
  readonly mtimeMs?: number;
}

/** The bytes that a copy takes. The store refuses any other version with ufs_changed. */
export interface CopiedRange {
  /** In the same mount as the target. */
  readonly path: string;
  readonly version: string;
  /** Only for parts. Undefined: the whole object. */
  readonly range: { readonly offset: number; readonly length: number } | undefined;
}

export interface CopyRequest extends Pick<PutRequest, 'path' | 'fields' | 'seenVersion'> {
  readonly source: CopiedRange;
}

export interface PartCopyRequest extends UploadTarget, Pick<PartRequest, 'partNumber'> {
  readonly source: CopiedRange;
}

export interface UploadTarget {
  readonly path: string;
  readonly uploadId: string;
}

export interface PartRequest extends UploadTarget, Omit<PutRequest, 'path'> {
  /** From 1 to 10,000. */
  readonly partNumber: number;
  /** A checksum that the body is checked against. A store may make the ETag of it, in place of the bytes. */
  readonly etagSeed?: string | undefined;
}

export interface CompleteRequest extends UploadTarget {
  readonly parts: readonly { readonly partNumber: number; readonly etag: string }[];
  /** The conditions of the write, and the size and checksum that the object must have. */
  readonly fields: readonly WriteField[];
  /** Called when the store has sent its headers, which may be long before it has joined the parts. */
  readonly onHead?: (head: WriteResponse) => void;
}

export interface PartPage {
  readonly parts: readonly {
    readonly partNumber: number;
    readonly etag: string;
    readonly sizeBytes: number;
    readonly mtimeMs: number;
    /** In base64, by the name of the algorithm in lower case. Only those that the store lists. */
    readonly checksums?: Readonly<Record<string, string | undefined>>;
  }[];
  /** Pass it as `after` to get the next page. Absent on the last page. */
  readonly next?: number;
}

/** Multipart uploads: the parts may come in any order, and several at the same time. */
export interface UploadWriter {
  create(path: string, fields: readonly WriteField[], signal: AbortSignal): Promise<string>;
  putPart(request: PartRequest, signal: AbortSignal): Promise<WriteResponse>;
  /** Absent if the store cannot copy by itself. */
  copyPart?(request: PartCopyRequest, signal: AbortSignal): Promise<WriteResponse>;
  complete(request: CompleteRequest, signal: AbortSignal): Promise<WriteResponse>;
  abort(target: UploadTarget, signal: AbortSignal): Promise<void>;
  parts(
    request: UploadTarget & { readonly after: number; readonly limit: number },
    signal: AbortSignal,
  ): Promise<PartPage>;
}

/**
 * A failed call may have changed the store, unless the store refused it. If the store refused it, the
 * details of the error contain the HTTP `status`.
 *
 * A writer calls `checkChange` with its signal right before each step that changes an object.
 */
export interface StoreWriter {
  /**
   * Writes one object. Afterwards the path has either all the new bytes or its old content, never a
   * part of the new bytes. @throws ufs_*; ufs_changed if a condition is not met
   */
  put(request: PutRequest, signal: AbortSignal): Promise<WriteResponse>;
  /** As `put`, with the bytes of another object. Absent if the store cannot copy by itself. */
  copy?(request: CopyRequest, signal: AbortSignal): Promise<WriteResponse>;
  /**
   * Succeeds also if the object does not exist.
   * @param version any other one stays, and the call fails with ufs_changed
   */
  delete(path: string, signal: AbortSignal, version?: string): Promise<WriteResponse>;
  /**
   * Gives a directory the name of a missing or empty one, in one step. Absent, or false: its files have
   * to be copied. @throws ufs_not_found if the source does not exist
   */
  renameDirectory?(source: string, target: string, signal: AbortSignal): Promise<boolean>;
  /**
   * Why the writer compares versions itself, which is not one step with the write. Absent, or undefined:
   * the store judges all conditions.
   */
  conditionDoubt?(): Promise<string | undefined>;
  /** No comparison for another write of the path overlaps the work. Absent: `put` compares nothing. */
  inTurn?<T>(path: string, work: () => Promise<T>): Promise<T>;
  /** Absent if the store does not support multipart uploads. */
  readonly uploads?: UploadWriter;
}
