/**
 * The names of a mount with `--write`: what its writers have made, laid over what the store has.
 *
 * A node of the table is one version of a file, and readers may have it open, so it is never written. A
 * file is replaced by a draft (`drafts.ts`) with a node of its own. The kernel does not offer that for an
 * open for writing, but it repeats an open that fails with ESTALE, and looks each name up again for it.
 * So that open fails once, and the next lookup of its thread gets the draft.
 *
 * A store has no directories. Those that `mkdir` has made, or that have lost their last file here, are
 * marked in the table and listed before the store's names.
 */
import { constants } from 'node:fs';
import { BoundedMap } from '../../base/bounded-map.ts';
import { RingloadError } from '../../base/errors.ts';
import type { RingloadClient } from '../../cli/client/client.ts';
import { ERRNO, type FuseRequest, Refusal } from '../channel.ts';
import { Draft, type DraftParts } from './drafts.ts';
import { shownName } from '../names.ts';
import { directoryFacts, nameOf, type Node } from '../node-table.ts';
import type { Overlay, ReadingParts } from '../operations.ts';
import { processOf } from './processes.ts';
import {
  type Attributes,
  entryResponse,
  OPEN_FLAG,
  openResponse,
  readName,
  readU64,
  ROOT_ID,
} from '../protocol.ts';
import type { Entry } from '../tree.ts';
import type { Uploads } from './uploads.ts';

export interface WritingParts extends ReadingParts, DraftParts {
  readonly uploads: Uploads;
  readonly client: Pick<RingloadClient, 'children'>;
}

/** Between the ids of the table and those of the status file. */
export const [DRAFT_FIRST_ID, DRAFT_END_ID] = [2 ** 51, 2 ** 52];
const REMEMBERED_MAX_COUNT = 65_536;
/** How long the kernel may take to repeat an open. */
const REOPEN_MAX_MS = 60_000;
const { O_WRONLY, O_RDWR, O_TRUNC, O_EXCL } = constants;

/** What the kernel keeps with an open file, and sends back with its FLUSH. */
export const HANDLE = { READS: 0, WRITES: 1 } as const;

export class WrittenFolder implements Overlay {
  /** By id, until the kernel has released them. */
  readonly drafts = new Map<number, Draft>();
  readonly #parts: WritingParts;
  /** By thread: its open of a stored file is being repeated. */
  readonly #reopens = new Map<number, { flags: number; untilMs: number; draft?: Draft }>();
  /** By path. */
  readonly #directories = new BoundedMap<string, Node>(REMEMBERED_MAX_COUNT);
  /** Nodes that the kernel has moved to another name. They stand for the old path. */
  readonly #renamed = new BoundedMap<number, true>(REMEMBERED_MAX_COUNT);
  /** Above the ids that earlier daemons have given out. */
  #lastId = DRAFT_FIRST_ID + Date.now() * 100;

  constructor(parts: WritingParts) {
    this.#parts = parts;
    for (const node of parts.table.kept) this.#directories.set(node.path, node);
  }

  own({ pid }: FuseRequest, path: string): Draft | undefined {
    const drafts = this.#draftsAt(path);
    const owner = drafts.length > 0 ? processOf(pid) : undefined;
    return drafts.find((draft) => draft.owner === owner);
  }

  shown({ pid }: FuseRequest, path: string, entry: Entry | undefined): Attributes | undefined {
    if (!entry) {
      const directory = this.#directories.get(path);
      if (!directory) this.#endReopen(pid);
      return directory;
    }
    const { node } = entry;
    this.#renamed.delete(node.id);
    const reopen = node.isDirectory ? undefined : this.#reopens.get(pid);
    if (!reopen || node.path !== path) return node;
    const owner = processOf(pid);
    const isLate = reopen.untilMs < performance.now();
    if (owner === undefined || isLate) {
      this.#endReopen(pid);
      return node;
    }
    if (reopen.draft?.path !== path) reopen.draft = this.#newDraft(owner, path, node);
    return reopen.draft;
  }

  isWritten(path: string): boolean {
    return this.#draftsAt(path).length > 0;
  }

