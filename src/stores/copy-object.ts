/** Copies and deletes one version of an object within its store, by what the store can do. */
import { createHash } from 'node:crypto';
import { checksumAmong } from '../base/checksums/s3-checksums.ts';
import { RingloadError, toRingloadError } from '../base/errors.ts';
import { MIB } from '../base/units.ts';
import { forEachAtOnce } from '../base/limits/work-limit.ts';
import { KeptProperties } from './kept-properties.ts';
import type { StoreWriter, UploadWriter, WriteField, WriteResponse } from './store-writer.ts';
import type { DescribedObject, UfsObject, UnderStore } from './under-store.ts';
import { isUnable } from './write-outcome.ts';

type Store = UnderStore & { readonly writer: StoreWriter };
/** The request that changes an object, with these conditions. */
type Write<T> = (fields: readonly WriteField[]) => Promise<T>;

/** A store may normalise such a key in the header of a copy, and then copy another object. */
export const AMBIGUOUS_KEY = /(?:^|\/)\.{0,2}\/|(?:^|\/)\.{1,2}$/;
/** The attributes that a copy takes from its source. */
export const METADATA =
  /^(?:cache-control|content-(?:disposition|encoding|language|type)|expires|x-amz-meta-.*)$/;
export const NO_BYTES = { sizeBytes: 0, body: new Uint8Array() } as const;

const PART_BYTES = 256 * MIB;
const PART_MAX_COUNT = 10_000;
/** One request to S3 moves about 90 MB/s, and costs the peer nothing but a connection. */
const COPIED_PARTS_AT_ONCE = 32;
/** The bytes of these pass through the peer, on two connections. */
const SENT_PARTS_AT_ONCE = 4;

export interface CopyOptions {
  /**
   * The only version that the copy may replace; it gets another one if the store has a way to that.
   * Undefined: it replaces no file.
   */
  readonly over?: string | undefined;
  /** The store has just shown that the target is as `over` says. */
  readonly isOverSeen?: boolean | undefined;
  /** Of the source, if the store was asked already. */
  readonly described?: DescribedObject | undefined;
  /** Runs the request for a part, or for the end of a copy in parts. It may delay and repeat it. */
  readonly step?: <T>(request: () => Promise<T>) => Promise<T>;
  readonly leastPartBytes?: number;
}

/**
 * The copy keeps the metadata and the {@link KeptProperties} of the object.
 * @returns the ETag of the copy
 * @throws ufs_changed if the store has another version of the source or of the target
 */
