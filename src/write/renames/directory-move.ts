/**
 * One attempt to move what a directory had before its rename to another name in its store.
 *
 * A store that can do so renames it. Otherwise all files are copied, and only then deleted, each in the
 * version that was copied. A copy replaces no file, and a source whose new name has other bytes stays.
 *
 * An attempt is *late* if it follows another one, has lost its client, or has waited for the store, a quorum or its
 * own paused peer. Its client may have got an error, and may have written to both names since. So a late attempt
 * compares the source with the first listing (`listed-tree.ts`) before it takes anything away, and takes no copy back.
 * It ends if a copy has been deleted (`made-copies.ts`): whoever removes the new name relies on the old one.
 */
import { backoff, sleep } from '../../base/clock.ts';
import { errorFields, invalidArgument, RingloadError, toRingloadError } from '../../base/errors.ts';
import type { Listed, Rename, RenameRecord } from '../../cluster/state/records/renames.ts';
import { pathsUpwards } from '../../cluster/state/rule-book.ts';
import { browseStore } from '../../stores/browse.ts';
import { deleteVersion, NO_BYTES } from '../../stores/copy-object.ts';
import { directoryTimeOf, keptTimeField, TIME_STEP_MS } from '../../stores/directory-time.ts';
import { PATH_MAX_BYTES, utf8Length } from '../../stores/path.ts';
import { kindOf } from '../../stores/table.ts';
import type { UfsObject, UnderStore } from '../../stores/under-store.ts';
import { allOf, fileCountIn, listedOf, treeOf, unchangedIn, type Tree } from './listed-tree.ts';
import { MadeCopies } from './made-copies.ts';
import {
  interrupted,
  isOutdated,
  Move,
  unlessOutdated,
  type Change,
  type MoveParts,
  type Request,
} from './move.ts';

/** Files and directories of one rename. Each is two changes in the log. */
export const RENAME_MAX_COUNT = 10_000;
/** Files of which the log is told at once. */
const BATCH_COUNT = 256;
/** How long one request is repeated while the store is away. */
const PATIENCE_MS = 3_600_000;
const QUORUM_POLL_MS = 250;
/** A listing may tell the time of a file more exactly than a lookup does. */
const TIME_ERROR_MS = 1000;

type Deleted = Pick<UfsObject, 'path' | 'version'> & Partial<Pick<UfsObject, 'mtimeMs'>>;

/**
 * @returns all that the rename may move
 * @throws conflict, payload_too_large, invalid_argument, ufs_* unless the rename can begin
 */
export async function checkDirectory(
  store: UnderStore,
  rename: Rename,
  signal: AbortSignal,
): Promise<Tree> {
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
  if (paths.length > 1 || tree.marked.length > 0) return tree;
  // An empty directory may show only in its parent.
  const beside = { prefix: source, delimiter: '/', after: `${source}.\u{10ffff}`, limit: 1 };
  if ((await browseStore(store, beside)).groups.includes(`${source}/`)) return tree;
  throw new RingloadError('ufs_not_found', `the directory ${source} does not exist`);
}

export class DirectoryMove extends Move {
  /** Absent: another process has opened the rename, in a cluster format that keeps no listing. */
  readonly #listed: Listed | undefined;
  readonly #firstTree: Tree | undefined;
  readonly #copies: MadeCopies;
  #isLate: boolean;
  /** When it has found all its copies. Absent: it has waited since. */
  #lookedAtMs: Promise<number> | undefined;

