/**
 * What the under store has said in lookups of files: version and attributes, or that a file
 * does not exist. The age of a response counts from its request, so "not older than" holds however long
 * the response took.
 *
 * `SharedRecords` is the only other memory of metadata, and the two cannot be one. It has records of
 * the catalogue, which hold until the main thread takes them out, so any thread may use them without a
 * check. An entry here is true only for a time that depends on the rule of its path, may say "missing",
 * and is compared with the record: a file can have both, in different versions. It counts only while the
 * store has said nothing else since, as in a listing (`cache/evidence/store-states.ts`).
 */
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import type { Clock } from '../../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { isLaterTime, isOtherTime } from '../../../base/model/file-time.ts';
import type { StoreStates } from '../../../cache/evidence/store-states.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import { hasLinks } from '../../../stores/table.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import type { UfsObject } from '../../../stores/under-store.ts';

/** An entry takes up to 1 KB. */
const ENTRY_MAX_COUNT = 20_000;

type Loaded = Pick<FileRecord, 'version' | 'mtimeMs' | 'loadNumber'>;

interface Entry {
  readonly askedMs: number;
  /** Absent: the file did not exist. */
  readonly object?: UfsObject;
  /** The file's record at the time of the request. */
  readonly loaded?: Loaded | undefined;
  /** The file was forgotten. Responses to earlier questions are ignored. */
  readonly isForgotten?: true;
  /** Of a forgotten file: the store has shown this version, and only other ones were removed since. */
  readonly seenVersion?: string | undefined;
}

interface Limits {
  /** The file's record. A response from before its load cannot contradict it. */
  readonly loaded?: Loaded | undefined;
  /** Called when the store has found the file for this very call. */
  readonly onAsked?: ((path: string) => void) | undefined;
}

export class HeadCache {
  readonly #clock: Clock;
  readonly #states: Pick<StoreStates, 'differs'>;
  readonly #ask: (path: string) => Promise<UfsObject>;
  readonly #requests = new SharedStat<UfsObject>();
  readonly #entries = new BoundedMap<string, Entry>(ENTRY_MAX_COUNT);
  /** Responses to questions from before this time are not remembered. */
  #forgotMs = Number.NEGATIVE_INFINITY;
  /** When a file of a store with symbolic links was last forgotten. Any link may lead to it. */
  #targetForgotMs = Number.NEGATIVE_INFINITY;

  #answeredMs = Number.NEGATIVE_INFINITY;

  constructor(
    clock: Clock,
    states: Pick<StoreStates, 'differs'>,
    ask: (path: string) => Promise<UfsObject>,
  ) {
    this.#clock = clock;
    this.#states = states;
    this.#ask = ask;
  }

