/**
 * What repositories contain. A snapshot is one commit with its files; a commit never changes, so it is
 * listed once for all names that lead to it, however many callers wait for it.
 *
 * A listing goes on when its callers have left, and one that fails keeps its pages for the next attempt:
 * a large data set needs more requests than the hub allows in one window.
 */
import * as z from 'zod';
import { BoundedMap } from '../../base/bounded-map.ts';
import type { Clock } from '../../base/clock.ts';
import { comparePaths } from '../../ufs/path.ts';
import { badResponse } from '../kit/failures.ts';
import type { HttpStore } from '../kit/http-store.ts';
import type { StoreRequest } from '../kit/protocol.ts';
import { essentialsOf, type HubFile, type HubInfo, type HubRepository } from './hub-path.ts';
import { HUB_INDEX_FILE, HUB_NOTE_FILE } from './kind.ts';

/** So long the hub is not asked again where a branch is, except by a load. */
export const BRANCH_KEPT_MS = 30_000;
const NAME_MAX_COUNT = 10_000;
/** Of all snapshots together, about 300 MB. A larger repository is kept alone. */
const FILE_MAX_COUNT = 1_000_000;
const PARTIAL_MAX_COUNT = 4;
const INDEX_PART_FILES = 1_000;

const Revision = z.looseObject({ sha: z.string().regex(/^[0-9a-f]{40,64}$/) });
const Entries = z.array(
  z.object({
    type: z.string(),
    path: z.string().min(1),
    size: z.int().min(0),
    oid: z.string().regex(/^[0-9a-f]{40,64}$/),
    lfs: z.object({ oid: z.string().regex(/^[0-9a-f*]{64}$/), size: z.int().min(0) }).optional(),
    isUnhashed: z.boolean().optional(),
  }),
);

/** Where a branch, tag or commit is. */
export interface Head {
  readonly commit: string;
  readonly info: HubInfo;
  /** When the hub was asked. */
  readonly atMs: number;
}

interface Listing {
  readonly files: HubFile[];
  /** The hub hides the hashes of a gated repository from those who have no access. */
  isMasked: boolean;
  next: StoreRequest | undefined;
}

export class Snapshot {
  readonly commit: string;
  /** In the order of their paths. */
  readonly files: readonly HubFile[];
  readonly isMasked: boolean;
  readonly #id: string;
  /** Where each part of the index ends. Its text is made again for each read, and not kept. */
  readonly #ends: number[] = [];

  constructor(id: string, commit: string, { files, isMasked }: Listing) {
    this.#id = id;
    this.commit = commit;
    this.files = files.sort((a, b) => comparePaths(a.path, b.path));
    this.isMasked = isMasked;
    const partCount = Math.max(1, Math.ceil(files.length / INDEX_PART_FILES));
    for (let part = 0; part < partCount; part++) {
      this.#ends.push((this.#ends.at(-1) ?? 0) + Buffer.byteLength(this.#indexPart(part)));
    }
  }

  get indexBytes(): number {
    return this.#ends.at(-1) ?? 0;
  }

  readIndex(offset: number, length: number): Uint8Array {
    const bytes = new Uint8Array(length);
    for (const [part, end] of this.#ends.entries()) {
      const start = this.#ends[part - 1] ?? 0;
      if (end <= offset || start >= offset + length) continue;
      const text = Buffer.from(this.#indexPart(part));
      const from = Math.max(start, offset);
      bytes.set(text.subarray(from - start, offset + length - start), from - offset);
    }
    return bytes;
  }

  /** Together the parts are the JSON of a `HubIndex`. Peers of all versions have to make the same bytes. */
  #indexPart(part: number): string {
    const from = part * INDEX_PART_FILES;
    const files = this.files.slice(from, from + INDEX_PART_FILES);
    const text = `${JSON.stringify({ id: this.#id, commit: this.commit, files }, null, 1)}\n`;
    const isLast = from + INDEX_PART_FILES >= this.files.length;
    const body = isLast ? text : `${text.slice(0, text.lastIndexOf('\n ]'))},`;
    return part === 0 ? body : body.slice(body.indexOf('[\n') + 1);
  }
}

