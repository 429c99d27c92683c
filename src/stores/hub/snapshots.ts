/**
 * What repositories contain. A snapshot is one commit with its files; a commit never changes, so it is
 * listed once for all names that lead to it, however many callers wait for it.
 *
 * A listing goes on when its callers have left, and one that fails keeps its pages for the next attempt:
 * a large data set needs more requests than the hub allows in one window.
 *
 * A listing that leaves out a file of the commit fails, so that no load removes that file from the caches.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { Clock } from '../../base/clock.ts';
import { toRingloadError } from '../../base/errors.ts';
import { SharedResults } from '../../base/collections/shared-results.ts';
import { comparePaths } from '../path.ts';
import { essentialsOf, fileIn, nextLinkIn } from '../repository-index.ts';
import type { HubFile, HubIndex, HubInfo } from '../repository-index.ts';
import { unusable } from '../kit/failures.ts';
import type { HttpStore } from '../kit/http-store.ts';
import { TokenChain } from '../kit/listing-order.ts';
import type { StoreRequest } from '../kit/protocol.ts';
import { entriesIn, revisionIn, siblingsOf, type Entry } from './documents.ts';
import type { HubProtocol } from './hub-protocol.ts';
import { HUB_INDEX_FILE, HUB_NOTE_FILE, type HubPlace } from './kind.ts';

/** So long the hub is not asked again where a branch is, except by a load. */
export const BRANCH_KEPT_MS = 30_000;
/** Of all snapshots together, up to 450 MB. A larger repository is kept alone. */
const FILE_MAX_COUNT = 1_000_000;
/** What a head or a snapshot counts besides its files. */
const BASE_COUNT = 100;
const PARTIAL_MAX_COUNT = 4;
const INDEX_PART_FILES = 1_000;

/** Where a branch, tag or commit is. */
export interface Head {
  readonly commit: string;
  readonly info: HubInfo;
  /** Files that the commit is known to have. */
  readonly siblings: readonly string[];
}

export interface Snapshot extends HubIndex {
  /** The hub hides the hashes of a gated repository from those who have no access. */
  readonly isMasked: boolean;
  /** By the names of the files. */
  readonly xetIds: ReadonlyMap<string, string>;
  /** Of the parts of the index file. Their text is made again for each read, and not kept. */
  readonly partBytes: readonly number[];
  readonly index: { readonly version: string; readonly sizeBytes: number };
}

interface Listing {
  readonly files: HubFile[];
  readonly xetIds: Map<string, string>;
  isMasked: boolean;
  next: StoreRequest | undefined;
}

export class Snapshots {
  readonly #store: HttpStore;
  readonly #protocol: HubProtocol;
  /** By root. */
  readonly #heads: SharedResults<Head>;
  readonly #kept: SharedResults<Snapshot>;
  readonly #partial = new BoundedMap<string, Listing>(PARTIAL_MAX_COUNT);
  /** By the siblings of a head: the snapshot that was found to have them all. */
  readonly #whole = new WeakMap<readonly string[], WeakRef<Snapshot>>();

