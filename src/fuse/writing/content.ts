/**
 * The bytes of a file that is being written, and their way to the store.
 *
 * A file that continues a stored version reads that version until its first change, which copies it into
 * the spool. Each upload names the version that it continues, so it cannot undo what another host has
 * stored. If the store has another version, bytes that were only appended go behind that one. The spool
 * does not get the other host's bytes: the kernel has its pages and its size.
 *
 * Calls must not overlap, but for {@link Content.store}: reads and appends go on while it runs, and other
 * changes wait for it.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { entityTagOf } from '../../http/conditions.ts';
import type { Node } from '../node-table.ts';
import type { Peers } from '../../cli/client/peers.ts';
import type { MountSettings } from '../settings.ts';
import type { Spool, SpoolFile } from './spool.ts';
import type { Expected, Source, Uploads } from './uploads.ts';

export interface ContentParts {
  readonly spool: Spool;
  readonly uploads: Pick<Uploads, 'put' | 'copy' | 'delete'>;
  readonly peers: Pick<Peers, 'read'>;
  readonly settings: MountSettings;
}

/** The version of the file that the store has now. */
export type FindStored = () => Promise<Node | undefined>;

const COPY_BYTES = 1024 * 1024;
/** Hosts that append at the same time try again after a random part of this. */
const CONFLICT_PAUSE_MS = 200;

export class Content {
  readonly #parts: ContentParts;
  /** The version that the first change has to copy. */
  #base: Node | undefined;
  #file: SpoolFile | undefined;
  /** What the next upload takes the place of. */
  #expected: Expected;
  /** The size that the file had when the store got it last. */
  #storedBytes: number;
  /** The lowest offset that has changed since. */
  #changedFrom: number;
  /** The store has bytes of another host, which the spool lacks. */
  #isBehind = false;
  /** The version that it continues was replaced before these bytes were copied. */
  #lostBytes = 0;
  #upload: { readonly sizeBytes: number; readonly ended: Promise<unknown> } | undefined;

  /** @param base undefined: a new file */
  constructor(parts: ContentParts, base: Node | undefined) {
    this.#parts = parts;
    this.#base = base;
    this.#expected = base ? { etag: entityTagOf(base) } : 'nothing';
    this.#storedBytes = base?.sizeBytes ?? 0;
    this.#changedFrom = base ? Infinity : 0;
  }