export async function copyObject(
  store: Store,
  object: Pick<UfsObject, 'path' | 'version' | 'sizeBytes'>,
  path: string,
  signal: AbortSignal,
  options: CopyOptions = {},
): Promise<string> {
  const { over, described, step = atOnce, leastPartBytes = PART_BYTES } = options;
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
  const attributes = async () => {
    const { attributes: all = [] } = described ?? (await store.stat(object.path, signal));
    const metadata = all.filter(([name]) => METADATA.test(name));
    return { metadata, lateChecksum: checksumAmong(all) };
  };

  const kept = new KeptProperties(store, object.path, signal, 'all', described);
  const commit = <T>(write: Write<T>): Promise<T> =>
    write([over === undefined ? ['if-none-match', '*'] : ['if-match', `"${over}"`]]);

  const inParts = async (uploads: UploadWriter, partBytes: number): Promise<WriteResponse> => {
    const { metadata } = await attributes();
    const begin: Write<string> = (own) => uploads.create(path, [...metadata, ...own], signal);
    const upload = { path, uploadId: await kept.forBytes(begin) };
    const count = Math.max(1, Math.ceil(sizeBytes / partBytes));
    const parts = Array.from({ length: count }, (_, at) => ({ partNumber: at + 1, etag: '' }));
    const rangeOf = (partNumber: number) => {
      const offset = (partNumber - 1) * partBytes;
      return { offset, length: Math.min(partBytes, sizeBytes - offset) };
    };
    const copyPart = async (partNumber: number) => {
      // S3 refuses a range of a small source.
      const from = { ...source, range: count > 1 ? rangeOf(partNumber) : undefined };
      return uploads
        .copyPart?.({ ...upload, partNumber, source: from }, signal)
        .catch(unlessUnable);
    };
    const sendPart = (partNumber: number) => {
      const { offset, length } = rangeOf(partNumber);
      return uploads.putPart(
        { ...upload, partNumber, ...bodyOf(offset, length), fields: [] },
        signal,
      );
    };
    try {
      await forEachAtOnce(mayCopy ? parts : [], COPIED_PARTS_AT_ONCE, async (part) => {
        const copied = await step(() => copyPart(part.partNumber));
        if (copied) part.etag = etagOf(copied);
      });
      const left = parts.filter(({ etag }) => etag === '');
      await forEachAtOnce(left, SENT_PARTS_AT_ONCE, async (part) => {
        part.etag = etagOf(await step(() => sendPart(part.partNumber)));
      });
      return await commit((fields) =>
        step(() => uploads.complete({ ...upload, parts, fields }, signal)),
      );
    } catch (thrown) {
      await uploads.abort(upload, signal).catch(() => undefined);
      throw thrown;
    }
  };

  const throughPeer = async (): Promise<WriteResponse> => {
    const { metadata, lateChecksum } = await attributes();
    const put: Write<WriteResponse> = (fields) =>
      writer.put(
        { path, ...bodyOf(0, sizeBytes), fields: [...metadata, ...fields], lateChecksum },
        signal,
      );
    return kept.forBytes((own) => commit((fields) => put([...own, ...fields])));
  };
  const whole = async (): Promise<WriteResponse> => {
    const seenVersion = options.isOverSeen === true ? (over ?? null) : undefined;
    const request = { path, source: { ...source, range: undefined }, seenVersion };
    const send: Write<WriteResponse | undefined> = async (fields) =>
      kept.forCopy(async (own) =>
        writer.copy?.({ ...request, fields: [...own, ...fields] }, signal),
      );
    const copy = () =>
      (seenVersion === undefined ? undefined : writer.inTurn?.(path, () => commit(send))) ??
      commit(send);
    const copied = mayCopy && writer.copy ? await copy().catch(unlessUnable) : undefined;
    return copied ?? throughPeer();
  };

  const { uploads } = writer;
  const partBytes = Math.max(leastPartBytes, Math.ceil(sizeBytes / PART_MAX_COUNT));
  const isLarge = sizeBytes > leastPartBytes;
  const isUnchanged = (etag: string): boolean => over !== undefined && etag === `"${over}"`;
  // A store that copies no parts copies objects of any size.
  let etag = etagOf(await (isLarge && uploads?.copyPart ? inParts(uploads, partBytes) : whole()));
  // An ETag of S3 follows from the bytes and from how they are cut into parts.
  if (isUnchanged(etag) && uploads) etag = etagOf(await inParts(uploads, partBytes + MIB));
  // SeaweedFS gives a whole copy the ETag of a source of one part.
  if (isUnchanged(etag) && !isLarge) etag = etagOf(await throughPeer());
  return etag;
}

/** Reads both unless their sizes or versions tell. @throws ufs_changed if one has another version */
export async function haveSameBytes(
  store: UnderStore,
  pair: readonly [UfsObject, UfsObject],
  signal: AbortSignal,
): Promise<boolean> {
  const [{ sizeBytes, version }, other] = pair;
  if (sizeBytes !== other.sizeBytes) return false;
  if (sizeBytes === 0 || version === other.version) return true;
  const digestOf = async (object: UfsObject): Promise<string> => {
    const hash = createHash('sha256');
    const { path, version } = object;
    const range = { path, version, sizeBytes, offset: 0, length: sizeBytes };
    for await (const piece of store.readRange(range, signal)) hash.update(piece);
    return hash.digest('hex');
  };
  return new Set(await Promise.all(pair.map(digestOf))).size === 1;
}

/** @returns false if the store has another version, which stays */
export async function deleteVersion(
  store: Pick<Store, 'stat' | 'writer'>,
  { path, version }: Pick<UfsObject, 'path' | 'version'>,
  signal: AbortSignal,
): Promise<boolean> {
  try {
    await store.writer.delete(path, signal, version).catch(async (thrown: unknown) => {
      // Some stores refuse the condition for a missing object.
      if (toRingloadError(thrown).code === 'ufs_changed') await store.stat(path, signal);
      throw thrown;
    });
    return true;
  } catch (thrown) {
    return isGone(thrown);
  }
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
    await writer.delete(path, signal, object.version);
    return true;
  } catch (thrown) {
    return isGone(thrown);
  }
}

function atOnce<T>(request: () => Promise<T>): Promise<T> {
  return request();
}

/** False for another version. @throws every other error */
function isGone(thrown: unknown): boolean {
  const { code } = toRingloadError(thrown);
  if (code === 'ufs_not_found' || code === 'ufs_changed') return code === 'ufs_not_found';
  throw thrown;
}

/** For a request that the store does not implement. */
export function unlessUnable(thrown: unknown): undefined {
  if (isUnable(thrown)) return undefined;
  throw thrown;
}

function etagOf({ fields }: WriteResponse): string {
  const etag = fields.find(([name]) => name === 'etag')?.[1];
  if (etag !== undefined) return etag;
  throw new RingloadError('ufs_bad_response', 'the store has named no ETag for a copy');
}
