/**
 * Finds out for one listing which of the files that were written below a root exist, and in which version.
 * Where they lie close together, one page of the source tells that of all of them, so the names that were
 * written and deleted again cost nothing.
 */
import { RingloadError } from '../../base/errors.ts';
import { forEachAtOnce } from '../../base/limits/work-limit.ts';
import type { FileRecord, ScanRequest } from '../../cache/file-catalog.ts';
import { comparePaths, isAmong, isAtOrBelow } from '../../stores/path.ts';
import type { LaterWrites, WrittenListing, WrittenRun } from '../../read/snapshots/later-writes.ts';
import { groupOf } from '../../stores/browse.ts';
import {
  groupShownBy,
  type DirectoryLevel,
  type LevelScan,
} from '../../read/engine/records/level-scan.ts';
import { mergeRuns, type Named, type Run } from '../../read/snapshots/runs.ts';
import type { SnapshotRecord } from '../../cluster/state/snapshots/snapshot-record.ts';

/** The store, or the caches. */
export interface WrittenSource {
  /** Undefined: there is no such file. */
  find(path: string): Promise<FileRecord | undefined>;
  /** Undefined: it does not list in the order of paths. */
  list(request: ScanRequest): Promise<Run<FileRecord> | undefined>;
}

export const PAGE_MAX_COUNT = 1000;
/** So few files are asked for by name. */
const FEW_COUNT = 4;
const PARALLEL_COUNT = 16;

export class WrittenFiles implements WrittenListing {
  readonly #writes: Pick<LaterWrites, 'list'>;
  readonly #source: WrittenSource;
  readonly #met = new Set<string>();
  #page: (ScanRequest & Pick<Run<Named>, 'end'> & { files: Map<string, FileRecord> }) | undefined;

  constructor(writes: Pick<LaterWrites, 'list'>, source: WrittenSource) {
    this.#writes = writes;
    this.#source = source;
  }

  metAt(root: string): string[] {
    const met = [...this.#met];
    const isAll = met.length > PAGE_MAX_COUNT || met.some((path) => isAtOrBelow(path, root));
    return isAll ? [root] : met.filter((path) => isAtOrBelow(root, path));
  }

  async over(
    snapshot: SnapshotRecord,
    listNames: (request: LevelScan) => Promise<Run<FileRecord>>,
    { level: asked, ...request }: LevelScan,
  ): Promise<Run<FileRecord>> {
    const later = await this.#writes.list(snapshot, { ...request, limit: PAGE_MAX_COUNT });
    const { trees } = later;
    const level = asked && { ...asked, unsure: [...trees, ...later.items.map(({ path }) => path)] };
    const names = await listNames({ ...request, level });
    const written = level ? outsideShownGroups(later, names, level) : later;
    const kept = { ...names, items: names.items.filter(({ path }) => !isAmong(trees, path)) };
    const below = await Promise.all(trees.map((tree) => this.#listTree(tree, request)));
    const { items, end } = mergeRuns<FileRecord | Named>([kept, written, ...below], Infinity);
    const paths = items.flatMap((item) => ('version' in item ? [] : item.path));
    for (const path of [...trees, ...paths]) this.#met.add(path);
    const found = await this.#findAll(request.root, paths);
    const files = items.flatMap((item) =>
      'version' in item ? item : (found.get(item.path) ?? []),
    );
    return mergeRuns([{ items: files, end }], request.limit);
  }

  async #listTree(tree: string, request: ScanRequest): Promise<Run<FileRecord>> {
    const root = isAtOrBelow(tree, request.root) ? request.root : tree;
    const run = await this.#source.list({ ...request, root });
    if (run) return run;
    const message = `too many files were written below ${tree} since its snapshot, and its store lists in an order of its own: take a new snapshot`;
    throw new RingloadError('conflict', message);
  }

  /** @param paths in order */
  async #findAll(
    root: string,
    paths: readonly string[],
  ): Promise<Map<string, FileRecord | undefined>> {
    const found = new Map<string, FileRecord | undefined>();
    const left: string[] = [];
    let listedAt = -Infinity;
    for (const [at, path] of paths.entries()) {
      // After a page that has told of few, the files lie far apart.
      const pays = left.length === 0 && at - listedAt > FEW_COUNT && paths.length - at > FEW_COUNT;
      if (pays && !this.#isListed(path) && path !== root) {
        await this.#listFrom(root, path);
        listedAt = at;
      }
      if (this.#isListed(path)) found.set(path, this.#page?.files.get(path));
      else left.push(path);
    }
    await forEachAtOnce(left, PARALLEL_COUNT, async (path) => {
      found.set(path, await this.#source.find(path));
    });
    return found;
  }

  /** If the page fails, the files are asked for by name, which tells why. */
  async #listFrom(root: string, path: string): Promise<void> {
    const request = { root, after: path.replace(/.$/su, ''), limit: PAGE_MAX_COUNT };
    const run = await this.#source.list(request).catch(() => undefined);
    const files = new Map(run?.items.map((file) => [file.path, file]));
    this.#page = run && { ...request, end: run.end, files };
  }

  #isListed(path: string): boolean {
    if (!this.#page) return false;
    const { root, after = '', end = path } = this.#page;
    return isAtOrBelow(root, path) && comparePaths(after, path) < 0 && comparePaths(path, end) <= 0;
  }
}

/** A group that is shown anyway needs none of its written files, and so no request to the store. */
function outsideShownGroups(
  written: WrittenRun,
  names: Run<FileRecord>,
  level: DirectoryLevel,
): WrittenRun {
  const { items, end } = written;
  if (items.length === 0) return written;
  // It is not known yet which of the files after the end were written.
  const sure = names.items.filter(({ path }) => comparePaths(path, end ?? path) <= 0);
  const shown = new Set(sure.flatMap((record) => groupShownBy(record, level) ?? []));
  return { ...written, items: items.filter(({ path }) => !shown.has(groupOf(path, level) ?? '')) };
}