  constructor(
    rename: Rename,
    parts: MoveParts,
    { listed, copies = '' }: Pick<RenameRecord, 'listed' | 'copies'>,
  ) {
    super(rename, parts);
    this.#copies = new MadeCopies(copies, async (hashes) => {
      if (listed) await this.#withQuorum(() => parts.recordCopies(hashes));
    });
    const { checked } = parts;
    this.#firstTree = checked && 'files' in checked ? checked : undefined;
    this.#listed = listed ?? (this.#firstTree && listedOf(this.#firstTree));
    this.#isLate = !this.#firstTree;
  }

  async run(): Promise<void> {
    const listed = this.#listed;
    if (!listed) throw interrupted('its peer was lost, and no other one knows its files');
    await this.#withQuorum(() => this.parts.queue.barrier());
    // Serving threads do not pass the gate, so they have to forget files that the target once had.
    await this.#forgetCached(this.rename.target);
    const tree = this.#firstTree ?? (await this.#unchanged(listed));
    if (!(await this.#renameAtOnce(tree, listed))) {
      const copied = await this.#copyAll(tree);
      this.#lookedAtMs = undefined;
      await this.#deleteFiles(copied);
      await this.#deleteDirectories(this.#isLate ? await this.#unchanged(listed) : tree);
    }
    await this.#forgetCached(this.rename.source);
    if (this.#isLate) await this.#requireAllArrived(listed);
  }

  /** The caches may have files that the store has dropped. A change of their names makes the peers forget them. */
  #forgetCached(directory: string): Promise<void> {
    const { cachedBelow, writes } = this.parts;
    return this.ask(async () => {
      for await (const paths of cachedBelow(directory)) await writes.add(paths, 'rename');
    });
  }

  /** @throws partially_failed */
  async #requireAllArrived(listed: Listed): Promise<void> {
    const { source, target } = this.rename;
    const lackingCount = fileCountIn(listed) - (await this.#list(target)).files.length;
    if (lackingCount <= 0) return;
    const message = `${target} lacks ${lackingCount} of its files, because ${source} was changed while its rename was interrupted`;
    throw new RingloadError('partially_failed', message);
  }

  /** False: the files have to be copied. */
  async #renameAtOnce({ files }: Tree, listed: Listed): Promise<boolean> {
    const { source, target } = this.rename;
    if (!this.parts.store().writer.renameDirectory) return false;
    const rename: Change<boolean | undefined> = async ({ writer }, signal) => {
      const now = this.#isLate ? listedOf(await this.#list(source)) : listed;
      if (now.files !== listed.files || now.directories !== listed.directories) return;
      return writer.renameDirectory?.(source, target, signal);
    };
    const paths = files.flatMap(({ path }) => [path, this.moved(path)]);
    const isRenamed = await this.noticed([source, target, ...paths], () =>
      this.change(rename),
    ).catch((thrown: unknown) => {
      // The source was there when the rename began, and a request whose response is lost has taken it.
      if (toRingloadError(thrown).code !== 'ufs_not_found') throw thrown;
    });
    if (isRenamed) for (const file of files) this.arrived(file, `"${file.version}"`);
    // Copies in a file system would follow symbolic links.
    return isRenamed ?? kindOf(source)?.isDirectory === true;
  }

  #list(root: string): Promise<Tree> {
    return treeOf(root, (request) => this.ask(request), Infinity);
  }

  async #unchanged(listed: Listed): Promise<Tree> {
    return unchangedIn(await this.#list(this.rename.source), listed);
  }

  /** @returns the files that have a copy */
  async #copyAll(tree: Tree): Promise<UfsObject[]> {
    const { files, directories, marked } = tree;
    const { signal, clock, logger } = this.parts;
    const times = await this.#timesToKeep(tree);
    const copies = new Map<UfsObject, string>();
    const copy = async (file: UfsObject): Promise<void> => {
      const etag = await this.#copyOnce(file);
      if (etag === undefined) return;
      copies.set(file, etag);
      await this.#copies.add(this.moved(file.path));
    };
    const mark = async (path: string): Promise<void> => {
      const mtimeMs = times.get(path);
      const fields = mtimeMs === undefined ? [] : [keptTimeField(mtimeMs)];
      await this.change(({ writer }, checked) =>
        writer.put({ path, ...NO_BYTES, fields }, checked),
      );
    };
    try {
      await this.#each(files, ({ path }) => this.moved(path), copy);
      await this.#dropRecent(times, copies.keys().next().value);
      if (times.size > 0) await sleep(clock, TIME_STEP_MS, signal);
      const isBare = files.length + marked.length === 0 && tree === this.#firstTree;
      const kept = (isBare ? directories : marked).map((path) => this.moved(path));
      await this.#each(kept, (path) => path, mark);
      return [...copies.keys()];
    } catch (thrown) {
      if (this.#isLate || signal.aborted) throw thrown;
      this.#copies.clear();
      const made = [...copies].map(([{ path }, etag]) => {
        return { path: this.moved(path), version: etag.replace(/^"(.*)"$/, '$1') };
      });
      const places = directories.map((path) => this.moved(path));
      await this.#deleteFiles(made)
        .then(() => this.#deleteDirectories({ directories: places }))
        .catch((cause: unknown) => {
          logger.warn('copies of a failed rename stay', { ...this.rename, ...errorFields(cause) });
        });
      throw thrown;
    }
  }

  /** @returns the ETag of its copy, or undefined if the file stays */
  async #copyOnce(file: UfsObject): Promise<string | undefined> {
    const path = this.moved(file.path);
    let refusal: unknown;
    try {
      if (!this.#copies.has(path)) return await this.copy(file);
    } catch (thrown) {
      if (!isOutdated(thrown)) throw thrown;
      refusal = thrown;
    }
    const there = await this.stat(path);
    if (there) return (await this.#isCopy(file, there)) ? `"${there.version}"` : undefined;
    // Its client still waits, and can begin a rename that lists the new version.
    if (!this.#isLate && (await this.stat(file.path))) throw refusal;
    return undefined;
  }

  /** By their new paths, the times of the marked directories, which the copies may make younger. */
  async #timesToKeep({ files, markedAtMs }: Tree): Promise<Map<string, number>> {
    const contents = new Map([...markedAtMs.keys()].map((path) => [path, [] as UfsObject[]]));
    for (const file of files) {
      for (const above of pathsUpwards(file.path)) contents.get(`${above}/`)?.push(file);
    }
    const times = new Map<string, number>();
    await allOf([...contents], async ([path, below]) => {
      if (below.length === 0) return;
      const marker = { mtimeMs: markedAtMs.get(path) ?? 0, lookUp: () => this.stat(path) };
      const mtimeMs = await directoryTimeOf(below, marker);
      if (mtimeMs > 0) times.set(this.moved(path), mtimeMs);
    });
    return times;
  }

  /** Drops the times that the copies have anyway. A copy tells the store's clock, which may not be this peer's. */
  async #dropRecent(times: Map<string, number>, copied: UfsObject | undefined): Promise<void> {
    const copy = times.size > 0 && copied && (await this.stat(this.moved(copied.path)));
    if (!copy) return;
    for (const [path, mtimeMs] of times)
      if (copy.mtimeMs - mtimeMs <= TIME_STEP_MS) times.delete(path);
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

  async #deleteFiles(files: readonly Deleted[]): Promise<void> {
    const remove = async (file: Deleted): Promise<void> => {
      const isGone = await this.ask(async (store) => {
        await this.confirm();
        const { signal } = this.parts;
        const now = this.#isLate && (await store.stat(file.path, signal).catch(unlessOutdated));
        const isNewer = now && now.mtimeMs - (file.mtimeMs ?? -Infinity) >= TIME_ERROR_MS;
        return isNewer !== true && deleteVersion(store, file, await this.changeSignal());
      });
      if (isGone) return;
      this.parts.logger.warn('a file was replaced in the store during a rename, and stays', {
        path: file.path,
      });
    };
    await this.#each(files, ({ path }) => path, remove);
  }

  async #deleteDirectories({ directories }: Pick<Tree, 'directories'>): Promise<void> {
    await this.noticed(directories, async () => {
      // Some stores keep a directory that is not empty, so the deepest ones go first.
      const depthOf = (path: string): number => path.split('/').length;
      for (const depth of new Set(directories.map(depthOf).reverse())) {
        const level = directories.filter((path) => depthOf(path) === depth);
        await allOf(level, (path) =>
          this.change(({ writer }, signal) => writer.delete(path, signal)),
        );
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
  protected async ask<T>(request: Request<T>): Promise<T> {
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
        this.isStalled = this.#isLate = true;
        logger.warn('a rename waits for its store', { ...this.rename, ...errorFields(thrown) });
      }
      await sleep(clock, backoff(round, 200, 10_000), signal);
      await this.confirm();
      this.#lookedAtMs = undefined;
    }
  }

  protected async changeSignal(): Promise<AbortSignal> {
    if (!this.#isLate) return this.signalSince(this.parts.sinceMs, true);
    return this.signalSince(await (this.#lookedAtMs ??= this.#lookAtCopies()), false);
  }

  /** @throws partially_failed */
  async #lookAtCopies(): Promise<number> {
    const { source, target } = this.rename;
    const atMs = this.parts.clock.nowMs();
    const count = await this.#copies.missingCount(async () => (await this.#list(target)).files);
    if (count === 0) return atMs;
    const message = `${source} keeps the files that it still has, because ${target} has lost ${count} of its copies while the rename was interrupted`;
    throw new RingloadError('partially_failed', message);
  }

  protected confirm(): Promise<void> {
    return this.#withQuorum(this.parts.confirm);
  }

  /** @param attempt false without a quorum */
  async #withQuorum(attempt: () => Promise<boolean>): Promise<void> {
    const { clock, signal } = this.parts;
    while (!(await attempt())) {
      this.isStalled = this.#isLate = true;
      await sleep(clock, QUORUM_POLL_MS, signal);
      this.#lookedAtMs = undefined;
    }
  }
}
