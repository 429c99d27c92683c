/**
 * Fetches and reads the pages of List Blobs.
 *
 * A flat account lists in the order of names, and `startFrom` begins a page at any name. An account with
 * a hierarchical namespace lists directory by directory, with the directories as entries. Azure does not
 * document where `startFrom` begins in that order, so only markers continue such a listing.
 */
import { RingloadError, toWireError } from '../../base/errors.ts';
import { decodeXmlText } from '../../base/text/xml-text.ts';
import { beyond } from '../../ufs/browse.ts';
import type { BrowsedObject, BrowseRequest, UfsObject } from '../../ufs/under-store.ts';
import type { HttpStore } from '../kit/http-store.ts';
import { mergeLevel } from '../kit/key-lister.ts';
import type { BrowsedEntry, KeySource, PageStart } from '../kit/key-lister.ts';
import { badListing, type StorePage } from '../kit/listing-order.ts';
import { queryOf } from '../kit/protocol.ts';
import { md5Of, nameFault, STORAGE_CLASSES, UNFINISHED, versionOf } from './protocol.ts';
import type { BlobProtocol } from './protocol.ts';

/** Pages behind the first are full, because directories may fill many short ones. */
const PAGE_COUNT = 1_000;
/** Metadata has elements of any name, but only with text in them. */
const ENTRY = /<(Blob|BlobPrefix)>\s*(?=<[^/])(?:<Name( Encoded="true")?>([^<]+)<\/Name>)?/g;
const END = /^<NextMarker(?:\s*\/>|>([^<]*)<\/NextMarker>)\s*<\/EnumerationResults>\s*$/;

interface PageQuery {
  readonly prefix: string;
  readonly limit: number;
  readonly delimiter?: string;
  /** The least path of the page. */
  readonly start?: string | undefined;
}

export class BlobListing implements KeySource {
  readonly #store: HttpStore;
  readonly #protocol: BlobProtocol;
  readonly #hasHashes: boolean;
  /** Undefined until a listing has shown a blob. */
  #isHierarchical: boolean | undefined;

  constructor(store: HttpStore, protocol: BlobProtocol, hasHashes: boolean) {
    this.#store = store;
    this.#protocol = protocol;
    this.#hasHashes = hasHashes;
  }

  stat: KeySource['stat'] = (path, signal) => this.#store.stat(path, signal);

  isBucket(path: string): boolean {
    return /^az:\/\/[^/]+\/[^/]+\/?$/.test(path);
  }

  async keys(
    prefix: string,
    limit: number,
    from: PageStart,
    signal: AbortSignal,
  ): Promise<StorePage<UfsObject>> {
    const page = await this.#page({ prefix, limit, start: from.after }, from, signal);
    const entries = page.entries.map(({ object }) => {
      if (object) return object;
      throw badListing(prefix, 'it has groups (BlobPrefix) in place of blobs');
    });
    return { ...page, entries };
  }

  async level(
    request: BrowseRequest,
    from: PageStart,
    signal: AbortSignal,
  ): Promise<StorePage<BrowsedEntry>> {
    // `dir0` is the first name behind all of `dir/`.
    const start = from.after && beyond(from.after, request).replace(/\/\u{10ffff}$/u, '0');
    const page = await this.#page({ ...request, start }, from, signal);
    if (page.hasOwnOrder === true) return page;
    const objects = page.entries.filter(({ object }) => object);
    const groups = page.entries.filter(({ isGroup }) => isGroup);
    return { ...page, entries: mergeLevel(objects, groups) };
  }

