/**
 * ListObjects, versions 1 and 2. The keys come from the under store, in the order of their UTF-8 bytes.
 *
 * A continuation token is the last key or group of its page, in base64. So every peer can continue a
 * listing, even after all peers were restarted.
 */
import { toRingloadError } from '../base/errors.ts';
import { entityTagOf } from '../http/conditions.ts';
import type { Field } from '../base/http/header-map.ts';
import { groupOf } from '../ufs/browse.ts';
import { comparePaths } from '../ufs/path.ts';
import type { BrowsedObject, BrowsePage, BrowseRequest } from '../ufs/under-store.ts';
import type { Bucket, BucketMount } from './buckets.ts';
import { S3Error } from './s3-error.ts';
import { queryValue, type Target } from './target.ts';
import { listingXml, type ListedObject, type Owner } from './xml.ts';
import { isOwnFile } from '../stores/table.ts';

/** The part of the keys that a page should contain. */
interface Ask {
  readonly prefix: string;
  readonly delimiter: string;
  /** The last key or group of the previous page. Empty: from the start. */
  readonly after: string;
  readonly limit: number;
  readonly withOwner: boolean;
}

interface Page {
  readonly objects: BrowsedObject[];
  readonly groups: string[];
  isTruncated: boolean;
  /** The last key or group, if the under store says which one it is. Otherwise it is the greatest. */
  last?: string | undefined;
}

const PAGE_MAX_KEYS = 1_000;
const OWNER: Owner = { id: 'ringload', displayName: 'ringload' };

/** One level of the keys of a mount. */
export type Browse = (mount: BucketMount, request: BrowseRequest) => Promise<BrowsePage>;

/** @throws S3Error, ufs_* */
export async function listObjects(browse: Browse, bucket: Bucket, target: Target): Promise<string> {
  const apiVersion = versionOf(target);
  const prefix = queryValue(target, 'prefix') ?? '';
  const delimiter = queryValue(target, 'delimiter') ?? '';
  const limit = limitOf(target);
  const isUrlEncoded = isUrlEncodedOf(target);
  refuseUnordered(target, delimiter);
  const start = startOf(target, apiVersion);
  const withOwner = apiVersion === 1 || queryValue(target, 'fetch-owner') === 'true';
  const ask = { prefix, delimiter, after: start.after, limit, withOwner };
  const page: Page = { objects: [], groups: [], isTruncated: false };
  if (limit > 0) {
    for (const mount of bucket.mounts) {
      await addFrom(browse, mount, ask, page);
      if (page.isTruncated) break;
    }
  }
  const base = bucket.mounts[0]?.base ?? '';
  const keys = [...page.objects.map(({ path }) => path.slice(base.length)), ...page.groups];
  const last = page.last ?? keys.sort(comparePaths).at(-1);
  return listingXml({
    bucket: bucket.name,
    apiVersion,
    prefix,
    delimiter,
    limit,
    isUrlEncoded,
    echoed: start.echoed,
    contents: page.objects
      .filter(({ path }) => !isOwnFile(path))
      .map((object) => listed(object, base, withOwner)),
    commonPrefixes: page.groups,
    isTruncated: page.isTruncated,
    ...(page.isTruncated &&
      last !== undefined && { next: apiVersion === 2 ? tokenOf(last) : last }),
  });
}

/** Adds the keys of one mount to the page. If the page is full, only checks whether more follow. */
async function addFrom(browse: Browse, mount: BucketMount, ask: Ask, page: Page): Promise<void> {
  const { base, keyPrefix } = mount;
  const isWithin = ask.prefix.startsWith(keyPrefix);
  if (!isWithin && !keyPrefix.startsWith(ask.prefix)) return;
  const group = isWithin ? undefined : groupOf(keyPrefix, ask);
  if (
    group !== undefined &&
    (comparePaths(group, ask.after) <= 0 || group === page.groups.at(-1))
  ) {
    return;
  }
  const left = ask.limit - page.objects.length - page.groups.length;
  const after = ask.after === '' ? {} : { after: base + ask.after };
  const request: BrowseRequest = {
    prefix: base + (isWithin ? ask.prefix : keyPrefix),
    delimiter: group === undefined ? ask.delimiter : '',
    ...(group === undefined && after),
    limit: group === undefined ? Math.max(1, left) : 1,
    ...(ask.withOwner && { withOwner: true }),
  };
  const found = await keysOf(browse, mount, request);
  const count = found.objects.length + found.groups.length;
  if (count > 0 && left === 0) page.isTruncated = true;
  else if (group !== undefined) {
    if (count === 0) return;
    page.groups.push(group);
    page.last = group;
  } else {
    page.objects.push(...found.objects);
    page.groups.push(...found.groups.map((path) => path.slice(base.length)));
    page.isTruncated = !found.done;
    if (count > 0) page.last = found.cursor?.slice(base.length);
  }
}

