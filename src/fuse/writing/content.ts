/**
 * The bytes of a file that is being written, and their way to the store.
 *
 * A file that continues a stored version reads that version until its first change, which copies it into
 * the spool. Each upload names the version that it continues, so it cannot undo what another host has
 * stored. If the store has another version, bytes that were only appended go behind that one. The spool
 * does not get the other host's bytes: the kernel has its pages and its size.
 *
 * A file that was created with O_EXCL goes behind nothing and replaces nothing, until the store has taken it once.
 *
 * An upload whose response is lost may have been carried out. If the store then has another version, it is
 * searched for the bytes of that upload, so that they are not taken for another host's.
 *
 * Appends make its file a log (`logs.ts`). Any other change ends that, in a copy if the log has readers.
 *
 * A part goes ahead to the store when a write has reached its end.
 *
 * Calls must not overlap, but for {@link Content.store}: reads and appends go on while it runs, and other
 * changes wait for it.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { entityTagOf } from '../../contract/conditions.ts';
import type { Uploaded } from '../appends/append-notes.ts';
import { ERRNO, Refusal } from '../kernel/channel.ts';
import type { Node } from '../nodes/node-table.ts';
import type { Peers } from '../../client/peers.ts';
import type { OpenedFiles } from '../reading/opened-files.ts';
import type { FuseSettings } from '../settings.ts';
import type { PartUpload } from './uploads/part-upload.ts';
import { type OutputQuestion, PART_BYTES } from './spool/spool-tasks.ts';
import { COPY_BYTES, type Spool, type SpoolFile, type WrittenBytes } from './spool/spool.ts';
import type { Expected, Source, Uploads } from './uploads/uploads.ts';
import type { Log, Logs } from './logs.ts';

export interface ContentParts {
  readonly spool: Spool;
  readonly logs: Logs;
  readonly uploads: Pick<
    Uploads,
    'put' | 'loads' | 'appends' | 'pauses' | 'beginAhead' | 'sendAhead' | 'drop'
  >;
  readonly peers: Pick<Peers, 'read'>;
  readonly opened: OpenedFiles;
  readonly settings: FuseSettings;
}

/** The version of the file that the store has now. */
export type FindStored = () => Promise<Node | undefined>;

/** Gives that version the new name, and returns its ETag there. */
export interface Renaming {
  readonly rename: (stored: Node) => Promise<string>;
  /** It must replace no file. */
  readonly isExclusive: boolean;
}

/** An upload of a range of the spool, which would be at `at` in the object. */
interface Attempt {
  readonly at: number;
  readonly from: number;
  readonly end: number;
}

/** Hosts that append at the same time try again after a random part of this. */
const CONFLICT_PAUSE_MS = 200;
const RELOAD_ROUND = 3;

export class Content {
  readonly #parts: ContentParts;
  /** The version that the first change has to copy. */
  #base: Node | undefined;
  /** The version that it has, until its first change. */
  #origin: Node | undefined;
  #file: SpoolFile | undefined;
  #log: Log | undefined;
  #spooling: Promise<SpoolFile> | undefined;
  /** The store had the file before, so it may have a key, a class or tags of its own. */
  readonly #wasStored: boolean;
  /** What the next upload takes the place of. */
  #expected: Expected;
  #mustBeNew = false;
  /** What it expected before it was emptied. */
  #emptied: Expected = 'anything';
  /** See {@link giveWay}. */
  #givesWay = false;
  /** The size that the file had when the store got it last. */
  #storedBytes: number;
  /** The lowest offset that has changed since. */
  #changedFrom: number;
  /** The store has bytes of another host, which the spool lacks. */
  #isBehind = false;
  /** The version that it continues was replaced before these bytes were copied. */
  #lostBytes = 0;
  #upload: { readonly sizeBytes: number; readonly ended: Promise<unknown> } | undefined;
  #ahead: PartUpload | undefined;
  /** The uploads whose end is unknown, the newest first. At most one with a condition was carried out. */
  #doubted: Attempt[] = [];

  /** @param base undefined: a new file */
  constructor(parts: ContentParts, base: Node | undefined) {
    this.#parts = parts;
    this.#base = this.#origin = base;
    this.#wasStored = base !== undefined;
    this.#expected = base ? { etag: entityTagOf(base) } : 'nothing';
    this.#storedBytes = base?.sizeBytes ?? 0;
    this.#changedFrom = base ? Infinity : 0;
  }

  /** The version that it reads from the store, until its first change. */
  get base(): Node | undefined {
    return this.#base;
  }