  async #page(
    { prefix, limit, delimiter, start }: PageQuery,
    { after, token }: PageStart,
    signal: AbortSignal,
  ): Promise<StorePage<BrowsedEntry>> {
    if (after !== undefined && this.#isHierarchical === undefined) {
      await this.#page({ prefix, limit: 1 }, {}, signal);
    }
    const container = prefix.split('/', 4).join('/');
    const keyOf = (path = ''): string | undefined => path.slice(container.length + 1) || undefined;
    const query = queryOf({
      restype: 'container',
      comp: 'list',
      // It shows the directories that Hadoop and blobfuse make in flat accounts.
      include: 'metadata',
      prefix: keyOf(prefix),
      delimiter: delimiter === '' ? undefined : delimiter,
      marker: token,
      startFrom: this.#isHierarchical === true ? undefined : keyOf(start),
      // `startFrom` includes the cursor itself.
      maxresults: token === undefined ? limit + (after === undefined ? 0 : 1) : PAGE_COUNT,
    });
    const request = this.#protocol.to(container, 'GET', {}, query);
    try {
      const page = await this.#store.document(`list ${prefix}`, request, signal, ({ text }) =>
        this.#read(text, container, prefix, delimiter !== undefined),
      );
      if (after !== undefined && page.entries[0]?.path === after) page.entries.shift();
      return page;
    } catch (thrown) {
      const status = thrown instanceof RingloadError ? thrown.details['status'] : undefined;
      const isEmpty = (status === 400 || status === 409) && (await this.#isInFile(prefix, signal));
      if (isEmpty) return { entries: [], isLast: true, token: undefined };
      throw thrown;
    }
  }

  /** A hierarchical namespace refuses a prefix that leads through a file. */
  async #isInFile(prefix: string, signal: AbortSignal): Promise<boolean> {
    if (this.#isHierarchical === false) return false;
    for (let path = prefix; ;) {
      path = path.slice(0, path.lastIndexOf('/'));
      if (path.split('/').length <= 4) return false;
      if (await this.stat(path, signal).catch(() => undefined)) return true;
    }
  }

  /** Reads only the elements that count: a tree of the document would cost several times as much. */
  #read(
    text: string,
    container: string,
    prefix: string,
    isLevel: boolean,
  ): StorePage<BrowsedEntry> & { readonly entries: BrowsedEntry[] } {
    const endAt = text.lastIndexOf('<NextMarker');
    const end = END.exec(text.slice(endAt));
    const token = decodeXmlText(end?.[1] ?? '');
    if (!end || token === undefined || text.includes('<!')) {
      throw badListing(prefix, 'the response is no whole listing');
    }
    const entries: BrowsedEntry[] = [];
    const starts = [...text.matchAll(ENTRY)];
    for (const [at, { 1: tag, 2: isEncoded, 3: name, index }] of starts.entries()) {
      const key = name && decodeName(name, isEncoded !== undefined);
      if (!key) throw badListing(prefix, 'a name is missing or cannot be decoded');
      const path = `${container}/${key}`;
      if (!path.startsWith(prefix)) throw badListing(prefix, 'a name lies outside the prefix');
      const xml = text.slice(index, starts[at + 1]?.index ?? endAt);
      if (tag === 'BlobPrefix') {
        if (xml.includes('<ResourceType>')) this.#isHierarchical = true;
        entries.push({ path, isGroup: true });
        continue;
      }
      const object = this.#blob(path, xml, isLevel);
      if (object && !path.includes(UNFINISHED)) entries.push({ path, object });
    }
    const hasOwnOrder = this.#isHierarchical === true;
    return { entries, isLast: token === '', token: token || undefined, hasOwnOrder };
  }

  /** Undefined for a directory. */
  #blob(path: string, xml: string, isLevel: boolean): BrowsedObject | undefined {
    const properties = xml.slice(0, xml.indexOf('</Properties>') + 1);
    const type = /<ResourceType>(\w+)/.exec(properties)?.[1];
    this.#isHierarchical ||= type !== undefined;
    if (type === 'directory') return undefined;
    const sizeBytes = Number(/<Content-Length>(\d{1,15})</.exec(properties)?.[1]);
    if (Number.isNaN(sizeBytes)) throw badListing(path, 'a blob has no valid size');
    if (sizeBytes === 0 && /<hdi_isfolder>true</i.test(xml)) return undefined;
    const version = versionOf(decodeXmlText(/<Etag>([^<]*)/.exec(properties)?.[1] ?? ''), path);
    const mtimeMs = Date.parse(/<Last-Modified>([^<]*)/.exec(properties)?.[1] ?? '') || 0;
    if (isLevel) {
      const storageClass = STORAGE_CLASSES[/<AccessTier>([A-Z]\w+)/.exec(properties)?.[1] ?? ''];
      return { path, sizeBytes, version, mtimeMs, ...(storageClass && { storageClass }) };
    }
    const fault = nameFault(path);
    if (fault) return { path, sizeBytes, version, mtimeMs, refusal: toWireError(fault) };
    const hash = this.#hasHashes && md5Of(/<Content-MD5>([^<]*)/.exec(properties)?.[1]);
    return hash
      ? { path, sizeBytes, version, mtimeMs, hash }
      : { path, sizeBytes, version, mtimeMs };
  }
}

/** A name with characters that XML cannot hold is percent-encoded. */
function decodeName(text: string, isEncoded: boolean): string | undefined {
  const name = decodeXmlText(text);
  try {
    return name && isEncoded ? decodeURIComponent(name) : name;
  } catch {
    return undefined;
  }
}
