/**
 * The pages of an S3 listing. `listing.ts` fetches and checks those of a load.
 *
 * A level is listed with a delimiter, so that the store skips the keys within groups. To continue after
 * a group, StartAfter is a key that sorts after the keys of the group. If a store returns the group
 * again, `listing-order.ts` leaves it out.
 */
import { ListObjectsV2Command, type _Object, type S3Client } from '@aws-sdk/client-s3';
import { beyond } from '../../ufs/browse.ts';
import { parsePath } from '../../ufs/path.ts';
import type { BrowseRequest, UfsObject, UnderStore, BrowsedObject } from '../../ufs/under-store.ts';
import {
  KeyLister,
  mergeLevel,
  type BrowsedEntry,
  type KeySource,
  type PageStart,
} from '../kit/key-lister.ts';
import { type StorePage, badListing } from '../kit/listing-order.ts';
import { fetchKeys, decoderOf, isLastPage } from './listing.ts';
import type { S3Parts } from './current-client.ts';
import { versionFrom } from '../kit/etags.ts';

export function s3Lister(parts: S3Parts, stat: UnderStore['stat']): KeyLister {
  const source: KeySource = {
    stat,
    keys: (prefix, limit, from, signal) => fetchPage(parts, { prefix, limit, ...from }, signal),
    level: (request, from, signal) =>
      parts.document(`browse ${request.prefix}`, signal, (client, bounded) =>
        fetchLevel(client, { request, ...from }, bounded),
      ),
  };
  return new KeyLister(source, parts.mount.path, parts.dependencies.logger);
}

async function fetchPage(
  parts: S3Parts,
  { prefix, limit, after, token }: PageStart & { readonly prefix: string; readonly limit: number },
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
  const page = await parts.document(`list ${prefix}`, signal, (client, bounded) =>
    fetchKeys(client, range, bounded),
  );
  if (parts.mount.responseChecksums !== 'thorough') return page;
  // The store is asked for checksums even if its listing names none.
  return { ...page, entries: page.entries.map((o) => ({ ...o, mayHaveChecksum: true })) };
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
  return { entries: mergeLevel(objects, groups), isLast, token: output.NextContinuationToken };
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