export class Snapshots {
  readonly #store: HttpStore;
  readonly #clock: Clock;
  readonly #api: (repository: HubRepository, rest: string) => StoreRequest;
  /** By root. */
  readonly #heads = new BoundedMap<string, Head>(NAME_MAX_COUNT);
  readonly #kept = new BoundedMap<string, Snapshot>(FILE_MAX_COUNT, {
    weightOf: ({ files }) => Math.min(FILE_MAX_COUNT, files.length + 100),
  });
  readonly #partial = new BoundedMap<string, Listing>(PARTIAL_MAX_COUNT);
  readonly #running = new Map<string, Promise<unknown>>();

  /** @param api makes the request for what follows the name of a repository in the hub's API */
  constructor(
    store: HttpStore,
    clock: Clock,
    api: (repository: HubRepository, rest: string) => StoreRequest,
  ) {
    this.#store = store;
    this.#clock = clock;
    this.#api = api;
  }

  /** What is known without a request, however old it is. */
  atHand(repository: HubRepository): Snapshot | undefined {
    const head = this.#heads.get(repository.root);
    return head && this.#kept.get(keyOf(repository, head.commit));
  }

  /** The hub no longer has this commit: its history was rewritten. */
  forget(commit: string): void {
    for (const [root, head] of this.#heads) if (head.commit === commit) this.#heads.delete(root);
  }

  /** @param maxAgeMs of an earlier response that may be used */
  async headOf(repository: HubRepository, maxAgeMs: number): Promise<Head> {
    const { root, revision } = repository;
    const known = this.#heads.use(root);
    const atMs = this.#clock.nowMs();
    const isPinned = known?.commit === revision && this.atHand(repository)?.isMasked === false;
    if (known && (isPinned || atMs - known.atMs < maxAgeMs)) return known;
    return this.#shared(root, async () => {
      const action = `look up ${root}`;
      const request = this.#api(repository, `/revision/${encodeURIComponent(revision)}`);
      const told = await this.#store.document(action, request, this.#store.closing, ({ text }) =>
        parsed(Revision, text, action),
      );
      const head = { commit: told.sha, info: essentialsOf(told), atMs };
      const key = keyOf(repository, head.commit);
      // The token may have got access since.
      if (this.#kept.get(key)?.isMasked === true) this.#kept.delete(key);
      this.#heads.set(root, head);
      return head;
    });
  }

  async at(repository: HubRepository, commit: string): Promise<Snapshot> {
    const key = keyOf(repository, commit);
    return this.#kept.use(key) ?? this.#shared(key, () => this.#list(repository, commit));
  }

  async #list(repository: HubRepository, commit: string): Promise<Snapshot> {
    const store = this.#store;
    const key = keyOf(repository, commit);
    const action = `list ${repository.root}`;
    const listing = this.#partial.get(key) ?? {
      files: [],
      isMasked: false,
      next: this.#api(repository, `/tree/${commit}?recursive=true`),
    };
    const targets = new Set<string>();
    while (listing.next) {
      const page = await store
        .document(action, listing.next, store.closing, ({ text, headers, request }) => {
          const link = /<([^>]+)>;\s*rel="?next/.exec(headers['link'] ?? '')?.[1];
          const next = link === undefined ? link : store.client.follow(request, link, action);
          if (next && targets.has(next.target)) throw badResponse(action, 'its pages repeat');
          return { entries: parsed(Entries, text, action), next };
        })
        .catch((thrown: unknown) => {
          // Other failures may come from the link itself, such as a cursor that has expired.
          const { code } = thrown as { readonly code?: string };
          if (code === 'ufs_throttled' || code === 'ufs_unavailable')
            this.#partial.set(key, listing);
          else this.#partial.delete(key);
          throw thrown;
        });
      targets.add(listing.next.target);
      addFiles(listing, page.entries);
      listing.next = page.next;
    }
    this.#partial.delete(key);
    const snapshot = new Snapshot(repository.id, commit, listing);
    this.#kept.set(key, snapshot);
    return snapshot;
  }

  #shared<T>(key: string, work: () => Promise<T>): Promise<T> {
    const running = this.#running.get(key) ?? work().finally(() => this.#running.delete(key));
    this.#running.set(key, running);
    return running as Promise<T>;
  }
}

function keyOf({ kind, id }: HubRepository, commit: string): string {
  return `${kind} ${id} ${commit}`;
}

function addFiles(listing: Listing, entries: z.infer<typeof Entries>): void {
  for (const { type, path, size, oid, lfs, isUnhashed } of entries) {
    if (type !== 'file' || path === HUB_INDEX_FILE || path === HUB_NOTE_FILE) continue;
    const isMasked = lfs?.oid.includes('*') === true;
    listing.isMasked ||= isMasked;
    const file = { path, size: lfs?.size ?? size, oid };
    // A longer id is of a git that uses SHA-256, whose blobs Ringload does not hash.
    if (isMasked || isUnhashed === true || (!lfs && oid.length !== 40)) {
      listing.files.push({ ...file, isUnhashed: true });
    } else listing.files.push(lfs ? { path, size: lfs.size, oid, sha256: lfs.oid } : file);
  }
}

/** @throws SyntaxError, ufs_bad_response */
function parsed<T>(schema: z.ZodType<T>, text: string, action: string): T {
  const result = schema.safeParse(JSON.parse(text));
  if (result.success) return result.data;
  const place = result.error.issues[0]?.path.join('.') ?? '';
  throw badResponse(action, `the response of the hub is malformed at '${place}'`);
}
