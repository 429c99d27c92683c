/**
 * Lists an S3 store: everything below a root for loads, one level for clients. `listing.ts` fetches
 * and checks a page of a load; `listing-order.ts` continues a listing in stores with an order of their
 * own.
 *
 * A level is listed with a delimiter, so that the store skips the keys within groups. To continue after
 * a group, StartAfter is a key that sorts after the keys of the group. If a store returns the group
 * again, `listing-order.ts` leaves it out.
 */
import { ListObjectsV2Command, type _Object, type S3Client } from '@aws-sdk/client-s3';
import { RingloadError } from '../../base/errors.ts';
import { beyond } from '../../ufs/browse.ts';
import { throwIfCancelled } from '../../ufs/cancel.ts';
import { comparePaths, isAtOrBelow, parsePath } from '../../ufs/path.ts';
import type {
  BrowsePage,
  BrowseRequest,
  ListPage,
  ListRequest,
  UfsObject,
  UnderStore,
  BrowsedObject,
} from '../../ufs/under-store.ts';
import { ListingOrder, type StorePage, badListing, type Entry } from '../kit/listing-order.ts';
import { fetchKeys, decoderOf, isLastPage } from './listing.ts';
import type { S3Parts } from './current-client.ts';
import { versionFrom } from './version.ts';

export class S3Lister {
  readonly #parts: S3Parts;
  readonly #stat: UnderStore['stat'];
  readonly #order: ListingOrder;

  constructor(parts: S3Parts, stat: UnderStore['stat']) {
    this.#parts = parts;
    this.#stat = stat;
    this.#order = new ListingOrder(() => {
      const note =
        'the store does not list keys in the order of their bytes: its listings are read page by page';
      parts.dependencies.logger.info(note, { mount: parts.mount.path });
    });
  }

  async list(request: ListRequest, signal: AbortSignal): Promise<ListPage> {
    try {
      return await this.#listBelow(request, signal);
    } catch (thrown) {
      const object = isForbidden(thrown) ? await this.#rootAlone(request, signal) : undefined;
      if (!object) throw thrown;
      return { objects: [object], done: true, cursor: object.path };
    }
  }

  /**
   * The object `root`. An access policy may allow to read objects and not to list them. Undefined if
   * there is no such object, or it may not be read either.
   */
  async #rootAlone(
    { root, after }: ListRequest,
    signal: AbortSignal,
  ): Promise<UfsObject | undefined> {
    if (after !== undefined || parsePath(root).key === '') return undefined;
    try {
      return await this.#stat(root, signal);
    } catch (thrown) {
      throwIfCancelled(signal);
      if (isForbidden(thrown) || isMissing(thrown)) return undefined;
      throw thrown;
    }
  }

  async #listBelow(request: ListRequest, signal: AbortSignal): Promise<ListPage> {
    const { root, after, limit } = request;
    const { key } = parsePath(root);
    const isStart = after === undefined || comparePaths(after, `${root}/`) < 0;
    // Nothing below the root is greater. A store with its own order would begin anywhere.
    if (!isStart && !after.startsWith(`${root}/`))
      return { objects: [], done: true, cursor: after };

    const objects: UfsObject[] = [];
    if (key !== '' && (after === undefined || comparePaths(after, root) < 0)) {
      const first = await this.#beginOf(root, signal);
      objects.push(...first.objects.slice(0, limit));
      const done = first.isWhole && first.objects.length <= limit;
      if (done || objects.length === limit) {
        return { objects, done, cursor: objects.at(-1)?.path ?? root };
      }
    }
    const hadOwnOrder = this.#order.hasOwnOrder;
    const page = await this.#order.next({
      name: `${root}/`,
      after: isStart ? undefined : after,
      limit: limit - objects.length,
      isGuess: request.isGuess,
      fetch: (from) => this.#fetchKeys(`${root}/`, limit - objects.length, from, signal),
    });
    // The object `root` is looked up in another way now.
    if (isStart && page.hasOwnOrder && !hadOwnOrder) return this.#listBelow(request, signal);
    objects.push(...page.entries);
    const cursor = objects.at(-1)?.path ?? after;
    return {
      objects,
      done: page.done,
      ...(page.hasOwnOrder && { hasOwnOrder: true }),
      ...(cursor !== undefined && { cursor }),
    };
  }

  /**
   * The object `root` itself, if it exists. A root that has no other keys, or none at all, is listed
   * whole by the same request: an index file may name millions of such roots.
   */
  async #beginOf(
    root: string,
    signal: AbortSignal,
  ): Promise<{ readonly objects: readonly UfsObject[]; readonly isWhole: boolean }> {
    try {
      if (this.#order.hasOwnOrder) {
        return { objects: [await this.#stat(root, signal)], isWhole: false };
      }
      // In the order of S3 the root is the first key with this prefix.
      const { entries, isLast } = await this.#fetchKeys(root, 2, {}, signal);
      const objects = entries.filter(({ path }) =>
        isLast ? isAtOrBelow(root, path) : path === root,
      );
      return { objects: objects.sort((a, b) => comparePaths(a.path, b.path)), isWhole: isLast };
    } catch (thrown) {
      // Access policies often allow only the prefix `root/`. Then the object counts as missing.
      if (isForbidden(thrown) || (this.#order.hasOwnOrder && isMissing(thrown))) {
        return { objects: [], isWhole: false };
      }
      throw thrown;
    }
  }

  /** @param prefix a path, which may end within a name. */
  async #fetchKeys(
    prefix: string,
    limit: number,
    { after, token }: { after?: string; token?: string },
    signal: AbortSignal,
  ): Promise<StorePage<UfsObject>> {
    const { authority: bucket, key } = parsePath(prefix);
    const range = {
      bucket,
      prefix: key,
      limit,
      ...(after !== undefined && { after: parsePath(after).key }),
      ...(token !== undefined && { token }),
    };
    const page = await this.#parts.document(`list ${prefix}`, signal, (client, bounded) =>
      fetchKeys(client, range, bounded),
    );
    if (this.#parts.mount.responseChecksums !== 'thorough') return page;
    // The store is asked for checksums even if its listing names none.
    return { ...page, entries: page.entries.map((o) => ({ ...o, mayHaveChecksum: true })) };
  }

  async browse(request: BrowseRequest, signal: AbortSignal): Promise<BrowsePage> {
    const { prefix, delimiter, after, limit } = request;
    const isStart = after === undefined || comparePaths(after, prefix) < 0;
    if (!isStart && !after.startsWith(prefix)) return { objects: [], groups: [], done: true };
    const { entries, done } = await this.#order.next<BrowsedEntry>({
      name: `${prefix}\0${delimiter}`,
      after: isStart ? undefined : after,
      limit,
      fetch: (from) =>
        this.#parts.document(`browse ${prefix}`, signal, (client, bounded) =>
          fetchLevel(client, { request, ...from }, bounded),
        ),
    });
    const cursor = entries.at(-1)?.path;
    return {
      objects: entries.flatMap(({ object }) => object ?? []),
      groups: entries.filter(({ isGroup }) => isGroup).map(({ path }) => path),
      done,
      ...(cursor !== undefined && { cursor }),
    };
  }
}