/** What `browse` finds, with its failures as S3 has them. */
async function keysOf(
  browse: Browse,
  mount: BucketMount,
  request: BrowseRequest,
): Promise<BrowsePage> {
  try {
    return await browse(mount, request);
  } catch (thrown) {
    const { code } = toRingloadError(thrown);
    // The store cannot have such keys, so there is nothing to list.
    if (code === 'invalid_argument') return { objects: [], groups: [], done: true };
    if (code === 'ufs_not_found') throw new S3Error('NoSuchBucket', undefined, { cause: thrown });
    throw thrown;
  }
}

function versionOf(target: Target): 1 | 2 {
  const type = queryValue(target, 'list-type');
  if (type === undefined || type === '1') return 1;
  if (type === '2') return 2;
  throw new S3Error('InvalidArgument', 'Invalid list-type', { fields: [['ArgumentValue', type]] });
}

function limitOf(target: Target): number {
  const text = queryValue(target, 'max-keys') ?? '';
  if (text === '') return PAGE_MAX_KEYS;
  if (/^\d{1,10}$/.test(text)) return Math.min(PAGE_MAX_KEYS, Number(text));
  throw new S3Error('InvalidArgument', 'Provided max-keys not an integer or within integer range', {
    fields: [
      ['ArgumentName', 'max-keys'],
      ['ArgumentValue', text],
    ],
  });
}

function isUrlEncodedOf(target: Target): boolean {
  const type = queryValue(target, 'encoding-type');
  if (type === undefined || type === 'url') return type !== undefined;
  throw new S3Error('InvalidArgument', 'Invalid Encoding Method specified in Request');
}

/**
 * `allow-unordered` is an extension of other servers, with which keys may come in any order. Here they
 * are always in order. As in those servers, a delimiter cannot be combined with it.
 */
function refuseUnordered(target: Target, delimiter: string): void {
  if (queryValue(target, 'allow-unordered') === 'true' && delimiter !== '') {
    throw new S3Error('InvalidArgument', 'allow-unordered and delimiter exclude each other');
  }
}

function startOf(
  target: Target,
  apiVersion: 1 | 2,
): { readonly after: string; readonly echoed: readonly Field[] } {
  if (apiVersion === 1) {
    const after = queryValue(target, 'marker') ?? '';
    return { after, echoed: [['Marker', after]] };
  }
  const startAfter = queryValue(target, 'start-after');
  const token = queryValue(target, 'continuation-token');
  const echoed: Field[] = [];
  if (startAfter !== undefined) echoed.push(['StartAfter', startAfter]);
  if (token !== undefined) echoed.push(['ContinuationToken', token]);
  const isEmpty = token === undefined || token === '';
  return { after: isEmpty ? (startAfter ?? '') : keyOf(token), echoed };
}

/** The first character of every continuation token. */
const TOKEN_HEAD = '1';

function tokenOf(key: string): string {
  return TOKEN_HEAD + Buffer.from(key).toString('base64url');
}

function keyOf(token: string): string {
  const key = Buffer.from(token.slice(TOKEN_HEAD.length), 'base64url').toString();
  if (tokenOf(key) === token) return key;
  throw new S3Error('InvalidArgument', 'The continuation token provided is incorrect');
}

function listed(object: BrowsedObject, base: string, withOwner: boolean): ListedObject {
  const { path, sizeBytes, mtimeMs, storageClass, owner, checksums } = object;
  return {
    key: path.slice(base.length),
    sizeBytes,
    etag: entityTagOf(object),
    mtimeMs,
    storageClass,
    checksums,
    ...(withOwner && { owner: owner ?? OWNER }),
  };
}