  get sizeBytes(): number {
    return (this.#file ?? this.#base)?.sizeBytes ?? 0;
  }

  /** Whether it has changes that no upload has taken. */
  get isDirty(): boolean {
    return this.#changedFrom < Infinity;
  }

  /** Whether these are the bytes that were last read from the store, or sent there. */
  continues(stored: Node): boolean {
    const expected = this.#expected;
    return !this.#isBehind && typeof expected === 'object' && expected.etag === entityTagOf(stored);
  }

  async read(offset: number, length: number): Promise<Buffer> {
    if (this.#base) return this.#readStored(this.#base, offset, length);
    if (offset < this.#lostBytes) throw replaced();
    return (await this.#spooled()).read(offset, length);
  }

  async write(bytes: Buffer, offset: number): Promise<void> {
    if (offset < (this.#upload?.sizeBytes ?? 0)) await this.#upload?.ended;
    const file = await this.#spooled();
    const from = Math.min(offset, file.sizeBytes);
    await file.write(bytes, offset);
    this.#changedFrom = Math.min(this.#changedFrom, from);
  }

  /** A file that is emptied continues nothing: it replaces whatever the store has. */
  async resize(sizeBytes: number): Promise<void> {
    await this.#upload?.ended;
    if (sizeBytes === 0) this.#base = undefined;
    const file = await this.#spooled();
    const from = Math.min(sizeBytes, file.sizeBytes);
    await file.resize(sizeBytes);
    this.#changedFrom = Math.min(this.#changedFrom, from);
    if (sizeBytes > 0) return;
    this.#expected = 'anything';
    this.#isBehind = false;
    this.#storedBytes = this.#lostBytes = 0;
  }

  /**
   * Stores the bytes that it has now. Only one call may run at a time.
   * @param mayFollow what it has appended may go behind the bytes of another host
   * @throws ufs_changed if another host has stored the file
   */
  store(path: string, findStored: FindStored, mayFollow: boolean): Promise<void> {
    const { sizeBytes } = this;
    const changedFrom = this.#changedFrom;
    const follows = changedFrom >= this.#storedBytes && (mayFollow || sizeBytes === 0);
    this.#changedFrom = Infinity;
    const storing = (async () => {
      try {
        await this.#put(path, sizeBytes, follows ? findStored : undefined);
        this.#storedBytes = sizeBytes;
      } catch (thrown) {
        this.#changedFrom = Math.min(this.#changedFrom, changedFrom);
        throw thrown;
      } finally {
        this.#upload = undefined;
      }
    })();
    this.#upload = { sizeBytes, ended: storing.catch(() => undefined) };
    return storing;
  }

  /** Stores it under another name, and then deletes the old one. No other call may run meanwhile. */
  async move(from: string, to: string, findStored: FindStored, mayFollow: boolean): Promise<void> {
    const { uploads } = this.#parts;
    const file = await this.#spooled();
    const stored = typeof this.#expected === 'object' ? await findStored() : undefined;
    if (this.#isBehind || (stored && !this.continues(stored))) {
      // Another host's bytes move too.
      if (this.isDirty) await this.store(from, findStored, mayFollow);
      const joined = await findStored();
      if (!joined) throw replaced();
      await uploads.copy(joined, to);
      this.#isBehind = true;
    } else {
      this.#expected = await uploads.put(to, file, 'anything');
      this.#storedBytes = file.sizeBytes;
      this.#changedFrom = Infinity;
    }
    await uploads.delete(from);
  }

  /** Frees its place in the spool. */
  async close(): Promise<void> {
    await this.#file?.close();
  }

  async #put(path: string, sizeBytes: number, findStored: FindStored | undefined): Promise<void> {
    const { uploads, settings } = this.#parts;
    const deadlineMs = performance.now() + settings.timeoutMs;
    for (let round = 1; ; round++) {
      try {
        if (!this.#isBehind) {
          const source = this.#joined(undefined, 0, sizeBytes);
          this.#expected = await uploads.put(path, source, this.#expected);
          return;
        }
        if (!findStored) throw replaced();
        const stored = await findStored();
        if (stored && sizeBytes === this.#storedBytes) return;
        const source = this.#joined(stored, this.#storedBytes, sizeBytes);
        await uploads.put(path, source, stored ? { etag: entityTagOf(stored) } : 'nothing');
        return;
      } catch (thrown) {
        if (!findStored || toRingloadError(thrown).code !== 'ufs_changed') throw thrown;
        this.#isBehind = true;
        if (round > 1 && performance.now() > deadlineMs) throw thrown;
        if (round > 1) await delay(Math.random() * CONFLICT_PAUSE_MS);
      }
    }
  }

  /** A stored version, followed by a range of the spool. */
  #joined(head: Node | undefined, from: number, end: number): Source {
    const file = this.#file;
    const headBytes = head?.sizeBytes ?? 0;
    return {
      sizeBytes: headBytes + end - from,
      confirm: async () => file?.confirm(),
      read: async (offset, length) => {
        const first = head ? await this.#readStored(head, offset, length) : Buffer.alloc(0);
        if (!file || first.length === length) return first;
        const rest = await file.read(from + Math.max(0, offset - headBytes), length - first.length);
        return first.length > 0 ? Buffer.concat([first, rest]) : rest;
      },
    };
  }

  async #spooled(): Promise<SpoolFile> {
    if (this.#file) return this.#file;
    const [file, base] = [await this.#parts.spool.create(), this.#base];
    try {
      // A file that does not fit fails before it is fetched.
      if (base) await file.resize(base.sizeBytes);
      for (let at = 0; base && at < base.sizeBytes; at += COPY_BYTES) {
        await file.write(await this.#readStored(base, at, COPY_BYTES), at);
      }
    } catch (thrown) {
      if (toRingloadError(thrown).code !== 'ufs_changed') {
        await file.close();
        throw thrown;
      }
      this.#isBehind = true;
      this.#lostBytes = file.sizeBytes;
    }
    this.#base = undefined;
    return (this.#file = file);
  }

  async #readStored(stored: Node, offset: number, length: number): Promise<Buffer> {
    const { peers, settings } = this.#parts;
    const bytes = Buffer.allocUnsafe(Math.max(0, Math.min(length, stored.sizeBytes - offset)));
    const deadlineMs = performance.now() + settings.timeoutMs;
    if (bytes.length > 0) await peers.read(stored, offset, bytes, deadlineMs);
    return bytes;
  }
}

function replaced(): RingloadError {
  return new RingloadError('ufs_changed', 'another host has stored the file while it was open');
}