  overtakeOthers(stored: Draft): void {
    for (const draft of this.#draftsAt(stored.path)) if (draft !== stored) draft.overtake();
  }

  directoriesIn({ id }: Node): Node[] {
    const nodes = [...this.#directories.values()].filter(({ parentId }) => parentId === id);
    return nodes.sort((a, b) => a.id - b.id);
  }

  openStored(request: FuseRequest, flags: number): void {
    const { nodeId, pid } = request;
    const isRepeated = this.#reopens.has(pid);
    this.#endReopen(pid);
    if (!writes(flags)) {
      if (this.#renamed.has(nodeId)) request.fail(ERRNO.ESTALE);
      else request.respond(openResponse(HANDLE.READS, OPEN_FLAG.KEEP_CACHE | OPEN_FLAG.NOFLUSH));
      return;
    }
    if (nodeId >= DRAFT_END_ID) throw new Refusal(ERRNO.EACCES);
    if (isRepeated) throw new Refusal(ERRNO.ENOTSUP);
    writerOf(request);
    this.#reopens.set(pid, { flags, untilMs: performance.now() + REOPEN_MAX_MS });
    request.fail(ERRNO.ESTALE);
  }

  async openDraft(draft: Draft, request: FuseRequest, flags: number): Promise<void> {
    if (draft.isFinished || processOf(request.pid) !== draft.owner) {
      throw new Refusal(ERRNO.ESTALE);
    }
    if (draft.handleCount === 0 && this.#reopens.get(request.pid)?.flags !== flags) {
      // The open for which it was made has not come again. This one wants the stored file.
      this.#endReopen(request.pid);
      throw new Refusal(ERRNO.ESTALE);
    }
    const response = this.#open(draft, writes(flags));
    this.#endReopen(request.pid);
    try {
      if ((flags & O_TRUNC) !== 0) await draft.resize(request.pid, 0);
    } catch (thrown) {
      await this.release(draft.id);
      throw thrown;
    }
    request.respond(response);
  }

  async create(request: FuseRequest, body: Buffer): Promise<void> {
    const { table, tree, settings } = this.#parts;
    const flags = body.readUInt32LE(0);
    const parent = table.get(request.nodeId);
    const name = newName(body, 16);
    if (name === undefined) throw new Refusal(ERRNO.EINVAL);
    const owner = writerOf(request);
    // The kernel may remember a name as missing that exists by now.
    if ((flags & O_TRUNC) === 0 && (await tree.lookup(parent, name, request.deadlineMs))) {
      throw new Refusal((flags & O_EXCL) === 0 ? ERRNO.ESTALE : ERRNO.EEXIST);
    }
    const draft = this.#newDraft(owner, `${parent.path}/${name}`);
    request.respond(entryResponse(draft, settings, 0), this.#open(draft, true));
  }

  async release(id: number): Promise<void> {
    const draft = this.drafts.get(id);
    if (!draft || --draft.handleCount > 0) return;
    this.drafts.delete(id);
    await draft.drop();
  }

  makeDirectory(request: FuseRequest, body: Buffer): void {
    const { table, settings } = this.#parts;
    const parent = table.get(request.nodeId);
    const name = newName(body, 8);
    if (name === undefined) throw new Refusal(ERRNO.EINVAL);
    const path = `${parent.path}/${name}`;
    const node = table.intern(directoryFacts(parent.id, path, false, parent.mtimeMs));
    table.flush();
    this.#keep(node);
    request.respond(entryResponse(node, settings, settings.refreshMs));
  }

  async removeDirectory(request: FuseRequest, name: string): Promise<void> {
    const { table, tree, uploads } = this.#parts;
    const parent = table.get(request.nodeId);
    const stored = (await tree.lookup(parent, name, request.deadlineMs))?.node;
    const node = stored ?? this.#directories.get(`${parent.path}/${name}`);
    if (!node) throw new Refusal(ERRNO.ENOENT);
    if (!node.isDirectory) throw new Refusal(ERRNO.ENOTDIR);
    const isUsed =
      this.directoriesIn(node).length > 0 ||
      [...this.drafts.values()].some(
        (each) => isLive(each) && each.path.startsWith(`${node.path}/`),
      ) ||
      (stored !== undefined && (await this.#hasFiles(node)));
    if (isUsed) throw new Refusal(ERRNO.ENOTEMPTY);
    await this.#change(request, parent, [node.path], async () => {
      // The store has the directory itself: that of a file system, or a key that ends with a slash.
      if (stored) await uploads.delete(`${node.path}/`);
      this.#directories.delete(node.path);
      table.setKept(node, false);
    });
  }

  async unlink(request: FuseRequest, name: string): Promise<void> {
    const { table, tree, uploads } = this.#parts;
    const parent = table.get(request.nodeId);
    const draft = this.own(request, `${parent.path}/${name}`);
    const node = draft ?? (await tree.lookup(parent, name, request.deadlineMs))?.node;
    if (!node) throw new Refusal(ERRNO.ENOENT);
    if (node.isDirectory) throw new Refusal(ERRNO.EISDIR);
    await this.#change(request, parent, [node.path], async () => {
      if (!draft) return uploads.delete(node.path);
      return draft.inTurn(async () => {
        await uploads.delete(draft.path);
        draft.isUnlinked = true;
      });
    });
  }

  async rename(request: FuseRequest, body: Buffer): Promise<void> {
    const { table, tree, uploads, settings } = this.#parts;
    const parent = table.get(request.nodeId);
    const name = readName(body, 8);
    const targetName = newName(body, body.indexOf(0, 8) + 1);
    if (targetName === undefined) throw new Refusal(ERRNO.EINVAL);
    const target = `${table.get(readU64(body, 0)).path}/${targetName}`;
    const draft = this.own(request, `${parent.path}/${name}`);
    const replaced = this.own(request, target);
    const source =
      draft ??
      (await tree.lookup(parent, name, request.deadlineMs))?.node ??
      this.#directories.get(`${parent.path}/${name}`);
    if (!source) throw new Refusal(ERRNO.ENOENT);
    if (source.path === target) {
      request.respond();
      return;
    }
    // `mv` and `shutil.move` then copy file by file.
    if (source.isDirectory) throw new Refusal(ERRNO.EXDEV);
    // Its close would put the replaced file back.
    if (replaced) throw new Refusal(ERRNO.EBUSY);
    await this.#change(request, parent, [source.path, target], async () => {
      if (source instanceof Draft) return source.move(target);
      await uploads.copy(source, target);
      // A file that someone has written during a long copy stays.
      const now = await tree.lookup(parent, name, performance.now() + settings.timeoutMs);
      if (now?.node.version === source.version) await uploads.delete(source.path);
      this.#renamed.set(source.id, true);
    });
  }

