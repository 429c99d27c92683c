/**
 * Listings of a store that does not list keys in the order of their bytes, as an edit of the faulty
 * origin's own listings.
 */
import { setTimeout as delay } from 'node:timers/promises';

import { compareUtf8 } from '../../src/base/text/utf8-order.ts';
import { etagOf, type ObjectSet } from '../../src/cli/sample/object-set.ts';
import type { SampleRequest } from '../../src/cli/sample/s3-request.ts';
import { listingXml } from '../../src/contract/s3-xml.ts';
import type { FaultRule } from './faulty-origin.ts';

export interface OwnOrder {
  /** Brings keys into the order of the store. */
  readonly arrange: (keys: readonly string[]) => readonly string[];
  /** False: a listing begins at its token or at the beginning. */
  readonly knowsStartAfter: boolean;
  /** Most keys and groups of a page. Default 1,000. */
  readonly pageMaxKeys?: number;
  /** So many empty pages come before the first key. Default 0. */
  readonly emptyPageCount?: number;
  /** Each page takes so much longer. Default 0. */
  readonly delayMs?: number;
}

/** Directory by directory: `a/1` before `a-x`. */
export function byDirectory(keys: readonly string[]): readonly string[] {
  const walked = (key: string): string => key.replaceAll('/', '\0');
  return keys.toSorted((a, b) => compareUtf8(walked(a), walked(b)));
}

/** Groups of `size` keys, each in order, from the last to the first. */
export function byBlocks(size: number): OwnOrder['arrange'] {
  return (keys) => {
    const sorted = keys.toSorted(compareUtf8);
    const blocks: string[][] = [];
    while (sorted.length > 0) blocks.unshift(sorted.splice(0, size));
    return blocks.flat();
  };
}

export function listingsIn(order: OwnOrder, objects: ObjectSet): FaultRule {
  const edit = async (_text: string, request: SampleRequest): Promise<string> => {
    if (order.delayMs !== undefined) await delay(order.delayMs);
    return list(order, objects, request);
  };
  return { operation: 'list', action: { kind: 'edit', edit } };
}

/** What a continuation token says: how many empty pages came, and the place in the listing. */
type Place = readonly [emptyPageCount: number, startAfter: string, offset: number];

function list(order: OwnOrder, objects: ObjectSet, { bucket, query }: SampleRequest): string {
  const prefix = query.get('prefix') ?? '';
  const delimiter = query.get('delimiter') ?? '';
  const asked = Number(query.get('max-keys') ?? 1_000);
  const limit = Math.min(asked, order.pageMaxKeys ?? 1_000);
  const start = order.knowsStartAfter ? (query.get('start-after') ?? '') : '';
  const token = query.get('continuation-token');
  const place: Place = token === undefined ? [0, start, 0] : (JSON.parse(token) as Place);
  const [emptyCount, after, offset] = place;
  const names = namesAfter(after, order, objects, { prefix, delimiter });
  const isEmpty = emptyCount < (order.emptyPageCount ?? 0);
  const shown = isEmpty ? [] : names.slice(offset, offset + limit);
  const next: Place = [emptyCount + (isEmpty ? 1 : 0), after, offset + shown.length];
  const found = shown.map((name) => objects.find(name) ?? name);
  return listingXml({
    ...{ bucket, apiVersion: 2, prefix, delimiter, limit, echoed: [] },
    isUrlEncoded: query.get('encoding-type') === 'url',
    contents: found
      .filter((each) => typeof each !== 'string')
      .map((object) => ({ ...object, etag: `"${etagOf(object)}"` })),
    commonPrefixes: found.filter((each) => typeof each === 'string'),
    ...((isEmpty || next[2] < names.length) && { next: JSON.stringify(next) }),
  });
}

/** Keys and groups, in the order of the store. */
function namesAfter(
  after: string,
  { arrange }: OwnOrder,
  objects: ObjectSet,
  { prefix, delimiter }: { readonly prefix: string; readonly delimiter: string },
): readonly string[] {
  const keys = new Set([...objects.following('')].map(({ key }) => key));
  const arranged = arrange([...(after === '' ? keys : keys.add(after))]);
  const names = arranged
    .slice(after === '' ? 0 : arranged.indexOf(after) + 1)
    .filter((key) => key.startsWith(prefix))
    .map((key) => {
      const cut = delimiter === '' ? -1 : key.indexOf(delimiter, prefix.length);
      return cut < 0 ? key : key.slice(0, cut + delimiter.length);
    });
  return [...new Set(names)];
}