  constructor(store: HttpStore, protocol: HubProtocol, clock: Clock) {
    this.#store = store;
    this.#protocol = protocol;
    this.#heads = new SharedResults(
      clock,
      FILE_MAX_COUNT,
      ({ siblings }) => siblings.length + BASE_COUNT,
    );
    this.#kept = new SharedResults(clock, FILE_MAX_COUNT, ({ files }) => files.length + BASE_COUNT);
  }

  /** What is known without a request, however old it is. */
  atHand({ root, name }: HubPlace): Snapshot | undefined {
    const head = this.#heads.peek(root);
    return head && this.#kept.peek(`${name} ${head.commit}`);
  }

  /** The hub may have lost the commit of this target: its history was rewritten. */
  forget({ root }: HubPlace, target: string): void {
    this.#heads.dropIf(root, ({ commit }) => target.includes(`/resolve/${commit}/`));
  }

  /** @param maxAgeMs of an earlier response that may be used */
  headOf(place: HubPlace, maxAgeMs: number): Promise<Head> {
    const { root, name, revision } = place;
    const known = this.atHand(place);
    const isPinned = known?.commit === revision && !known.isMasked;
    return this.#heads.get(root, isPinned ? Infinity : maxAgeMs, async () => {
      const action = `look up ${root}`;
      const request = this.#protocol.api(name, `/revision/${encodeURIComponent(revision)}`);
      const reported = await this.#store.document(action, request, this.#store.closing, revisionIn);
      // The token may have got access since.
      this.#kept.dropIf(`${name} ${reported.sha}`, ({ isMasked }) => isMasked);
      const siblings = siblingsOf(reported).filter((path) => !isReserved(path));
      return { commit: reported.sha, info: essentialsOf(reported), siblings };
    });
  }

  /**
   * Call it before the snapshot tells what the commit lacks. Only a `Link` shows that a tree has another
   * page, and a mirror may drop it. @throws ufs_bad_response; the next request lists the commit anew
   */
  requireWhole({
    root,
    name,
    siblings,
    snapshot,
  }: HubPlace & Head & { readonly snapshot: Snapshot }): void {
    if (this.#whole.get(siblings)?.deref() === snapshot) return;
    const lacking = siblings.filter((path) => !fileIn(snapshot.files, path));
    if (lacking.length === 0) {
      this.#whole.set(siblings, new WeakRef(snapshot));
      return;
    }
    this.#kept.dropIf(`${name} ${snapshot.commit}`, (kept) => kept === snapshot);
    const finding = `the tree of commit ${snapshot.commit} lacks ${lacking.length} of the ${siblings.length} files that the commit names, such as ${lacking[0] ?? ''}`;
    throw unusable(`list ${root}`, finding);
  }

  at({ root, name, id }: HubPlace, commit: string): Promise<Snapshot> {
    return this.#kept.get(`${name} ${commit}`, Infinity, async () => {
      const first = this.#protocol.api(name, `/tree/${commit}?recursive=true`);
      const { files: listed, isMasked, xetIds } = await this.#list(root, first);
      listed.sort((a, b) => comparePaths(a.path, b.path));
      const files = listed.filter(({ path }, at) => path !== listed[at + 1]?.path);
      const length = Math.max(1, Math.ceil(files.length / INDEX_PART_FILES));
      const partBytes = Array.from(
        { length },
        (_, at) => indexPart({ id, commit, files }, at).length,
      );
      const sizeBytes = partBytes.reduce((sum, bytes) => sum + bytes);
      const index = { version: isMasked ? `${commit}-gated` : commit, sizeBytes };
      return { id, commit, files, isMasked, xetIds, partBytes, index };
    });
  }

  async #list(root: string, first: StoreRequest): Promise<Listing> {
    const action = `list ${root}`;
    const store = this.#store;
    const listing = this.#partial.get(first.target) ?? {
      files: [],
      xetIds: new Map<string, string>(),
      isMasked: false,
      next: first,
    };
    this.#partial.delete(first.target);
    try {
      for (let chain = new TokenChain(), ends = new Set<string | undefined>(); listing.next;) {
        const page = await store.document(action, listing.next, store.closing, (read) => ({
          entries: entriesIn(read),
          link: nextLinkIn(read.headers),
        }));
        // A page that comes again, under whatever cursor, has nothing new.
        const end = page.entries.at(-1)?.path;
        const entries = ends.has(end) ? [] : page.entries;
        ends.add(end);
        for (const entry of entries) addFile(listing, entry);
        listing.next = undefined;
        if (page.link === undefined) break;
        // A mirror passes on the links of the hub, so only the query counts.
        const query = URL.parse(page.link, first.origin)?.search;
        chain = chain.follow(root, { entries, token: query });
        listing.next = {
          ...first,
          target: first.target.replace('?recursive=true', () => query ?? ''),
        };
      }
    } catch (thrown) {
      // Other failures may come from the link itself, such as a cursor that has expired.
      const { code } = toRingloadError(thrown);
      if (code === 'ufs_throttled' || code === 'ufs_unavailable')
        this.#partial.set(first.target, listing);
      throw thrown;
    }
    return listing;
  }
}

export function readIndex(snapshot: Snapshot, offset: number, length: number): Uint8Array {
  const bytes = new Uint8Array(length);
  // Where the part begins, counted from the range.
  let start = -offset;
  for (const [part, size] of snapshot.partBytes.entries()) {
    if (start + size > 0 && start < length) {
      const text = indexPart(snapshot, part).subarray(Math.max(0, -start), length - start);
      bytes.set(text, Math.max(0, start));
    }
    start += size;
  }
  return bytes;
}

/** Together the parts are the JSON of the index. Peers of all versions have to make the same bytes. */
function indexPart({ id, commit, files }: HubIndex, part: number): Buffer {
  const [from, to] = [part * INDEX_PART_FILES, (part + 1) * INDEX_PART_FILES];
  const text = `${JSON.stringify({ id, commit, files: files.slice(from, to) }, null, 1)}\n`;
  const body = to >= files.length ? text : `${text.slice(0, text.lastIndexOf('\n ]'))},`;
  return Buffer.from(part === 0 ? body : body.slice(body.indexOf('[\n') + 1));
}

function isReserved(path: string): boolean {
  return path === HUB_INDEX_FILE || path === HUB_NOTE_FILE;
}

function addFile(listing: Listing, entry: Entry): void {
  const { type, path, oid, lfs, xetHash } = entry;
  if (type !== 'file' || isReserved(path)) return;
  const isMasked = lfs?.oid.includes('*') === true;
  listing.isMasked ||= isMasked;
  if (xetHash !== undefined) listing.xetIds.set(path, xetHash);
  const { size } = lfs ?? entry;
  // A longer id is of a git that uses SHA-256, whose blobs Ringload does not hash.
  if (isMasked || entry.isUnhashed === true || (!lfs && oid.length !== 40)) {
    listing.files.push({ path, size, oid, isUnhashed: true });
  } else listing.files.push(lfs ? { path, size, oid, sha256: lfs.oid } : { path, size, oid });
}
