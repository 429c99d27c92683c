/**
 * The names of a mount with `--write`: the files that are open for writing (`drafts.ts`), laid over what
 * the store has.
 *
 * A store has no directories, so `mkdir` stores an empty object whose key ends with a slash. A directory
 * without one gets it when this mount takes its last entry away (`emptied-directories.ts`). A store may refuse
 * that, so the directory is also marked in the table, and stays until a file of the store takes its name. An `rmdir`
 * still finds the directory then, so a recursive removal can finish.
 */
import { constants } from 'node:fs';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { errorFields, toRingloadError } from '../../base/errors.ts';
import { entityTagOf } from '../../contract/conditions.ts';
import { isAtOrBelow, PATH_MAX_BYTES } from '../../stores/path.ts';
import { kindOf } from '../../stores/table.ts';
import { ERRNO, type FuseRequest, Refusal } from '../kernel/channel.ts';
import { isRemovingDirectory } from '../kernel/processes.ts';
import { shownName } from '../nodes/names.ts';
import { directoryFacts, nameOf, type Node, type NodeFacts } from '../nodes/node-table.ts';
import type { Page } from '../nodes/listings.ts';
import type { Found, Overlay } from '../operations.ts';
import {
  type Attributes,
  entryResponse,
  OP,
  OPEN_FLAG,
  openResponse,
  readName,
  readU64,
  RENAME_NOREPLACE,
  ROOT_ID,
} from '../kernel/protocol.ts';
import { BusyDirectories } from './busy-directories.ts';
import { type DirectoryRenames, isResent } from './renames/directory-renames.ts';
import type { DirectoryTimes } from '../nodes/directory-times.ts';
import { Draft } from './draft.ts';
import { DRAFT_END_ID, type Drafts, type NodeLocation, writes } from './drafts.ts';
import { EmptiedDirectories } from './emptied-directories.ts';
import { FileRenames } from './renames/file-renames.ts';
import type { LockKey, Locks } from './locks.ts';
import { OwnRenames } from './renames/own-renames.ts';
import type { WritingParts } from './parts.ts';
import { patiently } from './patience.ts';
import { claimName, linkFile, STAGING_NAME } from './renames/links.ts';

const REMEMBERED_MAX_COUNT = 65_536;
const PAGE_COUNT = 100;

interface FolderParts {
  readonly drafts: Drafts;
  readonly renames: DirectoryRenames;
  readonly times: DirectoryTimes;
  readonly locks: Locks | undefined;
}

export class WrittenFolder implements Overlay {
  readonly #parts: WritingParts;
  readonly #drafts: Drafts;
  readonly #renames: DirectoryRenames;
  readonly #files: FileRenames;
  readonly #times: DirectoryTimes;
  readonly #busy: BusyDirectories;
  readonly #emptied: EmptiedDirectories;
  readonly #ownRenames: OwnRenames;
  /** By path. */
  readonly #directories = new BoundedMap<string, Node>(REMEMBERED_MAX_COUNT);
  /** By path, when each of these was last kept. */
  readonly #keptMs = new BoundedMap<string, number>(REMEMBERED_MAX_COUNT);
  /** By path, the thread that has last removed something below each of these. */
  readonly #emptiers = new BoundedMap<string, number>(REMEMBERED_MAX_COUNT);
  /** Some stores list a directory for a while after its removal. */
  readonly #removed = new BoundedMap<string, true>(REMEMBERED_MAX_COUNT);
  readonly #locks: Locks | undefined;

  constructor(parts: WritingParts, { drafts, renames, times, locks }: FolderParts) {
    this.#times = times;
    this.#busy = new BusyDirectories(parts, times);
    this.#ownRenames = new OwnRenames(parts, drafts, this.#busy);
    this.#emptied = new EmptiedDirectories(parts);
    this.#locks = locks;
    this.#renames = renames;
    this.#files = new FileRenames(parts, drafts);
    this.#parts = parts;
    this.#drafts = drafts;
    parts.tree.emptyObjects.isKept = (path) => this.#directories.has(path);
    for (const node of parts.table.kept) this.#directories.set(node.path, node);
  }

