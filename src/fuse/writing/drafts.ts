/**
 * Files that are being written. A draft belongs to the process that has opened it, and only that process
 * finds it by name. All others find what the store has, until the draft is published.
 *
 * | event                                              | result                                     |
 * |----------------------------------------------------|--------------------------------------------|
 * | the writer calls `fsync`                           | published; it stays open                   |
 * | the writer closes its last descriptor, or exits 0  | published and finished                     |
 * | the writer is killed, or exits with another status | finished; nothing is published             |
 * | another process closes an inherited descriptor     | nothing                                    |
 * | a write fails, or a process that wrote is killed   | spoiled: every later call fails            |
 *
 * A draft that continues a stored version reads that version until its first change, which copies it into
 * the spool. It has the inode number of that version, because editors check that it stays.
 *
 * A finished draft refuses writes, since nothing would publish them. The calls for one draft run one
 * after the other, so an upload sees bytes that do not change.
 *
 * Drafts die with the daemon. Their ids are not used again, so the next daemon fails every request that
 * names one: an open writer gets an error, at the latest from `close`.
 */
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { Node } from '../node-table.ts';
import type { Peers } from '../peers.ts';
import { fateOf, holdsForWriting, processOf } from './processes.ts';
import type { Attributes } from '../protocol.ts';
import type { MountSettings } from '../settings.ts';
import type { Spool, SpoolFile } from './spool.ts';
import type { Uploads } from './uploads.ts';

export interface DraftParts {
  readonly spool: Spool;
  readonly uploads: Pick<Uploads, 'put' | 'delete'>;
  readonly peers: Pick<Peers, 'read'>;
  readonly settings: MountSettings;
  /** Of the mount, as `mountinfo` has it. */
  readonly device: string | undefined;
  readonly logger: Logger;
}

const COPY_BYTES = 1024 * 1024;

export class Draft implements Attributes {
  readonly id: number;
  readonly inode: number;
  readonly isDirectory = false;
  /** The process of the writer. */
  readonly owner: number;
  path: string;
  mtimeMs: number;
  /** Opens that the kernel has not released. */
  handleCount = 0;
  /** How often it was opened for writing. */
  writerCount = 0;
  isFinished = false;
  /** It was deleted or replaced while it was open. */
  isUnlinked = false;
  /** The store does not have these bytes. */
  isDirty: boolean;
  /** Another draft of its path was stored while this one had no bytes of its own. */
  isOvertaken = false;
  readonly #parts: DraftParts;
  /** The processes that have written, by thread. */
  readonly #authors = new Map<number, number | undefined>();
  /** The version that it continues, until it is emptied. */
  #base: Node | undefined;
  #file: SpoolFile | undefined;
  #failure: RingloadError | undefined;
  #last: Promise<unknown> = Promise.resolve();

  constructor(parts: DraftParts, id: number, owner: number, path: string, base?: Node) {
    this.#parts = parts;
    this.id = id;
    this.inode = base?.id ?? id;
    this.mtimeMs = base?.mtimeMs ?? Date.now();
    this.isDirty = !base;
    this.#base = base;
    this.owner = owner;
    this.path = path;
  }

