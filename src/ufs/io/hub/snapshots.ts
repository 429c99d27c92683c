/**
 * What repositories contain. A snapshot is one commit with its files. A branch or tag is looked up
 * again after a while; a commit never changes.
 */
import * as z from 'zod';

import { BoundedMap } from '../../../base/bounded-map.ts';
import type { Clock } from '../../../base/clock.ts';
import { RingloadError } from '../../../base/errors.ts';
import type { Scope } from '../../cancel.ts';
import { HUB_INDEX_FILE, type HubFile, type HubIndex, type HubRepository } from '../../hub-path.ts';
import { comparePaths } from '../../path.ts';
import type { HubClient } from './hub-client.ts';

/** A listing reads a repository page by page, and each file is looked up: all from one answer. */
const BRANCH_KEPT_MS = 30_000;
const KEPT_MAX_COUNT = 64;

const Commit = z.object({ sha: z.string().regex(/^[0-9a-f]{40,64}$/) });
const Entry = z.object({
  type: z.string(),
  path: z.string().min(1),
  size: z.int().min(0),
  oid: z.string().regex(/^[0-9a-f]{40,64}$/),
  lfs: z.object({ oid: z.string().regex(/^[0-9a-f]{64}$/), size: z.int().min(0) }).optional(),
});

export interface Snapshot extends HubIndex {
  /** In the order of their paths, with {@link HUB_INDEX_FILE}. */
  readonly entries: readonly SnapshotEntry[];
  readonly byPath: ReadonlyMap<string, SnapshotEntry>;
}

export interface SnapshotEntry {
  readonly path: string;
  readonly size: number;
  /** The ETag that the hub gives to the file. */
  readonly version: string;
  /** The content, of the file that the hub does not have. */
  readonly content?: Uint8Array;
}

export class Snapshots {
  readonly #client: HubClient;
  readonly #clock: Clock;
  /** By root. */
  readonly #kept = new BoundedMap<string, { readonly snapshot: Snapshot; readonly atMs: number }>(
    KEPT_MAX_COUNT,
  );

  constructor(client: HubClient, clock: Clock) {
    this.#client = client;
    this.#clock = clock;
  }

  /** @param isFresh true: what the hub says now */
  async of(repository: HubRepository, scope: Scope, isFresh = false): Promise<Snapshot> {
    const { root, revision } = repository;
    const kept = this.#kept.get(root);
    const isPinned = kept?.snapshot.commit === revision;
    const ageMs = kept ? this.#clock.nowMs() - kept.atMs : Infinity;
    if (kept && (isPinned || (!isFresh && ageMs < BRANCH_KEPT_MS))) return kept.snapshot;
    const snapshot = await this.#fetch(repository, scope, kept?.snapshot);
    this.#kept.set(root, { snapshot, atMs: this.#clock.nowMs() });
    return snapshot;
  }

  async #fetch(
    { kind, id, revision }: HubRepository,
    scope: Scope,
    last: Snapshot | undefined,
  ): Promise<Snapshot> {
    const base = `/api/${kind}/${id}`;
    const answer = await this.#client.document(
      `${base}/revision/${encodeURIComponent(revision)}`,
      scope,
    );
    const { sha: commit } = checked(Commit, answer, scope);
    if (last?.commit === commit) return last;
    const listed = await this.#client.list(`${base}/tree/${commit}?recursive=true`, scope);
    const files = listed
      .map((entry) => checked(Entry, entry, scope))
      .filter(({ type, path }) => type === 'file' && path !== HUB_INDEX_FILE)
      .map(({ path, size, oid, lfs }): HubFile => ({
        path,
        size: lfs?.size ?? size,
        oid,
        ...(lfs && { sha256: lfs.oid }),
      }))
      .sort((a, b) => comparePaths(a.path, b.path));
    return snapshotOf({ id, commit, files });
  }
}

function snapshotOf(index: HubIndex): Snapshot {
  const content = new TextEncoder().encode(`${JSON.stringify(index, null, 1)}\n`);
  const entries = [
    { path: HUB_INDEX_FILE, size: content.length, version: index.commit, content },
    ...index.files.map(({ path, size, oid, sha256 }) => ({ path, size, version: sha256 ?? oid })),
  ].sort((a, b) => comparePaths(a.path, b.path));
  return { ...index, entries, byPath: new Map(entries.map((entry) => [entry.path, entry])) };
}

function checked<T>(schema: z.ZodType<T>, answer: unknown, { action }: Scope): T {
  const result = schema.safeParse(answer);
  if (result.success) return result.data;
  const [issue] = result.error.issues;
  const place = issue?.path.join('.') ?? '';
  throw new RingloadError(
    'ufs_bad_response',
    `cannot ${action}: the answer of the hub is malformed at '${place}'`,
  );
}