  get sizeBytes(): number {
    return (this.#file ?? this.#base)?.sizeBytes ?? 0;
  }

  /** Whether it has changes that no upload has taken. */
  get isDirty(): boolean {
    return this.#changedFrom < Infinity;
  }

  get isUploading(): boolean {
    return this.#upload !== undefined;
  }

  /** It was created with O_EXCL, and the store has yet to decide that. */
  get isExclusive(): boolean {
    return this.#mustBeNew && this.#expected === 'nothing';
  }

  get gainedBytes(): number {
    return this.sizeBytes - this.#storedBytes;
  }

  /** Its log, if the store has just these bytes. */
  get storedLog(): { readonly log: Log; readonly etag: string } | undefined {
    const stored = this.isDirty || this.#upload ? undefined : this.#uploaded();
    return stored && this.#log && { log: this.#log, etag: stored.etag };
  }

  /** The nodes that have just its bytes, and would follow its appends. */
  get wholeIds(): number[] {
    return this.#origin ? [this.#origin.id] : [...(this.#log?.wholeIds ?? [])];
  }

  /** Whether these are the bytes that were last read from the store, or sent there. */
  continues(stored: Pick<Node, 'version'>): boolean {
    return this.#uploaded()?.etag === entityTagOf(stored);
  }

  /** For O_EXCL. */
  requireNew(): void {
    this.#mustBeNew = true;
  }

  async read(offset: number, length: number): Promise<Buffer> {
    if (this.#base) return this.#readStored(this.#base, offset, length);
    if (offset < this.#lostBytes) throw replaced();
    return (await this.#spooled()).read(offset, length);
  }

  /** @param path where parts may go ahead to @returns the answer to the question */
  async write(
    bytes: WrittenBytes,
    offset: number,
    path: string | undefined,
    { appends, question }: { appends: boolean; question: OutputQuestion | undefined },
  ): Promise<boolean> {
    if (offset < (this.#upload?.sizeBytes ?? 0)) await this.#upload?.ended;
    const { logs, uploads } = this.#parts;
    let file = this.#file ?? (await this.#spooled());
    if (appends && offset === file.sizeBytes && this.#lostBytes === 0)
      this.#log ??= logs.begin(file, this.#origin);
    else if (this.#log) file = await this.#endLog(this.#log, file.sizeBytes);
    this.#origin = undefined;
    const from = Math.min(offset, file.sizeBytes);
    const end = offset + bytes.length;
    // A part that is under way may fail for this write, before or after its end.
    this.#ahead?.changed(offset, end);
    let isOutput: boolean;
    try {
      isOutput = await file.write(bytes, offset, question);
    } finally {
      this.#ahead?.changed(offset, end);
    }
    this.#changedFrom = Math.min(this.#changedFrom, from);
    if (this.#log) logs.grown(this.#log);
    if (this.#ahead?.path !== path) this.dropParts();
    // A file of one part needs no upload in parts, so the first part waits for the byte behind it.
    const index = Math.floor(end / PART_BYTES) - 1;
    const reachedAt = Math.max((index + 1) * PART_BYTES, PART_BYTES + 1);
    if (path === undefined || this.#isBehind || offset >= reachedAt || end < reachedAt)
      return isOutput;
    uploads.sendAhead((this.#ahead ??= uploads.beginAhead(path, this.#wasStored)), file, index);
    return isOutput;
  }

  /** A file that is emptied continues nothing: it replaces whatever the store has. */
  async resize(sizeBytes: number): Promise<void> {
    await this.#upload?.ended;
    if (sizeBytes === 0) this.#base = undefined;
    let file = await this.#spooled();
    const from = Math.min(sizeBytes, file.sizeBytes);
    if (this.#log) file = await this.#endLog(this.#log, from);
    this.#origin = undefined;
    await file.resize(sizeBytes).finally(() => this.#ahead?.changed(from, Infinity));
    this.#changedFrom = Math.min(this.#changedFrom, from);
    if (sizeBytes > 0) return;
    this.dropParts();
    if (this.isExclusive) return;
    this.#doubted = [];
    if (this.#expected !== 'anything') this.#emptied = this.#expected;
    this.#expected = 'anything';
    this.#givesWay = false;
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
    const follows =
      changedFrom >= this.#storedBytes &&
      (mayFollow || sizeBytes === 0) &&
      !this.isExclusive &&
      !this.#givesWay;
    const before = changedFrom >= this.#storedBytes && this.#uploaded();
    this.#changedFrom = Infinity;
    const storing = (async () => {
      try {
        await this.#put(path, sizeBytes, findStored, follows);
        this.#storedBytes = sizeBytes;
        this.#givesWay = false;
        const after = this.#uploaded();
        if (before && mayFollow) this.#parts.uploads.pauses.replaced(path);
        if (before && after) await this.#parts.uploads.appends.tell(path, before, after);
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

  /** Stores it under another name, and leaves nothing under the old one. No other call may run meanwhile. */
  async move(
    from: string,
    to: string,
    { findStored, rename, isExclusive }: Renaming & { readonly findStored: FindStored },
    mayFollow: boolean,
  ): Promise<void> {
    const file = await this.#spooled();
    const isNew = this.#expected === 'nothing' && this.#doubted.length === 0 && !this.#isBehind;
    // Parts that have gone ahead belong to the old name, and a copy in the store costs less than sending them again.
    if (isNew && !this.#ahead) {
      const put = this.#parts.uploads.put(to, file, isExclusive ? 'nothing' : 'anything');
      this.#expected = await put.catch((thrown: unknown) => {
        const isTaken = isExclusive && toRingloadError(thrown).code === 'ufs_changed';
        throw isTaken ? new Refusal(ERRNO.EEXIST) : thrown;
      });
      this.#storedBytes = file.sizeBytes;
      this.#changedFrom = Infinity;
      return;
    }
    if (this.isDirty) await this.store(from, findStored, mayFollow);
    const stored = await findStored();
    if (!stored) throw replaced();
    // Another host's bytes move too.
    this.#isBehind ||= typeof this.#expected === 'object' && !this.continues(stored);
    this.#expected = { etag: await rename(stored) };
  }

  /**
   * Its program has got an error, and may have written the file in another way since. So the next upload replaces
   * no version that this mount has not seen, and only a log goes behind one.
   */
  giveWay(): void {
    if (this.#expected === 'anything') this.#expected = this.#emptied;
    this.#givesWay = !this.#log;
  }

  /** Removes the parts that have gone ahead from the store. */
  dropParts(): void {
    this.#parts.uploads.drop(this.#ahead);
    this.#ahead = undefined;
  }

  /** Its directory was renamed, so the version that it continues has another path, and maybe another ETag. */
  follow(nodeOf: (node: Node) => Node, etagOf: (etag: string) => string): void {
    this.dropParts();
    this.#base &&= nodeOf(this.#base);
    if (typeof this.#expected === 'object') this.#expected = { etag: etagOf(this.#expected.etag) };
  }

  /** Frees its place in the spool. */
  async close(): Promise<void> {
    this.dropParts();
    if (this.#log) this.#parts.logs.leave(this.#log);
    else await this.#file?.close();
  }

  /** The version that it continues, unless the store has bytes of another host. */
  #uploaded(): Uploaded | undefined {
    if (this.#isBehind || typeof this.#expected !== 'object') return undefined;
    return { ...this.#expected, sizeBytes: this.#storedBytes };
  }

  /** @returns a file that may be changed anywhere, with at least that many bytes of the log */
  async #endLog(log: Log, sizeBytes: number): Promise<SpoolFile> {
    const { logs, spool } = this.#parts;
    let { file } = log;
    if (!logs.end(log)) {
      await this.#upload?.ended;
      this.dropParts();
      file = await spool.copy(file, sizeBytes);
      logs.leave(log);
    }
    this.#log = undefined;
    return (this.#file = file);
  }

  async #put(path: string, end: number, findStored: FindStored, follows: boolean): Promise<void> {
    const deadlineMs = performance.now() + this.#parts.settings.timeoutMs;
    // The store has refused the version that this file continues.
    let isRefused = false;
    for (let round = 1; ; round++) {
      try {
        let stored: Node | undefined;
        if (isRefused || this.#isBehind) {
          if (!follows && this.#doubted.length === 0) throw replaced();
          // Nothing tells its own empty file from that of another host.
          if (this.isExclusive && this.#doubted.every((it) => it.end === 0)) throw replaced();
          stored = await findStored();
          const landed = stored && (await this.#landedIn(stored, end));
          const isOwn = landed?.at === 0 && landed.from === 0 && landed.end === stored?.sizeBytes;
          if (landed) [this.#storedBytes, this.#doubted] = [landed.end, []];
          if (!follows && !isOwn) throw replaced();
          this.#isBehind = !isOwn;
          if (stored && isOwn) this.#expected = { etag: entityTagOf(stored) };
          if (stored && end === this.#storedBytes) return;
        }
        await this.#send(path, end, stored);
        return;
      } catch (thrown) {
        const mayGoOn = follows || (!isRefused && this.#doubted.length > 0);
        if (!mayGoOn || toRingloadError(thrown).code !== 'ufs_changed') throw thrown;
        isRefused = true;
        // The peers show a loaded file as it was loaded, also if it was changed directly in the store.
        if (round === RELOAD_ROUND && (await findStored())?.replicaCount) {
          this.#parts.uploads.loads.add(path);
        }
        if (round > 1 && performance.now() > deadlineMs) throw thrown;
        if (round > 1) await delay(Math.random() * CONFLICT_PAUSE_MS);
      }
    }
  }

  /** @param stored what the new bytes go behind, if the store has another host's */
  async #send(path: string, end: number, stored: Node | undefined): Promise<void> {
    const { uploads } = this.#parts;
    if (this.#isBehind) this.dropParts();
    const ahead = this.#ahead;
    this.#ahead = undefined;
    const [head, from] = this.#isBehind ? [stored, this.#storedBytes] : [undefined, 0];
    const ofHead = head ? { etag: entityTagOf(head) } : 'nothing';
    const expected = this.#isBehind ? ofHead : this.#expected;
    try {
      const source = this.#joined(head, from, end);
      const next = await uploads.put(path, source, expected, ahead);
      if (!this.#isBehind) this.#expected = next;
      this.#doubted = [];
      if (!head || typeof next !== 'object') return;
      const before = { etag: entityTagOf(head), sizeBytes: head.sizeBytes };
      await uploads.appends.tell(path, before, { ...next, sizeBytes: source.sizeBytes });
    } catch (thrown) {
      const { code, details } = toRingloadError(thrown);
      if (code !== 'ufs_changed' || details['isRepeated'] === true) {
        const at = head?.sizeBytes ?? 0;
        const others = this.#doubted.filter((it) => it.at !== at || it.end !== end);
        this.#doubted = [{ at, from, end }, ...others];
      }
      throw thrown;
    }
  }

  /** The doubted upload whose bytes this version has in their place. */
  async #landedIn(stored: Node, sizeBytes: number): Promise<Attempt | undefined> {
    const file = await this.#spooled();
    for (const attempt of this.#doubted) {
      const { at, from, end } = attempt;
      let isSame = end <= sizeBytes && at + end - from <= stored.sizeBytes;
      // From the end, where an append differs.
      for (let left = end - from; isSame && left > 0; left -= COPY_BYTES) {
        const offset = Math.max(0, left - COPY_BYTES);
        const theirs = await this.#readStored(stored, at + offset, left - offset);
        isSame = theirs.equals(await file.read(from + offset, left - offset));
      }
      if (isSame) return attempt;
    }
    return undefined;
  }

  /** A stored version, followed by a range of the spool. */
  #joined(head: Node | undefined, from: number, end: number): Source {
    const headBytes = head?.sizeBytes ?? 0;
    return {
      sizeBytes: headBytes + end - from,
      inherits: this.#wasStored || head !== undefined,
      bodyOf: async (offset, length) => {
        const first = head && (await this.#readStored(head, offset, length));
        return (await this.#spooled()).bodyOf(
          from + Math.max(0, offset - headBytes),
          length - (first?.length ?? 0),
          first,
        );
      },
    };
  }

  /** The upload of an empty file may overlap with its first write. */
  #spooled(): SpoolFile | Promise<SpoolFile> {
    return (
      this.#file ?? (this.#spooling ??= this.#spool().finally(() => (this.#spooling = undefined)))
    );
  }

  async #spool(): Promise<SpoolFile> {
    this.#log = this.#base && this.#parts.logs.take(this.#base);
    const file = this.#log?.file ?? (await this.#parts.spool.create());
    const base = this.#log ? undefined : this.#base;
    try {
      // A file that does not fit fails before it is fetched.
      if (base) await file.resize(base.sizeBytes);
      // The threads of reads and of the spool share this memory, so this thread copies no large file.
      const room =
        file.sizeBytes > PART_BYTES ? Buffer.from(new SharedArrayBuffer(COPY_BYTES)) : undefined;
      for (let at = 0; base && at < base.sizeBytes; at += COPY_BYTES) {
        const source = await this.#readStored(base, at, COPY_BYTES, room);
        await file.write({ source, length: source.length }, at);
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

  async #readStored(stored: Node, offset: number, length: number, room?: Buffer): Promise<Buffer> {
    const { peers, opened, settings } = this.#parts;
    const count = Math.max(0, Math.min(length, stored.sizeBytes - offset));
    const bytes = room?.subarray(0, count) ?? Buffer.allocUnsafe(count);
    const deadlineMs = performance.now() + settings.timeoutMs;
    if (bytes.length === 0) return bytes;
    const kept = opened.bytesOf(stored);
    if (kept) kept.copy(bytes, 0, offset);
    else await peers.read(stored, offset, bytes, deadlineMs);
    return bytes;
  }
}

function replaced(): RingloadError {
  return new RingloadError('ufs_changed', 'another host has stored the file while it was open');
}