  /** @throws ufs_not_found, also from memory; ufs_* */
  async get(path: string, maxAgeMs: number, limits: Limits = {}): Promise<UfsObject> {
    const record = limits.loaded;
    const loaded = record && {
      version: record.version,
      mtimeMs: record.mtimeMs,
      loadNumber: record.loadNumber ?? 0,
    };
    const nowMs = this.#clock.nowMs();
    if (this.has(path, maxAgeMs, limits)) {
      const object = this.#entries.use(path)?.object;
      if (object) return object;
      throw new RingloadError('ufs_not_found', `the store had no object ${path} a moment ago`);
    }
    try {
      const object = await this.#requests.run(path, async () => {
        const found = await this.#ask(path);
        limits.onAsked?.(path);
        return found;
      });
      this.#remember(path, { askedMs: nowMs, loaded, object });
      return object;
    } catch (thrown) {
      const error = toRingloadError(thrown);
      if (error.code === 'ufs_not_found') this.#remember(path, { askedMs: nowMs, loaded });
      throw error;
    }
  }

  /** Whether {@link get} would respond from memory. */
  has(path: string, maxAgeMs: number, limits: Limits): boolean {
    const entry = this.#entries.get(path);
    if (!entry || this.#clock.nowMs() - entry.askedMs >= maxAgeMs) return false;
    if (isOutdated(entry, limits) || this.#mayLeadToForgotten(path, entry)) return false;
    return !this.#states.differs(entry.object ?? path);
  }

  /** Whether a lookup is under way, or has ended within that time. */
  isInUse(withinMs: number): boolean {
    return !this.#requests.isIdle || this.#clock.nowMs() - this.#answeredMs < withinMs;
  }

  /** Whether the store was asked for the file within that time, or has had it at its last answer. */
  knows(path: string, maxAgeMs: number): boolean {
    const askedMs = this.#entries.get(path)?.askedMs ?? -Infinity;
    return this.#clock.nowMs() - askedMs < maxAgeMs || this.seenVersionOf(path) !== undefined;
  }

  /** The remembered object, of any age. */
  peek(path: string): UfsObject | undefined {
    return this.#entries.get(path)?.object;
  }

  /**
   * The remembered object, of any age, unless it is another version or an earlier upload than this file. A store
   * may give a lookup an earlier time than its listings, so an answer counts if it was asked for this very time.
   */
  uploadOf({ path, version, mtimeMs }: UfsObject): UfsObject | undefined {
    const { object, loaded } = this.#entries.get(path) ?? {};
    if (object?.version !== version) return undefined;
    return loaded?.mtimeMs === mtimeMs || !isLaterTime(mtimeMs, object.mtimeMs)
      ? object
      : undefined;
  }

  /** The remembered objects at or below `root`. */
  below(root: string): UfsObject[] {
    const found: UfsObject[] = [];
    for (const [path, { object }] of this.#entries)
      if (object && isAtOrBelow(root, path)) found.push(object);
    return found;
  }

  /** The version in the store's last answer, unless a change may have deleted it. */
  seenVersionOf(path: string): string | undefined {
    const entry = this.#entries.get(path);
    return entry?.object?.version ?? entry?.seenVersion;
  }

  /** @param removed present if the change has only taken this version out of the caches */
  forget(path: string, removed?: string): void {
    const seen = this.seenVersionOf(path);
    const seenVersion = seen === (removed ?? seen) ? undefined : seen;
    if (hasLinks(path)) this.#targetForgotMs = this.#clock.nowMs();
    this.#entries.set(path, { askedMs: this.#clock.nowMs(), isForgotten: true, seenVersion });
  }

  /** Forgets all files at or below `root`, or all for an empty text. Responses to questions under way are ignored, too. */
  forgetBelow(root: string): void {
    this.#forgotMs = this.#clock.nowMs();
    if (hasLinks(root)) this.#targetForgotMs = this.#forgotMs;
    for (const path of [...this.#entries.keys()])
      if (root === '' || isAtOrBelow(root, path)) this.#entries.delete(path);
  }

  #mayLeadToForgotten(path: string, { askedMs, object }: Entry): boolean {
    if (askedMs > this.#targetForgotMs) return false;
    return object ? !!object.linkTarget : hasLinks(path);
  }

  #remember(path: string, entry: Entry): void {
    const known = this.#entries.get(path);
    this.#answeredMs = this.#clock.nowMs();
    if (entry.askedMs < this.#forgotMs) return;
    // The response to a later question arrived first.
    if (known && known.askedMs > entry.askedMs) return;
    // Asked in the same millisecond as the file was forgotten: the order is unknown.
    if (known?.isForgotten === true && known.askedMs === entry.askedMs) return;
    this.#entries.set(path, entry);
  }
}

function isOutdated({ isForgotten, object, loaded: before }: Entry, { loaded }: Limits): boolean {
  if (isForgotten === true) return true;
  if (!loaded) return false;
  if (object?.version === loaded.version)
    return loaded.mtimeMs !== before?.mtimeMs && isOtherTime(object.mtimeMs, loaded.mtimeMs);
  return before?.version !== loaded.version || before.loadNumber !== (loaded.loadNumber ?? 0);
}

interface Line<T> {
  readonly running: Promise<T>;
  following: Promise<T> | undefined;
}

/**
 * Shares look-ups of a path among readers, one at a time. A reader that comes while a look-up runs
 * shares the next one. So every response belongs to a question that was asked after its reader came,
 * and no reader gets a version that was replaced before.
 */
export class SharedStat<T> {
  readonly #lines = new Map<string, Line<T>>();

  get isIdle(): boolean {
    return this.#lines.size === 0;
  }

  /** The result of `stat`, which the first reader of each look-up calls. */
  run(path: string, stat: () => Promise<T>): Promise<T> {
    const line = this.#lines.get(path);
    if (!line) return this.#start(path, stat);
    const begin = (): Promise<T> => this.#start(path, stat);
    line.following ??= line.running.then(begin, begin);
    return line.following;
  }

  #start(path: string, stat: () => Promise<T>): Promise<T> {
    const running = stat();
    const line: Line<T> = { running, following: undefined };
    this.#lines.set(path, line);
    const end = (): void => {
      if (this.#lines.get(path) === line) this.#lines.delete(path);
    };
    running.then(end, end);
    return running;
  }
}
