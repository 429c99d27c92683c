/**
 * ListObjects, versions 1 and 2. The keys come from the under store, in the order of their UTF-8 bytes.
 *
 * A continuation token is the last key or group of its page, with the id of its snapshot, in base64. So
 * every peer can continue a listing, even after all peers were restarted. The marker of version 1 has the id behind
 * the key.
 */
import { asAtStore } from '../../base/model/timed-version.ts';
import { toRingloadError } from '../../base/errors.ts';
import type { Field } from '../../base/http/header-map.ts';
import {
  caveatsOf,
  type Caveats,
  type LevelRequest,
  type NameLevel,
} from '../../read/engine/door.ts';
import { cursorOf, nextOf, type PermittedNames } from '../../read/engine/permitted-files.ts';
import { entityTagOf } from '../../contract/conditions.ts';
import { isOwnFile, kindOf } from '../../stores/table.ts';
import { groupOf } from '../../stores/browse.ts';
import { comparePaths } from '../../stores/path.ts';
import type { BrowsedObject } from '../../stores/under-store.ts';
import type { Bucket, BucketMount } from '../../contract/buckets.ts';
import { xmlResponse, type S3Response } from './message.ts';
import { S3Error } from './s3-error.ts';
import { queryValue, type Target } from './target.ts';
import { listingXml, type ListedObject, type Owner } from '../../contract/s3-xml.ts';
import { cursorIn, splitCursor } from '../../base/model/snapshots/snapshot-cursor.ts';
import { asSeenFrom } from '../../base/model/snapshots/snapshot-path.ts';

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
  caveats: Caveats;
  /** The last key or group. */
  last?: string;
  /** The same with its snapshot, if it is in one. */
  next?: string | undefined;
}

type Names = Pick<PermittedNames, 'browse'>;

const PAGE_MAX_KEYS = 1_000;
export const OWNER: Owner = { id: 'ringload', displayName: 'ringload' };
const CAVEAT_FIELDS: readonly (readonly [keyof Caveats, Field])[] = [
  ['isCached', ['x-ringload-listing', 'cached']],
];

/** @param bucket as the caller sees it. @throws S3Error, ufs_* */
export async function listObjects(
  names: Names,
  bucket: Bucket,
  target: Target,
): Promise<S3Response> {
  const apiVersion = versionOf(target);
  const prefix = queryValue(target, 'prefix') ?? '';
  const delimiter = queryValue(target, 'delimiter') ?? '';
  const limit = limitOf(target);
  const isUrlEncoded = isUrlEncodedOf(target);
  refuseUnordered(target, delimiter);
  const { after, echoed } = startOf(target, apiVersion);
  const withOwner = apiVersion === 1 || queryValue(target, 'fetch-owner') === 'true';
  const ask = { prefix, delimiter, after, limit, withOwner };
  const page: Page = { objects: [], groups: [], isTruncated: false, caveats: {} };
  for (const mount of limit > 0 ? bucket.mounts : []) {
    await addFrom(names, mount, ask, page);
    if (page.isTruncated) break;
  }
  const { isTruncated, last } = page;
  const base = bucket.mounts[0]?.base ?? '';
  const xml = listingXml({
    bucket: bucket.name,
    apiVersion,
    prefix,
    delimiter,
    limit,
    isUrlEncoded,
    echoed,
    contents: page.objects
      .filter(({ path }) => !isOwnFile(path))
      .map((object) => listed(object, base, withOwner)),
    commonPrefixes: page.groups,
    isTruncated,
    ...(isTruncated &&
      last !== undefined && {
        next: apiVersion === 2 ? tokenOf(page.next ?? last) : markerOf(last, page.next),
      }),
  });
  const response = xmlResponse(200, xml);
  const fields = CAVEAT_FIELDS.filter(([name]) => page.caveats[name]).map(([, field]) => field);
  return { ...response, headers: [...response.headers, ...fields] };
}

/** Adds the keys of one mount to the page. If the page is full, only checks whether more follow. */
async function addFrom(names: Names, mount: BucketMount, ask: Ask, page: Page): Promise<void> {
  const { base } = mount;
  const keyPrefix = asSeenFrom(base + ask.prefix, base + mount.keyPrefix).slice(base.length);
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
  const found = await keysOf(names, {
    mount: mount.path,
    prefix: base + (isWithin ? ask.prefix : keyPrefix),
    delimiter: group === undefined ? ask.delimiter : '',
    after: group === undefined && ask.after !== '' ? base + ask.after : undefined,
    limit: group === undefined ? Math.max(1, left) : 1,
    withOwner: ask.withOwner,
  });
  page.caveats = { ...page.caveats, ...caveatsOf(found) };
  const count = found.objects.length + found.groups.length;
  if (count > 0 && left === 0) page.isTruncated = true;
  else if (group !== undefined) {
    if (count === 0) return;
    page.groups.push(group);
    page.last = group;
    page.next = undefined;
  } else {
    page.objects.push(...found.objects);
    page.groups.push(...found.groups.map((path) => path.slice(base.length)));
    page.isTruncated = !found.done;
    if (count === 0 && found.cursor === undefined) return;
    page.last = cursorOf(found).slice(base.length);
    page.next = nextOf(found).slice(base.length);
  }
}

/** What the engine finds, with its failures as S3 has them. */
async function keysOf(names: Names, request: LevelRequest): Promise<NameLevel> {
  try {
    return await names.browse(request);
  } catch (thrown) {
    const { code } = toRingloadError(thrown);
    const directory = request.prefix.slice(0, request.prefix.lastIndexOf('/'));
    const isListable = kindOf(directory)?.hasNoListing?.(directory) !== true;
    if (code === 'invalid_argument' && !isListable) {
      const message = `the store cannot list ${directory}: the prefix has to name a repository, with a slash at its end`;
      throw new S3Error('InvalidArgument', message, { cause: thrown });
    }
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
    const marker = queryValue(target, 'marker') ?? '';
    const { after = '', continues } = splitCursor(marker, MARKER_MARK);
    return { after: cursorIn(continues, after), echoed: [['Marker', marker]] };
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

/** The lowest character that XML can have. */
const MARKER_MARK = '\t';

function markerOf(last: string, next: string | undefined): string {
  return cursorIn(splitCursor(next).continues, last, MARKER_MARK);
}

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
    etag: entityTagOf(asAtStore(object)),
    mtimeMs,
    storageClass,
    checksums,
    ...(withOwner && { owner: owner ?? OWNER }),
  };
}
