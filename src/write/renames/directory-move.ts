/**
 * One attempt to move all that a directory has to another name in its store.
 *
 * A store that can do so renames it. Otherwise all files are copied, and only then deleted, each in the
 * version that was copied. An attempt needs to know nothing of an earlier one: it moves what the source
 * still has.
 *
 * A copy replaces no file. It may come long after the client has given up, and a peer without a quorum
 * takes writes to both names. A source whose new name has other bytes stays.
 */
import { backoff, sleep } from '../../base/clock.ts';
import { errorFields, invalidArgument, RingloadError, toRingloadError } from '../../base/errors.ts';
import { forEachAtOnce } from '../../base/limits/work-limit.ts';
import type { Rename } from '../../cluster/state/records/renames.ts';
import { pathsUpwards } from '../../cluster/state/rule-book.ts';
import { browseStore } from '../../stores/browse.ts';
import { NO_BYTES } from '../../stores/copy-object.ts';
import { directoryTimeOf, keptTimeField, TIME_STEP_MS } from '../../stores/directory-time.ts';
import { comparePaths, lastOf, PATH_MAX_BYTES, utf8Length } from '../../stores/path.ts';
import type { UfsObject, UnderStore } from '../../stores/under-store.ts';
import { COPY_MAX_COUNT, isOutdated, Move, unlessOutdated, type WritableStore } from './move.ts';
import { versionIn } from '../changes/write-results.ts';
import { etagOf } from '../objects/writes.ts';

/** Files and directories of one rename. Each is two changes in the log. */
export const RENAME_MAX_COUNT = 10_000;
const PAGE_COUNT = 1000;
/** Files that share one intent. */
const BATCH_COUNT = 256;
const RUNNING_MAX_COUNT = 16;
/** How long one request is repeated while the store is away. */
const PATIENCE_MS = 3_600_000;
const QUORUM_POLL_MS = 250;

interface Tree {
  readonly files: UfsObject[];
  /** Each with a slash at its end, and after the one that has it. */
  readonly directories: string[];
  /** Those that exist without their files. */
  readonly marked: string[];
  /** The times of their markers. */
  readonly markedAtMs: Map<string, number>;
}

type Asks = <T>(request: (store: UnderStore) => Promise<T>) => Promise<T>;

/** A rename moves what the store has. It would publish a hidden version, and leave a deleted file behind. */
interface SnapshotView {
  isHidden(file: UfsObject): Promise<boolean>;
  publishedBelow(directory: string): AsyncIterable<string>;
}

/** @throws conflict, payload_too_large, invalid_argument, ufs_* unless the rename can begin */
export async function checkDirectory(
  store: UnderStore,
  rename: Rename,
  signal: AbortSignal,
  shown?: SnapshotView,
): Promise<void> {
  const { source, target } = rename;
  const prefix = `${target}/`;
  const [tree, page, isFile] = await Promise.all([
    treeOf(source, (request) => request(store), RENAME_MAX_COUNT),
    browseStore(store, { prefix, delimiter: '/', limit: 2 }),
    store.stat(target, signal).then(
      () => true,
      (thrown: unknown) => {
        if (toRingloadError(thrown).retryable) throw thrown;
        return false;
      },
    ),
  ]);
  if (isFile || page.groups.length > 0 || page.objects.some(({ path }) => path !== prefix)) {
    throw new RingloadError('conflict', `${target} exists, and is no empty directory`);
  }
  const paths = [...tree.files.map(({ path }) => path), ...tree.directories];
  const roomBytes = PATH_MAX_BYTES - utf8Length(target) + utf8Length(source);
  if (paths.some((path) => utf8Length(path) > roomBytes)) {
    throw invalidArgument(`a path below ${target} would have more than ${PATH_MAX_BYTES} bytes`);
  }
  await allOf(tree.files, async (file) => {
    if (await shown?.isHidden(file))
      throw new RingloadError(
        'ufs_changed',
        `the store has a version of ${file.path} that the current snapshot does not show`,
      );
  });
  const stored = new Set(paths);
  for await (const path of shown?.publishedBelow(source) ?? []) {
    if (stored.has(path)) continue;
    const message = `the current snapshot shows ${path}, which the store has deleted`;
    throw new RingloadError('ufs_changed', message);
  }
  if (paths.length > 1 || tree.marked.length > 0) return;
  // An empty directory may show only in its parent.
  const beside = { prefix: source, delimiter: '/', after: `${source}.\u{10ffff}`, limit: 1 };
  if ((await browseStore(store, beside)).groups.includes(`${source}/`)) return;
  throw new RingloadError('ufs_not_found', `the directory ${source} does not exist`);
}

