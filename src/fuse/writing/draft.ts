/**
 * A file that is open for writing: one node with one spool, for all processes of the mount. This module
 * decides when the store gets it.
 *
 * *Output* is what is written with O_APPEND, or as descriptor 1 or 2. An *author* is a process whose
 * changes the store does not have. The *replacer* is the one that has emptied the file.
 *
 * | event                                           | output | any other file                          |
 * |-------------------------------------------------|--------|-----------------------------------------|
 * | `fsync`                                         | stored | stored                                  |
 * | an author closes its last descriptor, or exits 0 | stored | stored, unless another is the replacer  |
 * | an author is killed, or fails                   | stored | abandoned; spoiled if it's the replacer |
 * | the kernel releases the last writable handle    | stored | stored, unless it is abandoned          |
 * | time passes (`output-pauses.ts`)                | stored |                                         |
 *
 * A child leaves all that to the process from which it has the descriptor, as long as that one has it.
 * No signal reaches a process that exits, so it does not sit out an outage for its output, which is stored later anyway.
 * An abandoned file is stored only for a further change. A spoiled one fails every call until it is
 * emptied. SQLite's journals have a rule of their own (`journals.ts`).
 *
 * Drafts die with the daemon. Their ids are not used again, so the next daemon fails every request that
 * names one: an open writer gets an error, at the latest from `close`, unless the store has all its changes.
 */
