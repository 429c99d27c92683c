/** The ways in which `file-finder.ts` asks the store for a file. `head-cache.ts` remembers the responses. */
import { besideRecord } from '../../../base/model/timed-version.ts';
import type { Mark } from '../../../base/collections/change-marks.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { ObjectAttributes } from '../../../base/model/object-attributes.ts';
import { withPart } from '../../../base/model/part.ts';
import { withLinkTarget, withTimeOf, type FileRecord } from '../../../cache/file-catalog.ts';
import type { UfsObject } from '../../../stores/under-store.ts';
import { checkValidatorKept } from '../../../stores/validators.ts';
import type { HeadCache } from './head-cache.ts';

export interface FoundFile extends FileRecord {
  /** Present when the under store was asked now or a short time ago. */
  readonly attributes?: ObjectAttributes;
  readonly source: 'catalog' | 'ufs';
  /** Its store has `writes=live`. */
  readonly isLive?: true;
}

export interface MarkedFile extends FoundFile {
  /**
   * Present if every read of the file is served like this, as long as the mark of the path in
   * `SharedRecords` is the same, and a live store has this version.
   */
  readonly mark?: Mark;
}

type TakesTimedVersion = (object: UfsObject, record: FileRecord) => boolean;

export class StoreLookups {
  readonly #heads: HeadCache;
  readonly #segmentSizeBytes: number;
  readonly #takesTimedVersion: TakesTimedVersion;

  constructor(heads: HeadCache, segmentSizeBytes: number, takesTimedVersion: TakesTimedVersion) {
    this.#takesTimedVersion = takesTimedVersion;
    this.#heads = heads;
    this.#segmentSizeBytes = segmentSizeBytes;
  }

  /** The record if the store has its version, and otherwise the store's file. */
  async confirm(
    path: string,
    record: FileRecord | undefined,
    maxAgeMs: number,
  ): Promise<FoundFile> {
    const object = await this.#heads.get(path, maxAgeMs, { loaded: record });
    return this.confirmed(object, record);
  }

  /** The same for an answer that the store has given. */
  confirmed(answer: UfsObject, record: FileRecord | undefined): FoundFile {
    const object =
      record && this.#takesTimedVersion(answer, record) ? besideRecord(answer, record) : answer;
    const found = record && confirmedBy(object, record);
    if (found) return found;
    checkValidatorKept(object.path, record?.version, object.version);
    return this.fileOf(object, record?.part);
  }

  /** @throws ufs_corrupt unless the store has replaced or deleted the corrupt version */
  async avoid({ path, version, part }: FileRecord): Promise<FoundFile> {
    const object = await this.#heads.get(path, 0).catch((thrown: unknown) => {
      if (toRingloadError(thrown).code === 'ufs_not_found') throw thrown;
    });
    if (object && object.version !== version) return this.fileOf(object, part);
    const message = `${path} did not match the checksum of its store when it was loaded: load it again when the store has the right bytes`;
    throw new RingloadError('ufs_corrupt', message, { details: { final: true } });
  }

  /** @param part of the version that was loaded: a changed file keeps its place in it */
  fileOf(found: UfsObject, part?: number): FoundFile {
    const { path, sizeBytes, version, mtimeMs } = found;
    const object = { path, sizeBytes, version, mtimeMs, ...attributesIn(found) };
    const file: FoundFile = {
      ...object,
      segmentSizeBytes: this.#segmentSizeBytes,
      segmented: true,
      replicaCount: 1,
      source: 'ufs',
    };
    return withLinkTarget(withPart(file, part), found.linkTarget);
  }
}

/** The record as the store describes it now. Undefined: the store has another version. */
export function confirmedBy(object: UfsObject, record: FileRecord): FoundFile | undefined {
  if (record.version !== object.version || record.sizeBytes !== object.sizeBytes) return undefined;
  const known = withLinkTarget(withTimeOf(record, object), object.linkTarget);
  // A spread that adds fields would give each record a hidden class of its own.
  return Object.assign({}, known, attributesIn(object), { source: 'catalog' } as const);
}

export function directoryError(path: string): RingloadError {
  return new RingloadError('ufs_not_found', `${path} is a directory`, {
    details: { isDirectory: true },
  });
}

/** Turns "not found" into a result. @throws any other error */
export function asAbsence(thrown: unknown): RingloadError {
  const error = toRingloadError(thrown);
  if (error.code === 'ufs_not_found') return error;
  throw thrown;
}

function attributesIn({ attributes }: UfsObject): Pick<FoundFile, 'attributes'> {
  return attributes === undefined ? {} : { attributes };
}
