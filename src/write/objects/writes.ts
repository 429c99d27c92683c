/**
 * What every protocol calls to change the under store: plain operations on paths. All arguments and results
 * are plain values, apart from the stream of a body and `onHead`, so a call can move to another thread.
 *
 * Each operation checks the rights of its principal. It fails with the error of the store, or with one of
 * `refusals.ts`.
 */
import type { ChecksumName } from '../../base/checksums/s3-checksums.ts';
import type { WireError } from '../../base/errors.ts';
import type { ByteRange } from '../../base/http/byte-range.ts';
import type { Principal } from '../../read/rights/principal.ts';
import type { PartPage, WriteField } from '../../stores/store-writer.ts';
import type { UfsObject } from '../../stores/under-store.ts';

/** The largest object or part that S3 accepts in one request. */
export const OBJECT_MAX_BYTES = 5 * 1024 ** 3;
export const PART_MAX_NUMBER = 10_000;
export const PART_ETAG = /^[!-~]+$/;

export interface Checksum {
  readonly name: ChecksumName;
  /** In base64. */
  readonly value: string;
}

/** The bytes of a write, and what its client has declared about them. Other bytes are refused. */
export interface Body {
  readonly bytes: Uint8Array | AsyncIterable<Uint8Array>;
  readonly sizeBytes: number;
  /** Without a value, the framing brings it after the last byte. */
  readonly checksum?:
    | { readonly name: ChecksumName; readonly value: string | undefined }
    | undefined;
  /** In hex digits. */
  readonly sha256?: string | undefined;
  /** In base64. The store checks it. */
  readonly md5?: string | undefined;
  /** How the protocol has wrapped the bytes, for its `Unframe`. Absent: they are plain. */
  readonly framing?: unknown;
  /** The bytes are those of this loan (`base/net/loans.ts`), and `bytes` is empty. */
  readonly loan?: string | undefined;
}

/** The headers If-Match and If-None-Match, as the client has sent them. */
export interface Conditions {
  readonly ifMatch?: string | undefined;
  readonly ifNoneMatch?: string | undefined;
}

export interface Part {
  readonly uploadId: string;
  readonly partNumber: number;
}

/** Of a client's request: see `arrived-writes.ts`. */
export interface Arrival {
  /** By the clock of the main thread. */
  readonly atMs: number;
  /** One byte that all threads share. */
  readonly hasLeft: Uint8Array;
}

export interface ByPrincipal {
  readonly principal: Principal;
  /** Absent: the write is never abandoned. */
  readonly arrival?: Arrival | undefined;
}

export type DeleteOptions = ByPrincipal & Pick<Conditions, 'ifMatch'>;

export interface UploadOptions extends ByPrincipal {
  /** Of the new object: content type, user metadata, encryption. See `store-writer.ts`. */
  readonly attributes?: readonly WriteField[];
  /** If the path has an object, the new one gets its metadata and its properties, in place of `attributes`. */
  readonly inherits?: boolean;
}

export interface BeginOptions extends UploadOptions {
  /** From {@link Writes.findSource}. The upload is a rename of it, and gets its metadata and its properties. */
  readonly like?: UfsObject | undefined;
}

export interface WriteOptions extends UploadOptions, Conditions {
  /** The bytes are this part of an upload. It has no attributes and no conditions. */
  readonly part?: Part | undefined;
  /** Whether the caches keep the bytes for a load: see `kept-writes.ts`. */
  readonly keep?: boolean;
  /** The ETag of a part need not be its MD5. Not for a body with `md5`. */
  readonly takesAnyEtag?: boolean;
}

export interface CopyOptions extends WriteOptions {
  /** Only for a part. */
  readonly range?: ByteRange | undefined;
  /** The kind of checksum that a whole copy gets. Absent: it keeps that of the source. */
  readonly checksumName?: ChecksumName | undefined;
  /** What comes from `attributes`, and not from the source. */
  readonly replaces?: { readonly metadata: boolean; readonly tags: boolean };
  /** As a rename, and unlike CopyObject, it keeps the encryption and the storage class of the source. */
  readonly keepsProperties?: boolean;
  /** With `ifNoneMatch`, as `PutRequest` has it. */
  readonly isExclusive?: boolean;
}

export interface ListedPart {
  readonly partNumber: number;
  readonly etag: string;
  /** In base64. */
  readonly checksums?: Readonly<Partial<Record<ChecksumName, string>>>;
}

export interface CompleteOptions extends Omit<WriteOptions, 'part' | 'attributes'> {
  readonly uploadId: string;
  /** Of the object: see `object-checksum.ts`. */
  readonly checksum?: (Checksum & { readonly type: string | undefined }) | undefined;
  /** The number of bytes that the object must have, as the client has written it. */
  readonly declaredSize?: string | undefined;
}

export interface PartsOptions extends ByPrincipal {
  readonly uploadId: string;
  readonly after: number;
  readonly limit: number;
}

export interface Written {
  /** What the store has said about the object or part, with its `etag`. */
  readonly fields: readonly WriteField[];
  /** Absent if the store has not named it. */
  readonly mtimeMs?: number;
  /** The one that the client has declared, and that the body has. */
  readonly checksum?: Checksum | undefined;
}

export interface Deleted {
  /** For each path in turn. Undefined: it is deleted. */
  readonly errors: readonly (WireError | undefined)[];
}

export interface Writes {
  /** Asks no store. @throws unless the principal may write the path */
  check(path: string, principal: Principal): void;
  /** A body that is no object, such as a list of parts. @throws if it is too long, or not as declared */
  collect(body: Body, maxBytes: number): Promise<Uint8Array>;
  /** On a file system, an empty `name/` is a directory. */
  write(path: string, body: Body, options: WriteOptions): Promise<Written>;
  /** The version that a read gets, if the principal may read it. @throws ufs_changed if it cannot be copied */
  findSource(path: string, options: ByPrincipal): Promise<UfsObject>;
  /** @param source from {@link findSource}. No other version is copied. */
  copy(path: string, source: UfsObject, options: CopyOptions): Promise<Written>;
  delete(path: string, options: DeleteOptions): Promise<Written>;
  deleteAll(paths: readonly string[], options: ByPrincipal): Promise<Deleted>;
  /** @returns the id of an upload in parts. Only its completion changes the object. */
  beginUpload(path: string, options: BeginOptions): Promise<string>;
  /** @param onHead gets the fields that the store sends before it has joined the parts */
  completeUpload(
    path: string,
    parts: readonly ListedPart[],
    options: CompleteOptions,
    onHead?: (fields: readonly WriteField[]) => void,
  ): Promise<Written>;
  abortUpload(path: string, options: ByPrincipal & Pick<Part, 'uploadId'>): Promise<void>;
  listParts(path: string, options: PartsOptions): Promise<PartPage>;
}

/** Empty if the store has named none. */
export function etagOf({ fields }: Pick<Written, 'fields'>): string {
  return fields.find(([name]) => name === 'etag')?.[1] ?? '';
}
