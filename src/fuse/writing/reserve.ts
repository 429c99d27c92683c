/**
 * The bytes of a renamed file in an upload to its old name, which nobody sees unless it is completed.
 *
 * A look-up may be served from a cache. So the store is asked for a name by a copy from it into this upload,
 * which spoils the upload only if it succeeds.
 */
import { type ErrorCode, RingloadError, toRingloadError } from '../../base/errors.ts';
import type { Node } from '../nodes/node-table.ts';

export type StoredFile = Pick<Node, 'path' | 'sizeBytes'>;

export interface Reserve {
  readonly upload: string;
  /** Copies the beginning of a file as the first part. @param etag undefined: any version */
  copyFrom(file: StoredFile, etag: string | undefined): Promise<unknown>;
  /** @throws ufs_changed if the name is taken */
  complete(): Promise<unknown>;
  /** From here on it stays in the store unless it is dropped, also when the daemon stops. */
  keep(): void;
  drop(): void;
}

const NO_VERSION = '"none"';

/**
 * Stores the source again, unless the store has the copy at the target, or a file under the old name.
 * @returns whether it was stored
 * @throws if the store does not tell, or refuses the upload
 */
export async function restoreIfLost(
  reserve: Reserve,
  source: StoredFile,
  copy: { readonly path: string; readonly etag: string | undefined },
): Promise<boolean> {
  const target = { path: copy.path, sizeBytes: source.sizeBytes };
  if (!(await refusalOf(reserve.copyFrom(target, copy.etag)))) return false;
  const isTaken = async (): Promise<boolean> =>
    (await refusalOf(reserve.copyFrom(source, NO_VERSION))) !== 'ufs_not_found';
  // A peer of an older version ignores the condition of an upload.
  if (await isTaken()) return false;
  if (!(await refusalOf(reserve.complete(), ['ufs_changed']))) return true;
  // S3 also refuses the upload for a request to the same name that leaves no file.
  if (await isTaken()) return false;
  throw new RingloadError('ufs_unavailable', `the store has refused to take ${source.path} again`);
}

/** Undefined: the work has succeeded. @throws any other error than these */
async function refusalOf(
  work: Promise<unknown>,
  codes: readonly ErrorCode[] = ['ufs_not_found', 'ufs_changed'],
): Promise<ErrorCode | undefined> {
  try {
    await work;
    return undefined;
  } catch (thrown) {
    const { code } = toRingloadError(thrown);
    if (codes.includes(code)) return code;
    throw thrown;
  }
}
