/**
 * Which draft a name stands for, and how long a draft lives.
 *
 * A node of the table is one version of a file, and readers may have it open, so it is never written. An
 * open for writing needs a draft instead. The kernel does not offer that, but it repeats an open that
 * fails with ESTALE, and looks each name up again for it. So that open fails once, and the next lookup of
 * its thread gets the draft. The kernel repeats an open only once, so the draft is kept for that thread.
 *
 * A draft has its name as long as any process has it open, so that they all share its locks. It loses the
 * name when it is deleted, when its changes are lost, or when the store has another version and the draft has
 * nothing on its way there. Its writers then go on like those of another host.
 */
import { constants } from 'node:fs';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { RingloadError } from '../../base/errors.ts';
import type { Append } from '../../base/net/append.ts';
import { versionOfTag } from '../../contract/conditions.ts';
import { ERRNO, type FuseRequest, Refusal } from '../kernel/channel.ts';
import { directoryFacts, type Node } from '../nodes/node-table.ts';
import type { ReadingParts } from '../operations.ts';
import type { Entry } from '../nodes/entries.ts';
import type { Renaming } from './content.ts';
import type { DirectoryTimes } from '../nodes/directory-times.ts';
import { Draft, type DraftOwner, type DraftParts } from './draft.ts';
import { Journals } from './journals.ts';
import { Questions } from './questions.ts';
import { processOf } from '../kernel/processes.ts';

/** Between the ids of the table and those of the status file. */
export const [DRAFT_FIRST_ID, DRAFT_END_ID] = [2 ** 51, 2 ** 52];
/** How long the kernel may take to repeat an open. */
const REOPEN_MAX_MS = 60_000;
const ENDED_MAX_COUNT = 4096;
const SHOWN_MAX_COUNT = 20;
const { O_WRONLY, O_RDWR, O_TRUNC } = constants;

interface Reopen {
  readonly writes: boolean;
  /** What the first attempt has found. */
  readonly nodeId: number;
  readonly timer: NodeJS.Timeout;
  draft?: Draft | undefined;
}

interface Upload {
  readonly atMs: number;
  /** Of the last one that has succeeded. Only such an upload adds a name to a listing. */
  readonly storedAtMs: number | undefined;
  readonly parentId: number;
  /** The version that it has made of a log. */
  log?: Node | undefined;
}

export class Drafts implements DraftOwner {
  readonly questions = new Questions();
  readonly journals = new Journals(this);
  readonly #parts: DraftParts & ReadingParts;
  readonly #times: Pick<DirectoryTimes, 'written' | 'logged'>;
  /** By id, with the number of handles and reopens that keep each. */
  readonly #held = new Map<number, { readonly draft: Draft; count: number }>();
  /** By path. */
  readonly #named = new Map<string, Draft>();
  /** By id. A `stat` may still be on its way. */
  readonly #ended = new BoundedMap<number, Draft>(ENDED_MAX_COUNT);
  /** By path, the last upload. What the peers were asked before it is out of date. */
  readonly #uploads = new BoundedMap<string, Upload>(ENDED_MAX_COUNT);
  /** By thread: its open is being repeated. */
  readonly #reopens = new Map<number, Reopen>();
  /** Of drafts and handles. Above the ids that earlier daemons have given out. */
  #lastId = DRAFT_FIRST_ID + Date.now() * 100;

  constructor(parts: DraftParts & ReadingParts, times: Pick<DirectoryTimes, 'written' | 'logged'>) {
    this.#parts = parts;
    this.#times = times;
  }

  get(id: number): Draft | undefined {
    return this.#held.get(id)?.draft;
  }

  ended(id: number): Draft | undefined {
    return this.#ended.get(id);
  }

  at(path: string): Draft | undefined {
    return this.#named.get(path);
  }

  hasStored(path: string): boolean {
    return this.#uploads.has(path);
  }