import { constants } from 'node:fs';
import { type ErrorCode, errorFields, RingloadError, toRingloadError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { StoreClock } from '../nodes/store-clock.ts';
import type { Node } from '../nodes/node-table.ts';
import { type Attributes, TRANSFER_MAX_BYTES } from '../kernel/protocol.ts';
import { Content, type ContentParts, type Renaming } from './content.ts';
import {
  type ProcessFate,
  fateOf,
  hasAsOutput,
  holdsForWriting,
  parentOf,
  processOf,
  type WrittenFile,
} from '../kernel/processes.ts';
import type { Ledger } from './ledger.ts';
import { usualPauseMs } from './uploads/output-pauses.ts';
import { unlessOutage } from './patience.ts';
import type { WrittenBytes } from './spool/spool.ts';
import { Turns } from './turns.ts';

export interface DraftParts extends ContentParts {
  /** Of the mount, as `mountinfo` has it. */
  readonly device: string | undefined;
  readonly logger: Logger;
  readonly ledger: Ledger;
  readonly clock: StoreClock;
}

export interface DraftOwner {
  readonly journals: {
    isHeldBack(draft: Draft): Promise<boolean>;
    beforeClose(draft: Draft): Promise<boolean>;
    beforeUnsynced(draft: Draft): Promise<void>;
  };
  findStored(draft: Draft): Promise<Node | undefined>;
  /** The store may have another version of its path, also if the upload has failed. */
  onUploaded(draft: Draft, isStored: boolean): void;
  /** Something has ended that may have kept the draft, or its name. */
  onSettled(draft: Draft): void;
}

/** One open for writing. Children inherit it. */
interface Handle {
  readonly opener: number;
  /** The opener has no descriptor of it left. */
  isClosed: boolean;
  /** By thread, the processes that have written since a descriptor last went away. */
  readonly writers: Map<number, number>;
}

/** Besides those that are `retryable`: a timeout, and a token that is about to be renewed. */
const PASSING: readonly ErrorCode[] = ['cancelled', 'unauthenticated'];

export class Draft implements Attributes {
  readonly id: number;
  /** That of the version which it continues, because editors check that it stays. */
  readonly inode: number;
  readonly isDirectory = false;
  /** Programs such as `cp` then write that much at a time. */
  readonly blockBytes = TRANSFER_MAX_BYTES;
  readonly content: Content;
  parentId: number;
  path: string;
  /** It was deleted or replaced while it was open. */
  isUnlinked = false;
  readonly #parts: DraftParts;
  readonly #owner: DraftOwner;
  readonly #file: WrittenFile;
  readonly #calls = new Turns();
  /** What changes the store. These take a turn of the calls, never the other way round. */
  readonly #stores = new Turns();
  readonly #handles = new Map<number, Handle>();
  readonly #authors = new Set<number>();
  /** The time of the stored version that it shows. Undefined: it has changed since. */
  #storedMs: number | undefined;
  /** By the monotonic clock, because the store's may be read only later. */
  #changedAtMs = performance.now();
  #replacer: number | undefined;
  #isOutput = false;
  #isAbandoned = false;
  /** An upload has failed, and none has succeeded since. */
  #isOverdue = false;
  /** The last upload was refused, because another host has stored the file. */
  #isOvertaken = false;
  /** A running program gets the result of an upload. Shells ignore that of their output. */
  #isHeeded = false;
  #failure: RingloadError | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(
    parts: DraftParts,
    owner: DraftOwner,
    place: Pick<Node, 'id' | 'parentId' | 'path'>,
    base?: Node,
  ) {
    this.#parts = parts;
    this.#owner = owner;
    this.id = place.id;
    this.parentId = place.parentId;
    this.path = place.path;
    this.inode = base ? parts.logs.inodes.inheritedFrom(base.id) : place.id;
    this.#storedMs = base?.mtimeMs;
    this.content = new Content(parts, base);
    this.#file = { device: parts.device, inode: this.inode };
  }

  get mtimeMs(): number {
    return this.#storedMs ?? this.#parts.clock.at(this.#changedAtMs);
  }

  set mtimeMs(storedMs: number) {
    this.#storedMs = storedMs;
  }

  /** It was written or renamed just now. */
  touch(): void {
    [this.#storedMs, this.#changedAtMs] = [undefined, performance.now()];
  }

  get sizeBytes(): number {
    return this.content.sizeBytes;
  }

  get isOutput(): boolean {
    return this.#isOutput;
  }

  /** It has a name, and bytes that the store lacks. */
  get hasChanges(): boolean {
    return this.content.isDirty && !this.isUnlinked;
  }

  /** As {@link hasChanges}, and also while they are on their way to the store. */
  get isUnstored(): boolean {
    // A program that loses the race for a lock file has lost no output.
    if (this.content.isExclusive && this.#isOvertaken && this.#isHeeded) return false;
    return this.hasChanges || (this.content.isUploading && !this.isUnlinked);
  }

  get hasWriters(): boolean {
    return this.#handles.size > 0;
  }

  /** The store has all of it that it will get, unless it is opened for writing again. */
  get isIdle(): boolean {
    return !this.hasWriters && this.#stores.count === 0 && this.#timer === undefined;
  }

  /** It has bytes that the store is still to get. Otherwise the store decides what its name stands for. */
  get isAhead(): boolean {
    if (this.#isOvertaken) return false;
    if (this.#stores.count > 0 || this.#timer !== undefined) return true;
    return this.hasWriters && this.content.isDirty;
  }

  /** Its changes will not be stored, and no process that has opened it for writing is left to alter that. */
  get isLost(): boolean {
    if (!this.#failure && !this.#isAbandoned) return false;
    return [...this.#handles.values()].every(({ isClosed }) => isClosed);
  }

  open(handleId: number, opener: number): void {
    this.#handles.set(handleId, { opener, isClosed: false, writers: new Map() });
  }

  /** A new file is a change by the process that has opened it. */
  create(handleId: number, opener: number, flags: number): void {
    this.open(handleId, opener);
    this.#authors.add(opener);
    if ((flags & constants.O_EXCL) !== 0) this.content.requireNew();
    if ((flags & constants.O_APPEND) !== 0) this.#markOutput();
  }

  read(offset: number, length: number): Promise<Buffer> {
    return this.#calls.run(() => {
      if (this.#failure) throw this.#failure;
      return this.content.read(offset, length);
    });
  }

  /** @param by undefined: the bytes are of a mapping, which any writer may have changed */
  write(by: (Caller & { appends: boolean }) | undefined, bytes: WrittenBytes, offset: number) {
    const isSure = by === undefined || this.#isOutput || by.appends;
    // A first write may wait until its program is gone. For later ones, the spool thread asks `/proc`.
    const isKnown = !isSure && this.#handles.get(by.handleId)?.writers.has(by.threadId) === true;
    const question = isKnown ? { threadId: by.threadId, ...this.#file } : undefined;
    const isOutput =
      by !== undefined && !isKnown && (isSure || hasAsOutput(by.threadId, this.#file));
    // Output does not outlive the next truncation, so its authors do not matter.
    const authors = isOutput ? [] : this.#authorsOf(by);
    const how = { appends: by?.appends === true, question };
    return this.#calls.run(() =>
      this.#change(authors, isOutput, () =>
        this.content.write(bytes, offset, this.isUnlinked ? undefined : this.path, how),
      ),
    );
  }

  resize(by: Caller, sizeBytes: number): Promise<void> {
    const authors = this.#authorsOf(by);
    return this.#calls.run(async () => {
      // Those who wait for a lock empty its file again and again.
      const isSame = sizeBytes === this.sizeBytes && (sizeBytes > 0 || this.#handles.size > 1);
      if (sizeBytes === 0 && !this.isLost) this.#failure = undefined;
      if (!isSame) await this.#change(authors, false, () => this.content.resize(sizeBytes));
      if (sizeBytes > 0) return;
      this.#replacer = authors.at(-1);
      this.#isOvertaken = false;
      if (!isSame) this.#isOutput = false;
    });
  }

  /** For `fsync`. */
  async sync(): Promise<void> {
    this.#isHeeded = true;
    if (!(await this.#owner.journals.isHeldBack(this))) await this.store();
  }

  store(): Promise<void> {
    return this.#store(() => true);
  }

  /** For a descriptor that goes away. @param earlier the calls of killed programs, which take effect first */
  async close({ handleId, threadId }: Caller, earlier?: Promise<unknown>): Promise<void> {
    const handle = this.#handles.get(handleId);
    if (!handle) return;
    handle.writers.clear();
    const known = processOf(threadId);
    // A child may have changed its user. Its close cannot be told from its death.
    const [closer, fate]: [number, ProcessFate] =
      known === undefined ? [threadId, 'killed'] : [known, fateOf(threadId)];
    const own = [...this.#handles.values()].filter((it) => it.opener === closer && !it.isClosed);
    const isLast = fate !== 'running' || !holdsForWriting(threadId, this.#file);
    // A shell closes the first descriptor of a redirection before the program has written a byte.
    if (!isLast && this.sizeBytes === 0 && hasAsOutput(threadId, this.#file)) this.#markOutput();
    if (!isLast && own.length < 2) return;
    const isLeftToParent =
      own.length === 0 && (!handle.isClosed || holdsForWriting(parentOf(threadId), this.#file));
    if (earlier) await earlier;
    if (isLast) for (const each of own) each.isClosed = true;
    await this.#closeFor(closer, fate, { isLast, isLeftToParent });
  }

  /** For an open whose program was killed before it got the handle. */
  async closeUnused(handleId: number): Promise<void> {
    const handle = this.#handles.get(handleId);
    if (!handle) return;
    handle.isClosed = true;
    await this.#closeFor(handle.opener, 'killed', { isLast: true, isLeftToParent: false });
  }

  async #closeFor(
    closer: number,
    fate: ProcessFate,
    { isLast, isLeftToParent }: { isLast: boolean; isLeftToParent: boolean },
  ): Promise<void> {
    try {
      if (isLast && !isLeftToParent && this.#authors.has(closer)) await this.#settleJournals(fate);
      if (isLeftToParent) {
        if (fate === 'killed' && !this.#isOutput && this.#authors.has(closer)) this.#spoil(closer);
      } else if (this.#isOutput || fate === 'running' || fate === 'exited') {
        this.#isHeeded ||= fate === 'running' && !this.#isOutput;
        const stored = this.#storeFor(closer);
        await (this.#isOutput && fate !== 'running' ? unlessOutage(stored) : stored);
      } else if (this.#authors.has(closer)) {
        if (this.#replacer === closer && this.sizeBytes > 0) this.#spoil(closer);
        else this.#isAbandoned = this.content.isDirty;
      }
    } finally {
      if (isLast) this.#authors.delete(closer);
      if (isLast && this.#replacer === closer) this.#replacer = undefined;
      // A reader may keep the draft for long.
      if (this.isLost) this.content.dropParts();
      this.#owner.onSettled(this);
    }
  }

  async #settleJournals(fate: ProcessFate): Promise<void> {
    const { journals } = this.#owner;
    try {
      if (await journals.beforeClose(this)) await this.#calls.run(() => this.content.resize(0));
      if (fate === 'running' || fate === 'exited') await journals.beforeUnsynced(this);
    } catch (thrown) {
      this.#isAbandoned = true;
      throw thrown;
    }
  }

  /** The last descriptor and the last mapping of an open have gone. No program waits for this. */
  async release(handleId: number): Promise<void> {
    if (!this.#handles.delete(handleId) || this.hasWriters) return;
    if (this.content.isDirty && !this.isLost) await this.storeUnasked();
  }

  /** Never rejects. */
  async storeUnasked(): Promise<void> {
    await this.#store(() => !this.isLost, false).catch((thrown: unknown) => {
      const error = toRingloadError(thrown);
      const fields = { path: this.path, ...errorFields(error) };
      this.#parts.logger.warn('a file could not be stored', fields);
      const mayPass = this.#isOutput && (error.retryable || PASSING.includes(error.code));
      if (mayPass || this.hasWriters) return;
      this.#failure ??= error;
      this.#schedule();
      this.#owner.onSettled(this);
    });
  }

  move(parentId: number, path: string, renaming: Renaming): Promise<void> {
    const findStored = () => this.#owner.findStored(this);
    return this.alone(async () => {
      if (this.#failure) throw this.#failure;
      await this.content.move(this.path, path, { ...renaming, findStored }, this.#isOutput);
      this.parentId = parentId;
      this.path = path;
      this.#authors.clear();
      this.#replacer = undefined;
    });
  }

  /** @param remove deletes or replaces the object. No upload of this draft overtakes it */
  unlink(remove: () => Promise<unknown>): Promise<void> {
    return this.alone(async () => {
      await remove();
      this.isUnlinked = true;
    });
  }

  /** Frees its place in the spool. */
  drop(): Promise<void> {
    if (this.hasChanges) {
      const reason = this.#failure?.message ?? 'its writer has died, or its close has failed';
      this.#parts.logger.warn('changes of a file are dropped', { path: this.path, reason });
    }
    return this.#calls.run(() => this.content.close());
  }

  /** The process of the thread, and last the one that will close the handle for it. */
  #authorsOf(by: Caller | undefined): number[] {
    const handles = by ? [this.#handles.get(by.handleId)] : [...this.#handles.values()];
    const openers = handles.flatMap((handle) => (handle?.isClosed === false ? handle.opener : []));
    if (!by) return openers;
    const [{ threadId }, writers] = [by, handles[0]?.writers];
    const isOpener = openers.includes(threadId);
    const writer = isOpener
      ? threadId
      : (writers?.get(threadId) ?? processOf(threadId) ?? threadId);
    writers?.set(threadId, writer);
    return isOpener ? openers : [writer, ...openers];
  }

  /** @param work true: it has found that the file is output */
  async #change(authors: number[], isOutput: boolean, work: () => Promise<unknown>): Promise<void> {
    try {
      if (this.isLost) this.#failure ??= this.#refusal('the process that has opened it has died');
      if (this.#failure) throw this.#failure;
      const isFound = (await work()) === true;
      this.touch();
      this.#isAbandoned = false;
      if (isOutput || isFound) this.#markOutput();
    } catch (thrown) {
      const error = toRingloadError(thrown);
      // Output is worth storing up to the write that has failed.
      if (!isOutput) this.#failure ??= error;
      throw error;
    } finally {
      for (const author of authors) this.#authors.add(author);
      this.#parts.ledger.note(this);
    }
  }

  async #storeFor(closer: number): Promise<void> {
    const isDue = (): boolean => {
      if (this.#isOutput) return true;
      if (!this.#authors.has(closer)) {
        return this.#authors.size === 0 && !this.#isAbandoned && !this.#failure;
      }
      return this.#failure !== undefined || (this.#replacer ?? closer) === closer;
    };
    await this.#store(isDue).catch((thrown: unknown) => {
      // The program is told that it is not stored.
      if (!this.#isOutput) this.#isAbandoned = true;
      throw thrown;
    });
  }

  /**
   * @param isDue asked when the bytes are taken, which may be long after this call
   * @param isAsked a program gets its error
   */
  #store(isDue: () => boolean, isAsked = true): Promise<void> {
    const findStored = () => this.#owner.findStored(this);
    return this.#changeStore(async () => {
      const upload = await this.#calls.run(() => {
        if (!isDue()) return undefined;
        if (this.#failure) throw this.#failure;
        if (!this.hasChanges) return undefined;
        return { done: this.content.store(this.path, findStored, this.#isOutput) };
      });
      if (!upload) return;
      try {
        await upload.done;
        this.#isOverdue = this.#isOvertaken = false;
      } catch (thrown) {
        const error = toRingloadError(thrown);
        this.#isOverdue = true;
        if (isAsked && this.#isOutput) this.content.giveWay();
        this.#isOvertaken = error.code === 'ufs_changed';
        // A later attempt could take a lock that its program has been refused.
        if (this.#isOvertaken && this.content.isExclusive) this.#failure ??= error;
        // A disk reports a lost write only once.
        if (error.code === 'data_dir_io' || error.code === 'cache_full') this.#failure ??= error;
        throw error;
      } finally {
        this.#owner.onUploaded(this, !this.#isOverdue);
      }
      this.#replacer = undefined;
      this.#isAbandoned = false;
      if (!this.content.isDirty) this.#authors.clear();
    });
  }

  /** No upload and no call overlaps the work. */
  alone(work: () => Promise<void>): Promise<void> {
    return this.#changeStore(() => this.#calls.run(work));
  }

  #changeStore(work: () => Promise<void>): Promise<void> {
    return this.#stores.run(work).finally(() => {
      this.#schedule();
      this.#owner.onSettled(this);
    });
  }

  #markOutput(): void {
    this.#isOutput = true;
    this.#schedule();
  }

  /** The timer runs as long as there is output to store. */
  #schedule(): void {
    if (!this.#isOutput || !this.hasChanges || this.#failure) {
      clearTimeout(this.#timer);
      this.#timer = undefined;
    } else if (this.#stores.count === 0 && !this.#timer) this.#pause(usualPauseMs(this.sizeBytes));
  }

  #pause(pauseMs: number, totalMs = pauseMs): void {
    this.#timer = setTimeout(() => {
      this.#timer = undefined;
      const nextMs = this.#isOverdue ? 0 : this.#parts.uploads.pauses.nextMs(this.content, totalMs);
      if (!this.#isOutput) this.#owner.onSettled(this);
      else if (nextMs > 0) this.#pause(nextMs, totalMs + nextMs);
      else void this.storeUnasked();
    }, pauseMs);
  }

  #spoil(pid: number): void {
    this.#failure ??= this.#refusal(`the process ${pid} has died while it wrote the file`);
  }

  #refusal(reason: string): RingloadError {
    return new RingloadError('conflict', `${this.path} cannot be written: ${reason}`);
  }
}

export interface Caller {
  readonly handleId: number;
  readonly threadId: number;
}