  get sizeBytes(): number {
    return (this.#file ?? this.#base)?.sizeBytes ?? 0;
  }

  /** Runs after all earlier calls. */
  inTurn<T>(work: () => Promise<T> | T): Promise<T> {
    const result = this.#last.then(work);
    this.#last = result.catch(() => undefined);
    return result;
  }

  read(offset: number, length: number): Promise<Buffer> {
    return this.inTurn(async () => {
      if (this.#base && !this.#file) return this.#readStored(this.#base, offset, length);
      return (await this.#spooled()).read(offset, length);
    });
  }

  write(threadId: number, bytes: Buffer, offset: number): Promise<void> {
    return this.#change(threadId, async () => (await this.#spooled()).write(bytes, offset));
  }

  resize(threadId: number, sizeBytes: number): Promise<void> {
    return this.#change(threadId, async () => {
      if (sizeBytes === 0) this.#base = undefined;
      await (await this.#spooled()).resize(sizeBytes);
    });
  }

  /** Another draft of its path has been stored. This one must not undo that with old or no bytes. */
  overtake(): void {
    if (this.#base) {
      this.#failure ??= new RingloadError(
        'ufs_changed',
        `${this.path} was stored by another writer while this one continued it`,
      );
    } else if (this.sizeBytes > 0) return;
    else this.isDirty = false;
    this.isOvertaken = true;
  }

  #change(threadId: number, work: () => Promise<void>): Promise<void> {
    if (!this.#authors.has(threadId)) this.#authors.set(threadId, processOf(threadId));
    return this.inTurn(async () => {
      if (this.isFinished) throw this.#refusal('its writer has closed it');
      try {
        this.isDirty = true;
        this.isOvertaken = false;
        await work();
        this.mtimeMs = Date.now();
      } catch (thrown) {
        throw (this.#failure ??= toRingloadError(thrown));
      }
    });
  }

  /** For `fsync`. @returns whether the store has changed */
  sync(threadId: number): Promise<boolean> {
    const isOwn = processOf(threadId) === this.owner;
    return this.inTurn(() => {
      if (isOwn && !this.isFinished) return this.#publish();
      if (!this.isDirty) return false;
      throw this.#refusal('only the process that has opened it can store it');
    });
  }

  /** For a descriptor that goes away. @returns whether the store has changed */
  async close(threadId: number): Promise<boolean> {
    if (this.isFinished) return false;
    const closer = processOf(threadId);
    if (closer === undefined) {
      // A child may have changed its user.
      if (threadId !== this.owner && !this.#authors.has(threadId)) return false;
      throw (this.#failure ??= this.#refusal('the daemon may not inspect a process that wrote it'));
    }
    const fate = fateOf(threadId);
    if (closer !== this.owner) {
      // Some shells open the file of a redirection themselves, for a child that has yet to write.
      const isAuthor = this.sizeBytes === 0 || [...this.#authors.values()].includes(closer);
      if (fate === 'killed' && isAuthor) {
        this.#failure ??= this.#refusal('a process that wrote it was killed');
      }
      return false;
    }
    const isLast = fate !== 'running' || !holdsForWriting(threadId, this.#parts.device, this.inode);
    // A shell closes the first descriptor of a redirection before the program has written a byte.
    if (!isLast && this.writerCount < 2) return false;
    return this.inTurn(async () => {
      if (this.isFinished) return false;
      try {
        if (fate === 'running' || fate === 'exited') return await this.#publish();
        if (this.isDirty && !this.isUnlinked) {
          const fields = { path: this.path, pid: this.owner, writer: fate };
          this.#parts.logger.warn('a file is dropped: its writer has not closed it', fields);
        }
        return false;
      } finally {
        this.isFinished = isLast;
      }
    });
  }

  /** Stores it under the new name, and then deletes the old one. */
  move(path: string): Promise<void> {
    const { uploads } = this.#parts;
    return this.inTurn(async () => {
      if (this.isFinished) throw new RingloadError('ufs_changed', `${this.path} was closed`);
      await uploads.put(path, await this.#spooled());
      await uploads.delete(this.path);
      this.path = path;
      this.isDirty = false;
    });
  }

  /** Frees its place in the spool. */
  drop(): Promise<void> {
    return this.inTurn(async () => {
      this.isFinished = true;
      this.#failure ??= this.#refusal('it is closed');
      await this.#file?.close();
    });
  }

  async #publish(): Promise<boolean> {
    if (!this.isDirty || this.isUnlinked) return false;
    try {
      await this.#parts.uploads.put(this.path, await this.#spooled());
    } catch (thrown) {
      const error = toRingloadError(thrown);
      // A disk reports a lost write only once.
      if (error.code === 'data_dir_io' || error.code === 'cache_full') this.#failure ??= error;
      throw error;
    }
    this.isDirty = false;
    return true;
  }

  async #spooled(): Promise<SpoolFile> {
    if (this.#failure) throw this.#failure;
    if (this.#file) return this.#file;
    const [file, base] = [await this.#parts.spool.create(), this.#base];
    try {
      // A file that does not fit fails before it is fetched.
      if (base) await file.resize(base.sizeBytes);
      for (let at = 0; base && at < base.sizeBytes; at += COPY_BYTES) {
        await file.write(await this.#readStored(base, at, COPY_BYTES), at);
      }
    } catch (thrown) {
      await file.close();
      throw thrown;
    }
    return (this.#file = file);
  }

  async #readStored(base: Node, offset: number, length: number): Promise<Buffer> {
    const { peers, settings } = this.#parts;
    const bytes = Buffer.allocUnsafe(Math.max(0, Math.min(length, base.sizeBytes - offset)));
    const deadlineMs = performance.now() + settings.timeoutMs;
    if (bytes.length > 0) await peers.read(base, offset, bytes, deadlineMs);
    return bytes;
  }

  #refusal(reason: string): RingloadError {
    return new RingloadError('conflict', `${this.path} cannot be written: ${reason}`);
  }
}