  /** The files of a directory that a listing from that time may lack, or have in another version. */
  pathsIn({ id }: Node, sinceMs: number, listed: readonly Entry[] = []): Set<string> {
    const paths = new Set<string>();
    for (const [path, { parentId, isAhead }] of this.#named)
      if (parentId === id && isAhead) paths.add(path);
    for (const { node } of listed)
      if (!node.isDirectory && this.#named.has(node.path)) paths.add(node.path);
    for (const [path, { parentId, storedAtMs = -Infinity }] of this.#uploads) {
      if (parentId === id && storedAtMs >= sinceMs) paths.add(path);
    }
    return paths;
  }

  /** What a name stands for. @param ask asks the peers */
  async find(
    threadId: number,
    path: string,
    ask: () => Promise<Entry | undefined>,
  ): Promise<Draft | Entry | undefined> {
    for (;;) {
      const busy = this.at(path);
      if (busy?.isAhead === true) return this.#keptFor(threadId, busy);
      const reopen = this.#reopens.get(threadId);
      const asker = { threadId, reopenedId: reopen?.writes === true ? reopen.nodeId : undefined };
      const { askedAtMs, entry } = await this.questions.answer(asker, path, ask);
      if (this.at(path)?.isAhead === true) continue;
      const upload = this.#uploads.get(path);
      if ((upload?.atMs ?? 0) >= askedAtMs) {
        this.questions.outdate(path);
        continue;
      }
      const isFile = entry?.node.isDirectory === false && entry.node.path === path;
      const stored = isFile ? entry.node : undefined;
      if (upload?.log) {
        const log = stored?.version === upload.log.version ? stored : undefined;
        if (log) this.#parts.logs.renumbered(upload.log, log);
        upload.log = log;
      }
      return this.#draftOf(threadId, path, stored) ?? entry;
    }
  }

  /** The node that lookups will find for a version that was just stored. They also bring its time. */
  nodeOf({ parentId, path }: NodeLocation, etag: string, sizeBytes: number): Node {
    const { table, tree } = this.#parts;
    const own = { isDirectory: false, version: versionOfTag(etag), sizeBytes };
    const facts = { ...directoryFacts(parentId, path, false, 0), ...own };
    const node = table.intern(facts, tree.refetched.isOutdated);
    table.flush();
    return node;
  }

  /** Makes the kernel repeat an open. */
  reopen(request: FuseRequest, flags: number): Refusal {
    const { pid, nodeId } = request;
    if (writes(flags)) writerOf(request);
    this.endReopen(pid);
    const timer = setTimeout(() => this.endReopen(pid), REOPEN_MAX_MS);
    this.#reopens.set(pid, { writes: writes(flags), nodeId, timer });
    return new Refusal(ERRNO.ESTALE);
  }

  /** @returns whether the open of this thread was a repeated one, for writing */
  endReopen(threadId: number): boolean {
    const reopen = this.#reopens.get(threadId);
    this.#reopens.delete(threadId);
    clearTimeout(reopen?.timer);
    if (reopen?.draft) this.#hold(reopen.draft, -1);
    return reopen?.writes === true;
  }

  /** @returns the id of the handle */
  async open(request: FuseRequest, flags: number): Promise<number> {
    const draft = this.get(request.nodeId);
    if (!draft || (this.at(draft.path) !== draft && !draft.isUnlinked)) {
      throw this.reopen(request, flags);
    }
    const handleId = ++this.#lastId;
    if (writes(flags)) draft.open(handleId, writerOf(request));
    return this.#opened(draft, request, handleId, flags);
  }

  /** @param claim stores the empty file at once */
  async create(
    request: FuseRequest,
    place: NodeLocation,
    flags: number,
    claim?: () => Promise<Node>,
  ) {
    const opener = writerOf(request);
    const [draft, handleId] = [this.#add(place, claim && (await claim())), ++this.#lastId];
    this.#times.written(place.parentId);
    draft.create(handleId, opener, flags);
    await this.#opened(draft, request, handleId, flags);
    return { draft, handleId };
  }

  async release(id: number, handleId: number): Promise<void> {
    const draft = this.get(id);
    if (!draft) return;
    const releasing = draft.release(handleId);
    this.#hold(draft, -1);
    await releasing;
  }

  /** Deletes or replaces the object at a path. Its draft, if it has one, is not stored any more. */
  async remove(path: string, work: () => Promise<unknown>): Promise<void> {
    const draft = this.at(path);
    const written = draft?.content.wholeIds ?? [];
    await this.#parts.logs.remove(path, written, () => draft?.unlink(work) ?? work());
    this.#uploads.delete(path);
    this.questions.outdate(path);
    this.#parts.ledger.deleted(path);
    // A repeated open may have made one of the old version meanwhile.
    const late = this.at(path);
    if (late?.isIdle === true) this.#named.delete(path);
  }

  async move(draft: Draft, { parentId, path }: NodeLocation, renaming: Renaming): Promise<void> {
    const from = draft.path;
    this.#hold(draft, 1);
    try {
      await this.remove(path, () => draft.move(parentId, path, renaming));
      this.#named.delete(from);
      this.#uploads.delete(from);
      this.questions.outdate(from);
      this.#named.set(path, draft);
      draft.touch();
      this.onUploaded(draft, true);
    } finally {
      this.#hold(draft, -1);
    }
  }

  /**
   * Gives the drafts below a directory its new path. None is stored or changed meanwhile.
   * @param rename gives the nodes their new paths, and returns the ETag that a version has there
   */
  async moveBelow(from: string, to: string, rename: () => Promise<NewEtag>): Promise<void> {
    const isBelow = (path: string): boolean => path.startsWith(`${from}/`);
    const drafts = [...this.#held.values()].flatMap(({ draft }) =>
      isBelow(draft.path) ? draft : [],
    );
    let work = async (): Promise<void> => {
      const etagOf = await rename();
      for (const draft of drafts) {
        const path = to + draft.path.slice(from.length);
        if (this.at(draft.path) === draft && this.#named.delete(draft.path))
          this.#named.set(path, draft);
        draft.path = path;
        draft.content.follow(
          ({ id }) => this.#parts.table.get(id),
          (etag) => etagOf(path, etag),
        );
      }
      for (const path of this.#uploads.keys()) if (isBelow(path)) this.#uploads.delete(path);
      this.questions.outdate();
    };
    for (const draft of drafts) {
      const inner = work;
      work = () => draft.alone(inner);
    }
    await work();
  }

  /** @returns the draft that only readers keep, if the file has grown beyond it. It loses its name. */
  handOver({ path, earlier }: Append): Draft[] {
    const draft = this.at(path);
    if (draft?.isIdle !== true || draft.hasChanges) return [];
    if (!earlier.some((version) => draft.content.continues(version))) return [];
    // The open of a writer may be on its way to it.
    if ([...this.#reopens.values()].some((it) => it.draft === draft)) return [];
    this.#named.delete(path);
    return [draft];
  }

  /** After the unmount: stores what is still due. */
  async settle(): Promise<void> {
    const closed = this.#toStore().filter((draft) => !draft.hasWriters);
    await Promise.all(closed.map((draft) => draft.storeUnasked()));
  }

  /** The paths of output whose writers have closed it, and that the store lacks. */
  unstored(): string[] {
    return this.#toStore().flatMap(({ path, isOutput, hasWriters, isIdle }) =>
      isOutput && !hasWriters && !isIdle ? path : [],
    );
  }

  /** The paths of output that is still open, and has changes that the store lacks. */
  unsynced(): string[] {
    return this.#toStore().flatMap(({ path, isOutput, hasWriters, isUnstored }) =>
      isOutput && hasWriters && isUnstored ? path : [],
    );
  }

  /** The paths with changes that an unmount would drop, because some process still has the file open. */
  unclosed(): string[] {
    const paths = [...this.#held.values()].flatMap(({ draft }) =>
      draft.hasChanges && (draft.isLost || (draft.hasWriters && !draft.isOutput)) ? draft.path : [],
    );
    return paths.slice(-SHOWN_MAX_COUNT);
  }

  /** Before the daemon stops. */
  async storeOutput(): Promise<void> {
    const output = this.#toStore().filter((draft) => draft.isOutput);
    await Promise.all(output.map((draft) => draft.storeUnasked()));
  }

  async findStored({ parentId, path }: NodeLocation): Promise<Node | undefined> {
    const { table, tree, settings } = this.#parts;
    const name = path.slice(path.lastIndexOf('/') + 1);
    const deadlineMs = performance.now() + settings.timeoutMs;
    const node = (await tree.lookup(table.get(parentId), name, deadlineMs))?.node;
    return node?.isDirectory === false ? node : undefined;
  }

  onUploaded(draft: Draft, isStored: boolean): void {
    const { path, parentId, content } = draft;
    const atMs = performance.now();
    const storedAtMs = isStored ? atMs : this.#uploads.get(path)?.storedAtMs;
    const upload: Upload = { atMs, storedAtMs, parentId };
    if (isStored) this.#parts.ledger.stored(path);
    this.#uploads.set(path, upload);
    this.#times.written(parentId);
    const { storedLog } = content;
    if (storedLog) {
      upload.log = this.nodeOf(draft, storedLog.etag, storedLog.log.sizeBytes);
      this.#parts.logs.follow(storedLog.log, upload.log);
      this.#parts.logs.inodes.logged(upload.log.id, draft.inode);
      this.#times.logged(parentId);
    }
    // The kernel may hold the lock of the directory for a call that waits for this one.
    this.#parts.changes.report(path);
  }

  onSettled(draft: Draft): void {
    if (this.#held.has(draft.id)) this.#parts.ledger.note(draft);
    const isEnded = this.#held.get(draft.id)?.count === 0 && draft.isIdle;
    const isNamed = !isEnded && !draft.isUnlinked && !draft.isLost;
    if (!isNamed && this.at(draft.path) === draft) {
      this.#named.delete(draft.path);
      if (isEnded) this.questions.ended(draft.id, draft.path);
    }
    if (!isEnded) return;
    this.#held.delete(draft.id);
    this.#ended.set(draft.id, draft);
    this.#parts.ledger.end(draft.id);
    void draft.drop();
  }

  /** Those that the store may still get, with or without their names. */
  #toStore(): Draft[] {
    const drafts = [...this.#held.values()].map(({ draft }) => draft);
    return drafts.filter(({ isUnlinked, isLost }) => !isUnlinked && !isLost);
  }

  /** Undefined: the thread gets what the store has. */
  #draftOf(threadId: number, path: string, stored: Node | undefined): Draft | undefined {
    let draft = this.#current(threadId, path, stored);
    if (stored && this.#reopens.get(threadId)?.writes === true) draft ??= this.#add(stored, stored);
    return draft && this.#keptFor(threadId, draft);
  }

  /** The draft of a path, unless the store has another version. */
  #current(threadId: number, path: string, stored: Node | undefined): Draft | undefined {
    const draft = this.at(path);
    if (!draft) return undefined;
    if (stored && draft.content.continues(stored)) {
      draft.mtimeMs = stored.mtimeMs;
      return draft;
    }
    // The open of another thread is on its way to this draft, and cannot be repeated again.
    const isAwaited = [...this.#reopens].some(([id, it]) => id !== threadId && it.draft === draft);
    if (stored && isAwaited) return draft;
    this.#named.delete(path);
    return undefined;
  }

  #keptFor(threadId: number, draft: Draft): Draft {
    const reopen = this.#reopens.get(threadId);
    if (!reopen) return draft;
    this.#hold(draft, 1);
    if (reopen.draft) this.#hold(reopen.draft, -1);
    return (reopen.draft = draft);
  }

  #add({ parentId, path }: NodeLocation, base?: Node): Draft {
    const draft = new Draft(this.#parts, this, { id: ++this.#lastId, parentId, path }, base);
    this.#held.set(draft.id, { draft, count: 0 });
    this.#named.set(path, draft);
    return draft;
  }

  async #opened(draft: Draft, request: FuseRequest, handleId: number, flags: number) {
    const by = { handleId, threadId: request.pid };
    this.#hold(draft, 1);
    this.endReopen(by.threadId);
    this.journals.opened(draft, flags);
    try {
      this.#parts.ledger.note(draft);
      if ((flags & O_TRUNC) !== 0) await draft.resize(by, 0);
      if (request.isKilled) {
        await draft.closeUnused(handleId);
        throw new Refusal(ERRNO.EINTR);
      }
    } catch (thrown) {
      await this.release(draft.id, by.handleId);
      throw thrown;
    }
    return by.handleId;
  }

  #hold(draft: Draft, change: number): void {
    const held = this.#held.get(draft.id);
    if (held) held.count += change;
    if (change < 0) this.onSettled(draft);
  }
}

export type NewEtag = (path: string, etag: string) => string;
export type NodeLocation = Pick<Node, 'parentId' | 'path'>;

export function writes(flags: number): boolean {
  return (flags & (O_WRONLY | O_RDWR | O_TRUNC)) !== 0;
}

/** @throws forbidden if the daemon could not tell this process's close from its death */
function writerOf({ pid }: FuseRequest): number {
  const owner = processOf(pid);
  if (owner !== undefined) return owner;
  const message = `the daemon may not inspect the writer (thread ${pid}): it needs the writer's namespace of process ids, and its user or CAP_SYS_PTRACE`;
  throw new RingloadError('forbidden', message);
}