export class DirectoryMove extends Move {
  /** @param isFirst no earlier attempt has deleted a file, so a failed copy can be taken back */
  async run(isFirst: boolean): Promise<void> {
    await this.#move(isFirst);
    // The caches may have files that the store had dropped. A change of their names makes the peers look them up.
    await this.ask(async () => {
      for await (const paths of this.parts.cachedBelow(this.rename.source))
        await this.#each(
          paths,
          (path) => path,
          () => Promise.resolve(),
        );
    });
  }

  async #move(isFirst: boolean): Promise<void> {
    const { source, target } = this.rename;
    const list = () => treeOf(source, (request) => this.ask(request), Infinity);
    let tree = await list();
    if (this.parts.store().writer.renameDirectory) {
      const paths = tree.files.flatMap(({ path }) => [path, this.moved(path)]);
      const rename = ({ writer }: WritableStore) =>
        Promise.resolve(writer.renameDirectory?.(source, target, this.parts.signal));
      try {
        if (await this.noticed([source, target, ...paths], () => this.ask(rename))) {
          for (const file of tree.files) this.arrived(file, `"${file.version}"`);
          return;
        }
      } catch (thrown) {
        // The source was there when the rename began, and a request whose response is lost has taken it.
        if (toRingloadError(thrown).code === 'ufs_not_found') return;
        throw thrown;
      }
      tree = await list();
    }
    const copies = await this.#copyAll(tree, isFirst);
    await this.#delete([...copies.keys()], tree.directories);
  }

  /** @returns the ETag of each copy, by its source */
  async #copyAll(tree: Tree, isFirst: boolean) {
    const { files, directories, marked } = tree;
    const { signal, clock, logger } = this.parts;
    const times = await this.#timesToKeep(tree);
    const copies = new Map<UfsObject, string>();
    const copy = async (file: UfsObject, round = 1): Promise<void> => {
      try {
        copies.set(file, await this.copy(file));
      } catch (thrown) {
        if (!isOutdated(thrown) || round >= COPY_MAX_COUNT) throw thrown;
        // The source may have changed since the listing, as by a late delete of an earlier attempt.
        const now = await this.stat(file.path);
        if (!now) return;
        const there = await this.stat(this.moved(file.path));
        if (!there) return copy(now, round + 1);
        if (await this.#isCopy(now, there)) copies.set(now, `"${there.version}"`);
      }
    };
    const mark = async (path: string): Promise<void> => {
      const mtimeMs = times.get(path);
      const fields = mtimeMs === undefined ? [] : [keptTimeField(mtimeMs)];
      const written = await this.ask(({ writer }) =>
        writer.put({ path, ...NO_BYTES, fields }, signal),
      );
      this.left.set(path, { sizeBytes: 0, etag: etagOf(written) });
    };
    try {
      await this.#each(files, ({ path }) => this.moved(path), copy);
      if (times.size > 0) await sleep(clock, TIME_STEP_MS, signal);
      const isBare = files.length + marked.length === 0 && isFirst;
      const kept = (isBare ? directories : marked).map((path) => this.moved(path));
      await this.#each(kept, (path) => path, mark);
      return copies;
    } catch (thrown) {
      if (!isFirst || signal.aborted) throw thrown;
      const made = [...copies].map(([{ path }, etag]) => {
        return { path: this.moved(path), version: versionIn(etag) };
      });
      const places = directories.map((path) => this.moved(path));
      await this.#delete(made, places).catch((cause: unknown) => {
        logger.warn('copies of a failed rename stay', { ...this.rename, ...errorFields(cause) });
      });
      throw thrown;
    }
  }

  /** By their new paths, the times of the marked directories that the copies would make younger. */
  async #timesToKeep({ files, markedAtMs }: Tree): Promise<Map<string, number>> {
    const recentMs = this.parts.clock.wallMs() - TIME_STEP_MS;
    const contents = new Map([...markedAtMs.keys()].map((path) => [path, [] as UfsObject[]]));
    for (const file of files) {
      for (const above of pathsUpwards(file.path)) contents.get(`${above}/`)?.push(file);
    }
    const times = new Map<string, number>();
    await allOf([...contents], async ([path, below]) => {
      if (below.length === 0) return;
      const marker = { mtimeMs: markedAtMs.get(path) ?? 0, lookUp: () => this.stat(path) };
      const mtimeMs = await directoryTimeOf(below, marker);
      if (mtimeMs > 0 && mtimeMs < recentMs) times.set(this.moved(path), mtimeMs);
    });
    return times;
  }

  /** As an earlier attempt leaves it, or a request whose response is lost. */
  async #isCopy(file: UfsObject, there: UfsObject): Promise<boolean> {
    const { signal, logger } = this.parts;
    const compare = () => this.parts.bytes.areSame([file, there], signal);
    const isCopy = (await this.ask(compare).catch(unlessOutdated)) === true;
    if (isCopy) this.arrived(file, `"${there.version}"`);
    else logger.warn('a file stays, since its new name has other bytes', { path: file.path });
    return isCopy;
  }

  async #delete(files: readonly Pick<UfsObject, 'path' | 'version'>[], directories: string[]) {
    const { signal, logger } = this.parts;
    const remove = async (file: (typeof files)[number]): Promise<void> => {
      if (await this.remove(file)) return;
      logger.warn('a file was replaced in the store during a rename, and stays', {
        path: file.path,
      });
    };
    await this.#each(files, ({ path }) => path, remove);
    await this.noticed(directories, async () => {
      // Some stores keep a directory that is not empty, so the deepest ones go first.
      const depthOf = (path: string): number => path.split('/').length;
      for (const depth of new Set(directories.map(depthOf).reverse())) {
        const level = directories.filter((path) => depthOf(path) === depth);
        await allOf(level, (path) => this.ask(({ writer }) => writer.delete(path, signal)));
        for (const path of level) this.left.set(path, null);
      }
    });
  }

  async #each<T>(
    items: readonly T[],
    pathOf: (item: T) => string,
    change: (item: T) => Promise<void>,
  ): Promise<void> {
    for (let at = 0; at < items.length; at += BATCH_COUNT) {
      const batch = items.slice(at, at + BATCH_COUNT);
      await this.noticed(batch.map(pathOf), () => allOf(batch, change));
    }
  }

  /** Repeats a request while the store is away, or refuses credentials that may be renewed. */
  protected async ask<T>(request: (store: WritableStore) => Promise<T>): Promise<T> {
    const { store, signal, clock, logger } = this.parts;
    const untilMs = clock.nowMs() + PATIENCE_MS;
    for (let round = 1; ; round++) {
      signal.throwIfAborted();
      try {
        const result = await request(store());
        this.isStalled = false;
        return result;
      } catch (thrown) {
        const { retryable, code } = toRingloadError(thrown);
        const mayPass = retryable || code === 'ufs_credentials' || code === 'cancelled';
        if (!mayPass || signal.aborted || clock.nowMs() > untilMs) throw thrown;
        this.isStalled = true;
        logger.warn('a rename waits for its store', { ...this.rename, ...errorFields(thrown) });
      }
      await sleep(clock, backoff(round, 200, 10_000), signal);
      await this.confirm();
    }
  }

  protected async confirm(): Promise<void> {
    const { confirm, clock, signal } = this.parts;
    while (!(await confirm())) {
      this.isStalled = true;
      await sleep(clock, QUORUM_POLL_MS, signal);
    }
  }
}

