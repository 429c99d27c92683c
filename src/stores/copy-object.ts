/** Copies and deletes one version of an object within its store, by what the store can do. */
import { RingloadError, toRingloadError } from '../base/errors.ts';
import { MIB } from '../base/units.ts';
import { forEachAtOnce } from '../base/limits/work-limit.ts';
import type { StoreWriter, UploadWriter, WriteResponse } from './store-writer.ts';
import type { UfsObject, UnderStore } from './under-store.ts';

type Store = UnderStore & { readonly writer: StoreWriter };

/** A store may normalise such a key in the header of a copy, and then copy another object. */
export const AMBIGUOUS_KEY = /(?:^|\/)\.{0,2}\/|(?:^|\/)\.{1,2}$/;
/** The attributes that a copy takes from its source. */
export const METADATA =
  /^(?:cache-control|content-(?:disposition|encoding|language|type)|expires|x-amz-meta-.*)$/;
export const NO_BYTES = { sizeBytes: 0, body: new Uint8Array() } as const;

const PART_BYTES = 256 * MIB;
const PART_MAX_COUNT = 10_000;
const RUNNING_PARTS_COUNT = 4;

/** @returns the ETag of the copy. @throws ufs_changed if the store has another version of the source */
export async function copyObject(
  store: Store,
  object: UfsObject,
  path: string,
  signal: AbortSignal,
  leastPartBytes = PART_BYTES,
): Promise<string> {
  const { writer } = store;
  const { sizeBytes, version } = object;
  const mayCopy = !AMBIGUOUS_KEY.test(object.path.slice(object.path.indexOf('//') + 2));
  const source = { path: object.path, version };
  const bodyOf = (offset: number, length: number) =>
    length === 0
      ? NO_BYTES
      : {
          sizeBytes: length,
          body: store.readRange({ ...source, sizeBytes, offset, length }, signal),
        };
  const attributes = async () =>
    ((await store.stat(object.path, signal)).attributes ?? []).filter(([name]) =>
      METADATA.test(name),
    );

  const inParts = async (uploads: UploadWriter): Promise<WriteResponse> => {
    const partBytes = Math.max(leastPartBytes, Math.ceil(sizeBytes / PART_MAX_COUNT));
    const upload = { path, uploadId: await uploads.create(path, await attributes(), signal) };
    const count = Math.ceil(sizeBytes / partBytes);
    const parts = Array.from({ length: count }, (_, at) => ({ partNumber: at + 1, etag: '' }));
    try {
      await forEachAtOnce(parts, RUNNING_PARTS_COUNT, async (part, at) => {
        const offset = at * partBytes;
        const range = { offset, length: Math.min(partBytes, sizeBytes - offset) };
        const own = { ...upload, partNumber: part.partNumber };
        const copy = () => uploads.copyPart?.({ ...own, source: { ...source, range } }, signal);
        part.etag = etagOf(
          (mayCopy ? await copy()?.catch(unlessUnable) : undefined) ??
            (await uploads.putPart(
              { ...own, ...bodyOf(offset, range.length), fields: [] },
              signal,
            )),
        );
      });
      return await uploads.complete({ ...upload, parts, fields: [] }, signal);
    } catch (thrown) {
      await uploads.abort(upload, signal).catch(() => undefined);
      throw thrown;
    }
  };

  // A store that copies no parts copies objects of any size.
  if (sizeBytes > leastPartBytes && writer.uploads?.copyPart) {
    return etagOf(await inParts(writer.uploads));
  }
  const whole = { path, source: { ...source, range: undefined }, fields: [] };
  const copied = mayCopy ? await writer.copy?.(whole, signal).catch(unlessUnable) : undefined;
  if (copied) return etagOf(copied);
  const fields = await attributes();
  return etagOf(await writer.put({ path, ...bodyOf(0, sizeBytes), fields }, signal));
}

/**
 * Some stores ignore the condition of a delete, so the version is compared before it too.
 * @returns false if the store has another version, which stays
 */
export function deleteVersion(
  store: Store,
  { path, version }: Pick<UfsObject, 'path' | 'version'>,
  signal: AbortSignal,
): Promise<boolean> {
  return deleteIf(store, store.writer, path, (object) => object.version === version, signal);
}

/** As {@link deleteVersion}, for the version that the store has, if that is wanted. */
export async function deleteIf(
  store: Pick<UnderStore, 'stat'>,
  writer: StoreWriter,
  path: string,
  isWanted: (object: UfsObject) => boolean,
  signal: AbortSignal,
): Promise<boolean> {
  try {
    const object = await store.stat(path, signal);
    if (!isWanted(object)) return false;
    const { version } = object;
    const deleted = await writer.delete(path, signal, version).catch(unlessUnable);
    if (!deleted) await writer.delete(path, signal);
    return true;
  } catch (thrown) {
    const { code } = toRingloadError(thrown);
    if (code === 'ufs_not_found' || code === 'ufs_changed') return code === 'ufs_not_found';
    throw thrown;
  }
}

/** For a request that the store does not implement. */
export function unlessUnable(thrown: unknown): undefined {
  if (toRingloadError(thrown).details['status'] === 501) return undefined;
  throw thrown;
}

function etagOf({ fields }: WriteResponse): string {
  const etag = fields.find(([name]) => name === 'etag')?.[1];
  if (etag !== undefined) return etag;
  throw new RingloadError('ufs_bad_response', 'the store has named no ETag for a copy');
}