  /** The kernel holds the lock of the directory, so it is told of the paths after the response. */
  async #change(
    request: FuseRequest,
    parent: Node,
    paths: readonly string[],
    work: () => Promise<void>,
  ): Promise<void> {
    request.deadlineMs = Infinity;
    try {
      await work();
      this.#keep(parent);
      request.respond();
    } finally {
      for (const path of paths) this.#parts.changes.report(path);
    }
  }

  /** Empty directories below it do not count: some stores list them for a while after their removal. */
  async #hasFiles({ path }: Node): Promise<boolean> {
    const { files, next } = await this.#parts.client.children({ path, limit: 1, recursive: true });
    return files.length > 0 || next !== undefined;
  }

  /** A directory, and those above it, exist here even if the store has no file below them. */
  #keep(directory: Node): void {
    for (let node = directory; node.id !== ROOT_ID; node = this.#parts.table.get(node.parentId)) {
      if (this.#directories.has(node.path) || !node.path.endsWith(`/${nameOf(node)}`)) continue;
      this.#directories.set(node.path, node);
      this.#parts.table.setKept(node, true);
    }
  }

  #newDraft(owner: number, path: string, base?: Node): Draft {
    const draft = new Draft(this.#parts, ++this.#lastId, owner, path, base);
    this.drafts.set(draft.id, draft);
    return draft;
  }

  /** Without the page cache, each write arrives with its thread, and no mapping can change the file. */
  #open(draft: Draft, isWriter: boolean): Buffer {
    draft.handleCount++;
    if (isWriter) draft.writerCount++;
    return openResponse(isWriter ? HANDLE.WRITES : HANDLE.READS, OPEN_FLAG.DIRECT_IO);
  }

  #endReopen(threadId: number): void {
    const draft = this.#reopens.get(threadId)?.draft;
    if (draft?.handleCount === 0) this.drafts.delete(draft.id);
    this.#reopens.delete(threadId);
  }

  #draftsAt(path: string): Draft[] {
    if (this.drafts.size === 0) return [];
    return [...this.drafts.values()].filter((draft) => draft.path === path && isLive(draft));
  }
}

function isLive({ handleCount, isFinished, isUnlinked, isOvertaken }: Draft): boolean {
  return handleCount > 0 && !isFinished && !isUnlinked && !isOvertaken;
}

function writes(flags: number): boolean {
  return (flags & (O_WRONLY | O_RDWR | O_TRUNC)) !== 0;
}

/** @throws forbidden if the daemon could not tell this process's close from its death */
function writerOf({ pid }: FuseRequest): number {
  const owner = processOf(pid);
  if (owner !== undefined) return owner;
  const message = `the daemon may not inspect the writer (thread ${pid}): it needs the writer's namespace of process ids, and its user or CAP_SYS_PTRACE`;
  throw new RingloadError('forbidden', message);
}

/** Undefined: it is no text, or would be listed under another name. */
function newName(body: Buffer, at: number): string | undefined {
  const name = readName(body, at);
  const isText = body.subarray(at, body.indexOf(0, at)).equals(Buffer.from(name));
  return isText && shownName(name) === name ? name : undefined;
}