function isForbidden(thrown: unknown): boolean {
  return thrown instanceof RingloadError && thrown.code === 'ufs_forbidden';
}

function isMissing(thrown: unknown): boolean {
  return thrown instanceof RingloadError && thrown.code === 'ufs_not_found';
}

export interface BrowsedEntry extends Entry {
  /** Undefined if the entry is a group. */
  readonly object?: BrowsedObject;
}

/** @throws ufs_bad_response, and the errors of the SDK */
async function fetchLevel(
  client: S3Client,
  { request, after, token }: { request: BrowseRequest; after?: string; token?: string },
  signal: AbortSignal,
): Promise<StorePage<BrowsedEntry>> {
  const { prefix, delimiter } = request;
  const { authority: bucket, key: keyPrefix } = parsePath(prefix);
  const output = await client.send(
    new ListObjectsV2Command({
      Bucket: bucket,
      Prefix: keyPrefix,
      ...(delimiter !== '' && { Delimiter: delimiter }),
      ...(after !== undefined && { StartAfter: parsePath(beyond(after, request)).key }),
      ContinuationToken: token,
      MaxKeys: request.limit,
      EncodingType: 'url',
      ...(request.withOwner && { FetchOwner: true }),
    }),
    { abortSignal: signal },
  );
  const isLast = isLastPage(output, prefix);
  const decode = decoderOf(output);
  const pathOf = (text: string | undefined): string => {
    const key = text === undefined ? undefined : decode(text);
    if (key === undefined || key === '') {
      throw badListing(prefix, 'a key is missing or cannot be decoded');
    }
    const path = `s3://${bucket}/${key}`;
    if (!path.startsWith(prefix)) throw badListing(prefix, 'a key lies outside the prefix');
    return path;
  };
  const objects = (output.Contents ?? []).map((found): BrowsedEntry => {
    const object = describe(pathOf(found.Key), found);
    return { path: object.path, object };
  });
  const groups = (output.CommonPrefixes ?? []).map(({ Prefix }): BrowsedEntry => ({
    path: pathOf(Prefix),
    isGroup: true,
  }));
  return { entries: merge(objects, groups), isLast, token: output.NextContinuationToken };
}

/** In order of paths if both lists are. Otherwise a path is out of order in the result, too. */
function merge(left: readonly BrowsedEntry[], right: readonly BrowsedEntry[]): BrowsedEntry[] {
  const merged: BrowsedEntry[] = [];
  let at = 0;
  for (const entry of left) {
    for (let next = right[at]; next && comparePaths(next.path, entry.path) < 0; next = right[at]) {
      merged.push(next);
      at += 1;
    }
    merged.push(entry);
  }
  return [...merged, ...right.slice(at)];
}

function describe(path: string, found: _Object): BrowsedObject {
  const { Size: sizeBytes, ETag, LastModified, StorageClass, Owner, ChecksumType } = found;
  if (sizeBytes === undefined || !Number.isSafeInteger(sizeBytes) || sizeBytes < 0) {
    throw badListing(path, 'an object has no valid size');
  }
  const [algorithm] = found.ChecksumAlgorithm ?? [];
  return {
    path,
    sizeBytes,
    version: versionFrom(ETag, LastModified),
    mtimeMs: LastModified?.getTime() ?? 0,
    ...(StorageClass !== undefined && { storageClass: StorageClass }),
    ...(Owner?.ID !== undefined && { owner: { id: Owner.ID, displayName: Owner.DisplayName } }),
    ...(algorithm !== undefined &&
      ChecksumType !== undefined && { checksums: { algorithm, type: ChecksumType } }),
  };
}
