/**
 * Google Cloud Storage as an under store: listings and descriptions of objects.
 *
 * Managed folders and the empty directories of a hierarchical namespace are not listed.
 */
import { RingloadError } from '../../base/errors.ts';
import { comparePaths, parsePath } from '../path.ts';
import type { ObjectChecksum } from '../object-sums.ts';
import type { DescribedObject, UfsObject } from '../under-store.ts';
import type { UnderStoreDependencies } from '../dependencies.ts';
import { isObject, isText, jsonOf, listOf, memberOf, membersOf } from '../kit/json.ts';
import { KeyStore, type KeyEntry, type KeyQuery } from '../kit/key-store.ts';
import { badListing, type StorePage } from '../kit/listing-order.ts';
import { sumOf } from '../kit/protocol.ts';
import type { GcsMount } from './kind.ts';
import {
  attributesOfResource,
  propertiesOfResource,
  listedResource,
  generationOf,
  objectOf,
  resourceIn,
  type Resource,
} from './objects.ts';
import { GcsProtocol, resourceAt } from './protocol.ts';
import { GcsWriter } from './writer.ts';
import { takesWrites } from '../mounts.ts';
import { unlessMissing } from '../kit/failures.ts';

const PAGE_MAX_COUNT = 1_000;
/** A whole description is eight times as long. `kind` tells an empty listing from other JSON. */
const LISTED = 'kind,nextPageToken,prefixes,items(name,size,generation,timeCreated)';

export class GcsStore extends KeyStore {
  readonly writer?: GcsWriter;
  readonly protocol: GcsProtocol;
  protected readonly includesStart = true;

  /** @throws config_invalid */
  constructor(mount: GcsMount, dependencies: UnderStoreDependencies) {
    const protocol = new GcsProtocol(mount, dependencies);
    super(mount, dependencies, protocol);
    this.protocol = protocol;
    if (takesWrites(mount)) this.writer = new GcsWriter(this, dependencies);
  }

  async stat(path: string, signal: AbortSignal): Promise<UfsObject> {
    const resource = await this.describe(path, signal);
    return { ...objectOf(path, resource), attributes: attributesOfResource(resource) };
  }

  async propertiesOf(path: string, signal: AbortSignal): Promise<DescribedObject> {
    const resource = await this.describe(path, signal);
    const { version, sizeBytes } = objectOf(path, resource);
    return {
      ...propertiesOfResource(resource),
      version,
      sizeBytes,
      attributes: attributesOfResource(resource),
    };
  }

  override async checksum(
    { path, version }: Pick<UfsObject, 'path' | 'version'>,
    signal: AbortSignal,
  ): Promise<ObjectChecksum | undefined> {
    if (this.mount.responseChecksums === 'ignore') return undefined;
    const request = this.protocol.json(resourceAt(path), { generation: generationOf(version) });
    const resource =
      (await this.document(`stat ${path}`, request, signal, resourceIn).catch(unlessMissing)) ??
      (await this.describe(path, signal));
    if (objectOf(path, resource).version === version) return sumOf('crc32c', resource.crc32c);
    throw new RingloadError('ufs_changed', `${path} has another generation now`);
  }

  describe(path: string, signal: AbortSignal): Promise<Resource> {
    const request = this.protocol.json(resourceAt(path), {});
    return this.document(`stat ${path}`, request, signal, resourceIn);
  }

  protected page(query: KeyQuery, signal: AbortSignal): Promise<StorePage<KeyEntry>> {
    const { prefix, delimiter, start, token, limit } = query;
    const { authority: bucket, key } = parsePath(prefix);
    const maxResults = Math.min(PAGE_MAX_COUNT, limit);
    const request = this.protocol.json(`/b/${bucket}/o`, {
      prefix: key,
      delimiter,
      startOffset: start && parsePath(start).key,
      pageToken: token,
      maxResults,
      fields: LISTED,
    });
    const pathOf = (name: string | undefined): string => {
      if (name) return `gs://${bucket}/${name}`;
      throw badListing(prefix, 'a key is missing');
    };
    return this.document(`list ${prefix}`, request, signal, (document) => {
      const listing = membersOf(jsonOf(document));
      if (listing['kind'] !== 'storage#objects')
        throw badListing(prefix, 'the response is not a listing');
      const nextPageToken = memberOf(listing, 'nextPageToken', isText);
      const prefixes = memberOf(listing, 'prefixes', listOf(isText)) ?? [];
      const items = memberOf(listing, 'items', listOf(isObject)) ?? [];
      const objects = items.map(listedResource).map((item) => objectOf(pathOf(item.name), item));
      // An emulator sends the groups of later pages, too.
      const last = nextPageToken ? objects[maxResults - 1]?.path : undefined;
      const groups = prefixes.map(pathOf).filter((path) => !last || comparePaths(path, last) < 0);
      const entries = [...objects, ...groups.map((path) => ({ path, isGroup: true }) as const)];
      return { entries, isLast: !nextPageToken, token: nextPageToken };
    });
  }
}
