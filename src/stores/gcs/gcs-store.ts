/** Google Cloud Storage as an under store: listings and descriptions of objects. */
import { RingloadError } from '../../base/errors.ts';
import { beyond } from '../../ufs/browse.ts';
import { comparePaths, parsePath } from '../../ufs/path.ts';
import type { BrowsePage, BrowseRequest, ListPage, ListRequest } from '../../ufs/under-store.ts';
import type { ObjectChecksum, UfsObject } from '../../ufs/under-store.ts';
import type { UnderStoreDependencies } from '../kit/dependencies.ts';
import { HttpStore } from '../kit/http-store.ts';
import { KeyLister, mergeLevel, type KeySource, type PageStart } from '../kit/key-lister.ts';
import { badListing, type StorePage } from '../kit/listing-order.ts';
import { attributesOfResource, checksumOf, objectOf, type Resource } from './objects.ts';
import { GcsProtocol, resourceAt, type GcsMount } from './protocol.ts';
import { GcsWriter } from './writer.ts';

const PAGE_MAX_COUNT = 1_000;
/** A whole description is eight times as long. `kind` tells an empty listing from other JSON. */
const LISTED = 'kind,nextPageToken,prefixes,items(name,size,generation,timeCreated,crc32c)';

interface Listing {
  readonly kind?: string;
  readonly nextPageToken?: string;
  readonly prefixes?: readonly string[];
  readonly items?: readonly Resource[];
}

export class GcsStore extends HttpStore {
  readonly listsByKey = true;
  readonly hasAttributes = true;
  readonly writer?: GcsWriter;
  readonly protocol: GcsProtocol;
  readonly #lister: KeyLister;
  readonly #hasChecksums: boolean;

  /** @throws config_invalid */
  constructor(mount: GcsMount, dependencies: UnderStoreDependencies) {
    const protocol = new GcsProtocol(mount, dependencies);
    super(mount, dependencies, protocol);
    this.protocol = protocol;
    this.#hasChecksums = mount.responseChecksums !== 'ignore';
    const source: KeySource = {
      stat: (path, signal) => this.stat(path, signal),
      keys: (prefix, limit, from, signal) =>
        this.#page({ prefix, limit, delimiter: '' }, from, signal),
      level: async (request, from, signal) => {
        const { entries, groups, ...rest } = await this.#page(request, from, signal);
        const objects = entries.map((object) => ({ path: object.path, object }));
        const prefixes = groups.map((path) => ({ path, isGroup: true }) as const);
        return { ...rest, entries: mergeLevel(objects, prefixes) };
      },
    };
    this.#lister = new KeyLister(source, mount.path, dependencies.logger);
    if (mount.writes === 'through') this.writer = new GcsWriter(this);
  }

  list(request: ListRequest, signal: AbortSignal): Promise<ListPage> {
    return this.#lister.list(request, signal);
  }

  browse(request: BrowseRequest, signal: AbortSignal): Promise<BrowsePage> {
    return this.#lister.browse(request, signal);
  }

  async stat(path: string, signal: AbortSignal): Promise<UfsObject> {
    const resource = await this.describe(path, signal);
    return { ...objectOf(path, resource), attributes: attributesOfResource(resource) };
  }

  override async checksum(
    { path, version }: Pick<UfsObject, 'path' | 'version'>,
    signal: AbortSignal,
  ): Promise<ObjectChecksum | undefined> {
    if (!this.#hasChecksums) return undefined;
    const resource = await this.describe(path, signal);
    if (objectOf(path, resource).version === version) return checksumOf(resource.crc32c);
    throw new RingloadError('ufs_changed', `${path} has another generation now`);
  }

  describe(path: string, signal: AbortSignal): Promise<Resource> {
    const request = this.protocol.json(resourceAt(path), {});
    return this.document(`stat ${path}`, request, signal, ({ text }) => ({
      ...(JSON.parse(text) as Resource),
    }));
  }

  #page(
    request: BrowseRequest,
    { after, token }: PageStart,
    signal: AbortSignal,
  ): Promise<StorePage<UfsObject> & { readonly groups: readonly string[] }> {
    const { prefix, delimiter, limit } = request;
    const { authority: bucket, key } = parsePath(prefix);
    // `startOffset` is inclusive: the page may begin with `after`.
    const maxResults = Math.min(PAGE_MAX_COUNT, limit + (after === undefined ? 0 : 1));
    const listing = this.protocol.json(`/b/${bucket}/o`, {
      prefix: key,
      delimiter: delimiter || undefined,
      startOffset: after && parsePath(beyond(after, request)).key,
      pageToken: token,
      maxResults,
      fields: LISTED,
    });
    const pathOf = (name: string | undefined): string => {
      if (name && name.startsWith(key)) return `gs://${bucket}/${name}`;
      throw badListing(prefix, 'a key is missing or lies outside the prefix');
    };
    return this.document(`list ${prefix}`, listing, signal, ({ text }) => {
      const {
        kind,
        nextPageToken,
        items = [],
        prefixes = [],
      } = { ...(JSON.parse(text) as Listing) };
      if (kind !== 'storage#objects') throw badListing(prefix, 'the response is not a listing');
      const objects = items.map((item) => objectOf(pathOf(item.name), item));
      // An emulator sends the groups of later pages, too.
      const last = nextPageToken ? objects[maxResults - 1]?.path : undefined;
      return {
        entries: objects.filter(({ path }) => path !== after),
        groups: prefixes.map(pathOf).filter((path) => !last || comparePaths(path, last) < 0),
        isLast: !nextPageToken,
        token: nextPageToken,
      };
    });
  }
}