  async lookup(request: FuseRequest, parent: Node, name: string): Promise<Found> {
    const path = `${parent.path}/${name}`;
    const busy = this.#drafts.at(path) ? undefined : this.#busy.find(parent, name);
    if (busy) return { own: this.attributesOf(busy) };
    const known = await this.#ownRenames.lookup(request.pid, { parentId: parent.id, path });
    if (known) return { own: known === 'missing' ? undefined : this.attributesOf(known) };
    const askedAtMs = performance.now();
    const mayBeNew = !this.#drafts.hasStored(path);
    const found = await this.#find(request, parent, name, mayBeNew);
    if (found instanceof Draft) return { own: found, base: found.content.base };
    if (mayBeNew) this.#busy.lookedUp(parent, path, !found, askedAtMs);
    const own = this.#directories.get(path);
    if (found && (found.node.isDirectory || !own || !(await this.#isForRmdir(request, path)))) {
      this.#giveWay(found.node, askedAtMs);
      return { entry: found };
    }
    if (!own) this.#drafts.endReopen(request.pid);
    return { own: own && this.attributesOf(own) };
  }

  attributesOf(node: Node): Attributes {
    return node.isDirectory ? this.#times.known(node) : this.#parts.logs.attributesOf(node);
  }

  hasBytesOf({ id }: Node): boolean {
    return this.#parts.logs.has(id);
  }

  bytesOf({ id, sizeBytes }: Node): Promise<Buffer> | undefined {
    return this.#parts.logs.read(id, 0, sizeBytes);
  }

  hasOwn({ path }: Node): boolean {
    return this.#drafts.at(path) !== undefined || this.#drafts.hasStored(path);
  }

  namesIn(directory: Node, { entries, stamp }: Page): Node[] {
    const { table } = this.#parts;
    for (const { node } of entries) this.#giveWay(node, stamp.atMs);
    // A listing goes on behind the id of a node, so such a name needs one. The kernel never gets it.
    const files = [...this.#drafts.pathsIn(directory, stamp.atMs, entries)].map((path) =>
      table.intern(nameFacts({ parentId: directory.id, path })),
    );
    table.flush();
    return [...this.#directoriesIn(directory), ...files];
  }

  /** All nodes of a name have one key: the id of a node that has only that name. */
  lockKeyOf(file: Draft | number): LockKey {
    if (typeof file === 'number')
      return file >= DRAFT_END_ID ? file : this.#keyAt(this.#parts.table.get(file));
    return file.isUnlinked ? file.id : this.#keyAt(file);
  }

  openStored(request: FuseRequest, flags: number): void {
    const { nodeId, pid } = request;
    const isRepeated = this.#drafts.endReopen(pid);
    const { table, logs } = this.#parts;
    const node = nodeId < DRAFT_END_ID ? table.get(nodeId) : undefined;
    if (!writes(flags)) {
      if (node) logs.opened(nodeId);
      request.respond(openResponse(logs.handleId, OPEN_FLAG.KEEP_CACHE | OPEN_FLAG.NOFLUSH));
      return;
    }
    if (!node) throw new Refusal(ERRNO.EACCES);
    throw isRepeated ? new Refusal(ERRNO.ENOTSUP) : this.#drafts.reopen(request, flags);
  }

  async create(request: FuseRequest, body: Buffer): Promise<void> {
    const { table, settings } = this.#parts;
    const flags = body.readUInt32LE(0);
    const parent = table.get(request.nodeId);
    const path = newPath(parent, body, 16);
    const isExclusive = (flags & constants.O_EXCL) !== 0;
    if (this.#drafts.at(path)) {
      throw isExclusive ? new Refusal(ERRNO.EEXIST) : this.#drafts.reopen(request, flags);
    }
    const place = { parentId: parent.id, path };
    const isStaged = isExclusive && STAGING_NAME.test(path);
    const claim = isStaged ? () => claimName(this.#parts, this.#drafts, place) : undefined;
    request.deadlineMs = Infinity;
    const { draft, handleId } = await this.#drafts.create(request, place, flags, claim);
    const opened = openResponse(handleId, OPEN_FLAG.KEEP_CACHE);
    request.respond(entryResponse(draft, settings, 0), opened);
  }

  async makeDirectory(request: FuseRequest, body: Buffer): Promise<void> {
    const { table, tree, settings, uploads, logger, clock } = this.#parts;
    const parent = table.get(request.nodeId);
    const path = newPath(parent, body, 8);
    checkLength(`${path}/`);
    const node = table.intern(directoryFacts(parent.id, path, false, parent.mtimeMs));
    table.flush();
    request.deadlineMs = Infinity;
    const sinceMs = performance.now();
    const onMade = (): Promise<void> => {
      this.#emptied.marked(node);
      return clock.directoryMade(path, sinceMs);
    };
    await uploads.makeDirectory(path).then(onMade, (thrown: unknown) => {
      if (toRingloadError(thrown).code !== 'invalid_argument') throw thrown;
      const fields = { path, ...errorFields(thrown) };
      logger.warn(
        'the store refuses a directory: only this mount has it while it is empty',
        fields,
      );
      this.#keep(node);
    });
    if (await this.#isInSnapshotOfFileSystem(path)) this.#keep(node);
    // The kernel knows of the directory, but the pages of a walk do not.
    tree.validity.changed(path);
    this.#removed.delete(path);
    this.#times.written(node.id);
    this.#busy.made(node);
    tree.live.shown(node, tree.validity.stamp());
    const validMs = tree.validity.isAlwaysChecked(path)
      ? 0
      : tree.validity.limitedMs(node, settings.refreshMs);
    request.respond(entryResponse(this.attributesOf(node), settings, validMs));
  }

  async removeDirectory(request: FuseRequest, name: string): Promise<void> {
    const { table, tree, uploads } = this.#parts;
    const parent = table.get(request.nodeId);
    const stored = (await tree.lookup(parent, name, request.deadlineMs))?.node;
    const path = `${parent.path}/${name}`;
    const kept = this.#directories.get(path);
    const node = stored?.isDirectory === false ? (kept ?? stored) : (stored ?? kept);
    if (stored?.isDirectory === false) tree.emptyObjects.forget(path);
    if (!node) throw new Refusal(ERRNO.ENOENT);
    if (!node.isDirectory) throw new Refusal(ERRNO.ENOTDIR);
    const isUsed =
      this.#hasOwnEntries(node) || (stored !== undefined && (await this.#hasEntries(node)));
    if (isUsed) throw new Refusal(ERRNO.ENOTEMPTY);
    await this.#change(request, [node.path], async () => {
      if (stored ?? (await this.#isInSnapshotOfFileSystem(node.path)))
        await uploads.delete(`${node.path}/`);
      await this.#deleteEmptyObject(node);
      this.#directories.delete(node.path);
      this.#removed.set(node.path, true);
      table.setKept(node, false);
      // The kernel lets nothing be created in it any more, and has it for as long as a file in it is open.
      table.retire(node.id);
      this.#keep(parent, request.pid);
      await this.#emptied.lostEntry(parent);
    });
  }

  async unlink(request: FuseRequest, name: string): Promise<void> {
    const { table, uploads } = this.#parts;
    const parent = table.get(request.nodeId);
    const { path, isDirectory } = await this.#existing(request, parent, name);
    if (isDirectory) throw new Refusal(ERRNO.EISDIR);
    await this.#change(request, [path], async () => {
      const draft = this.#drafts.at(path);
      await this.#drafts.remove(path, () => uploads.delete(path));
      this.#moveLocks({ parentId: parent.id, path }, () => draft?.id);
      this.#keep(parent, request.pid);
      await this.#emptied.lostEntry(parent);
    });
  }

  /** After EINVAL for a flag, `mv` looks for the target by itself, and renames without flags. */
  async rename(request: FuseRequest, body: Buffer): Promise<void> {
    const { table } = this.#parts;
    const parent = table.get(request.nodeId);
    const isExclusive = request.opcode === OP.RENAME2;
    if (isExclusive && body.readUInt32LE(8) !== RENAME_NOREPLACE) throw new Refusal(ERRNO.EINVAL);
    const nameAt = isExclusive ? 16 : 8;
    const name = readName(body, nameAt);
    const parentId = readU64(body, 0);
    const path = newPath(table.get(parentId), body, body.indexOf(0, nameAt) + 1);
    // The store may have the directory under its new name already.
    const facts = directoryFacts(parent.id, `${parent.path}/${name}`, false, 0);
    const begun = isResent(request) && !isExclusive ? table.find(facts) : undefined;
    if (begun) {
      const renaming = this.#renameDirectory(request, begun, { parentId, path });
      if (await renaming.then(() => true, unlessMissing)) return;
    }
    const source =
      this.#ownRenames.sourceOf(request.pid, facts) ??
      (await this.#existing(request, parent, name));
    if (source.path === path) {
      request.respond();
      return;
    }
    if (!(source instanceof Draft) && source.isDirectory) {
      // It may take the place of an empty directory, and of nothing else.
      if (isExclusive) throw new Refusal(ERRNO.EINVAL);
      return this.#renameDirectory(request, source, { parentId, path });
    }
    const leavesParent = !path.startsWith(`${parent.path}/`);
    if (leavesParent) this.#keep(parent);
    const [from, to] = [
      { parentId: parent.id, path: source.path },
      { parentId, path },
    ];
    await this.#change(request, [from.path, path], async () => {
      const replaced = this.#drafts.at(path);
      const rename = (stored: Node) => this.#files.rename(stored, { ...to, isExclusive });
      await (source instanceof Draft
        ? this.#drafts.move(source, to, { rename, isExclusive })
        : this.#drafts.remove(path, () => this.#drafts.remove(from.path, () => rename(source))));
      this.#moveLocks(to, () => replaced?.id);
      this.#moveLocks(from, () => this.#keyAt(to));
      this.#times.written(parentId);
      this.#busy.renamed(parent, from.path, path);
      if (leavesParent) await this.#emptied.lostEntry(parent);
    });
  }

  async link(request: FuseRequest, body: Buffer): Promise<void> {
    const parts = { ...this.#parts, drafts: this.#drafts };
    const parent = parts.table.get(request.nodeId);
    const [id, to] = [readU64(body, 0), { parentId: parent.id, path: newPath(parent, body, 8) }];
    await this.#change(request, [to.path], async () => {
      const node = await linkFile(parts, request, id, to);
      this.#times.written(parent.id);
      request.respond(entryResponse(this.attributesOf(node), parts.settings, 0));
    });
  }

  #keyAt(place: NodeLocation): LockKey {
    const { table } = this.#parts;
    const { id } = table.intern(nameFacts(place));
    table.flush();
    return id;
  }

  #moveLocks(from: NodeLocation, to: () => LockKey | undefined): void {
    const key = this.#parts.table.find(nameFacts(from))?.id;
    if (key !== undefined && this.#locks?.has(key) === true) this.#locks.move(key, to());
  }

  async #renameDirectory(request: FuseRequest, source: Node, to: NodeLocation) {
    const { table } = this.#parts;
    checkLength(`${to.path}/`);
    const replaced = table.find(directoryFacts(to.parentId, to.path, false, 0));
    if (replaced && this.#hasOwnEntries(replaced)) throw new Refusal(ERRNO.ENOTEMPTY);
    const onMoved = (): void => {
      const moved: number[] = [];
      for (const [path, node] of [...this.#directories]) {
        if (path !== to.path && !isAtOrBelow(source.path, path)) continue;
        this.#directories.delete(path);
        if (path === to.path) table.setKept(node, false);
        else moved.push(node.id);
      }
      if (replaced) table.retire(replaced.id);
      for (const id of moved) this.#keep(table.get(id));
      this.#removed.delete(to.path);
      this.#removed.set(source.path, true);
      this.#times.written(to.parentId);
      if (to.parentId !== source.parentId) this.#keep(table.get(source.parentId));
    };
    const isOwn = this.#directories.has(source.path) || this.#hasOwnEntries(source);
    await this.#change(request, [source.path, to.path], async () => {
      await this.#renames.rename(request, source, to, isOwn, onMoved);
      await this.#deleteEmptyObject(source);
      const parent = table.get(source.parentId);
      if (!to.path.startsWith(`${parent.path}/`)) await this.#emptied.lostEntry(parent);
    });
  }