/** Level by level, because only such a listing shows empty directories. @throws payload_too_large */
async function treeOf(root: string, ask: Asks, maxCount: number): Promise<Tree> {
  const tree: Tree = { files: [], directories: [`${root}/`], marked: [], markedAtMs: new Map() };
  const { files, directories, marked, markedAtMs } = tree;
  const read = async (prefix: string): Promise<void> => {
    let isEmpty = prefix !== `${root}/`;
    for (let after: string | undefined, done = false; !done;) {
      const request = { prefix, delimiter: '/', after, limit: PAGE_COUNT };
      const page = await ask((store) => browseStore(store, request));
      for (const object of page.objects) {
        if (object.path === prefix && object.sizeBytes === 0) {
          marked.push(prefix);
          markedAtMs.set(prefix, object.mtimeMs);
        } else files.push(object);
      }
      directories.push(...page.groups);
      if (files.length + directories.length - 1 > maxCount) {
        const message = `${root} has more than ${maxCount} files and directories: move them one by one`;
        throw new RingloadError('payload_too_large', message);
      }
      isEmpty &&= page.objects.length + page.groups.length === 0;
      after = page.cursor ?? lastOf(page.objects.at(-1)?.path, page.groups.at(-1)) ?? after;
      ({ done } = page);
    }
    if (isEmpty) marked.push(prefix);
  };
  for (let at = 0; at < directories.length;) {
    const level = directories.slice(at);
    at = directories.length;
    await allOf(level, read);
  }
  files.sort((a, b) => comparePaths(a.path, b.path));
  return tree;
}

/** After a failure it begins no more work, and throws when none is under way. */
async function allOf<T>(items: readonly T[], work: (item: T) => Promise<unknown>): Promise<void> {
  const failures: unknown[] = [];
  await forEachAtOnce(items, RUNNING_MAX_COUNT, async (item) => {
    if (failures.length === 0) await work(item).catch((thrown: unknown) => failures.push(thrown));
  });
  if (failures.length > 0) throw failures[0];
}