  /** One that has had the name of the directory would show in its place. */
  async #deleteEmptyObject({ path }: Node): Promise<void> {
    const { tree, uploads } = this.#parts;
    const version = tree.emptyObjects.versionAt(path);
    if (version !== undefined) await uploads.delete(path, entityTagOf({ version }));
    tree.emptyObjects.forget(path);
  }

  /** Whether it has names that the store may lack. */
  #hasOwnEntries(directory: Node): boolean {
    const hasFiles = this.#drafts.pathsIn(directory, Infinity).size > 0;
    return hasFiles || this.#directoriesIn(directory).length > 0;
  }

  #find({ pid, deadlineMs }: FuseRequest, parent: Node, name: string, mayBeNew = false) {
    const { tree } = this.#parts;
    const ask = async () => {
      if (mayBeNew && (await this.#busy.lacks(parent, name))) return undefined;
      return (mayBeNew && tree.names.use(parent.id, name)) || tree.lookup(parent, name, deadlineMs);
    };
    return this.#drafts.find(pid, `${parent.path}/${name}`, ask);
  }

  async #existing(request: FuseRequest, parent: Node, name: string): Promise<Draft | Node> {
    this.#drafts.endReopen(request.pid);
    const found = await this.#find(request, parent, name);
    if (found instanceof Draft) return found;
    const node = found?.node ?? this.#directories.get(`${parent.path}/${name}`);
    if (!node) throw new Refusal(ERRNO.ENOENT);
    return node;
  }

  /** The kernel holds the lock of the directory, so it is told of the paths after the response. */
  async #change(
    request: FuseRequest,
    paths: readonly string[],
    work: () => Promise<void>,
  ): Promise<void> {
    request.deadlineMs = Infinity;
    try {
      await work();
      request.respond();
    } finally {
      for (const path of paths) this.#parts.changes.report(path);
    }
  }

  async #hasEntries({ path }: Node): Promise<boolean> {
    const { client } = this.#parts;
    const list = (limit: number, more = {}) =>
      patiently(this.#parts, () => client.children({ path, limit, ...more }));
    const { files, next } = await list(1, { recursive: true });
    if (files.length > 0 || next !== undefined) return true;
    // SeaweedFS ends a listing of one key after the marker of the directory.
    const level = await list(PAGE_COUNT);
    return level.files.length > 0 || level.directories.some((each) => !this.#removed.has(each));
  }

  /** There the store has an empty directory, but peers do not show it, because it has no marker. */
  async #isInSnapshotOfFileSystem(path: string): Promise<boolean> {
    if (!kindOf(path)?.isDirectory) return false;
    const page = await this.#parts.client.children({ path, limit: 1 }).catch(() => undefined);
    return page?.walkRoot !== undefined;
  }

  #directoriesIn({ id }: Node): Node[] {
    return [...this.#directories.values()].filter(({ parentId }) => parentId === id);
  }

  /** If the daemon may not trace the program, the next lookup by the thread that has emptied it counts as one. */
  async #isForRmdir({ pid }: FuseRequest, path: string): Promise<boolean> {
    const isEmptier = this.#emptiers.get(path) === pid && this.#emptiers.delete(path);
    return (await isRemovingDirectory(pid)) ?? isEmptier;
  }

  /** A directory has no name of its own any more if the store has since shown a file of that name. */
  #giveWay({ path, isDirectory }: Node, shownAtMs: number): void {
    const kept = isDirectory ? undefined : this.#directories.get(path);
    if (!kept || (this.#keptMs.get(path) ?? -Infinity) >= shownAtMs) return;
    this.#directories.delete(path);
    this.#parts.table.setKept(kept, false);
  }

  /**
   * A directory, and those above it, exist here even if the store has no file below them.
   * @param emptier the thread that has removed something in it
   */
  #keep(directory: Node, emptier?: number): void {
    for (let node = directory; node.id !== ROOT_ID; node = this.#parts.table.get(node.parentId)) {
      this.#keptMs.set(node.path, performance.now());
      if (emptier !== undefined) this.#emptiers.set(node.path, emptier);
      if (this.#directories.has(node.path) || !node.path.endsWith(`/${nameOf(node)}`)) continue;
      this.#directories.set(node.path, node);
      this.#parts.table.setKept(node, true);
    }
  }
}

/** Of a node that stands for the name of a file, and for none of its versions. */
function nameFacts({ parentId, path }: NodeLocation): NodeFacts {
  return { ...directoryFacts(parentId, path, false, 0), isDirectory: false };
}

/** Refuses a name that is no text, or would be listed under another name. */
function newPath(parent: Node, body: Buffer, at: number): string {
  const name = readName(body, at);
  const isText = body.subarray(at, body.indexOf(0, at)).equals(Buffer.from(name));
  if (!isText || shownName(name) !== name) throw new Refusal(ERRNO.EINVAL);
  return checkLength(`${parent.path}/${name}`);
}

function checkLength(path: string): string {
  if (Buffer.byteLength(path) <= PATH_MAX_BYTES) return path;
  throw new Refusal(ERRNO.ENAMETOOLONG);
}

function unlessMissing(thrown: unknown): false {
  if (thrown instanceof Refusal && thrown.errno === ERRNO.ENOENT) return false;
  throw thrown;
}
