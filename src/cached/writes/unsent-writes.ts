/**
 * Stores the paths that were written while a member could not be reached, until the member is told.
 */
import type { PeerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';

export type UnsentEntry = readonly [peer: PeerId, paths: readonly string[]];

/** Its calls take effect in their order, resolve when they are durable, and never fail. */
export interface UnsentJournal {
  readonly stored: readonly UnsentEntry[];
  append(entry: UnsentEntry): Promise<void>;
  replace(entries: readonly UnsentEntry[]): Promise<void>;
}

/** Most paths stored for one member; each takes a few hundred bytes. */
const PATH_MAX_COUNT = 100_000;

export class UnsentWrites {
  readonly #journal: UnsentJournal;
  readonly #logger: Logger;
  /** By member: each path with the number of its newest write. */
  readonly #paths = new Map<PeerId, Map<string, number>>();
  readonly #full = new Set<PeerId>();
  readonly #sending = new Set<PeerId>();
  #count = 0;

  constructor(journal: UnsentJournal, logger: Logger) {
    this.#journal = journal;
    this.#logger = logger;
    for (const [peer, paths] of journal.stored) this.#remember(peer, paths);
  }

  /** Resolves when a restart would not lose the paths. */
  async add(peer: PeerId, paths: readonly string[]): Promise<void> {
    const news = this.#remember(peer, paths);
    if (news.length > 0) await this.#journal.append([peer, news]);
  }

  /**
   * Passes the paths of a member to `send`, in parts, until one fails. Does nothing while it is doing
   * so already.
   */
  async send(
    peer: PeerId,
    partMaxCount: number,
    send: (paths: readonly string[]) => Promise<void>,
  ): Promise<void> {
    const waiting = this.#paths.get(peer);
    if (!waiting || this.#sending.has(peer)) return;
    this.#sending.add(peer);
    try {
      while (waiting.size > 0) {
        const part: (readonly [string, number])[] = [];
        for (const entry of waiting) if (part.push(entry) === partMaxCount) break;
        await send(part.map(([path]) => path));
        for (const [path, number] of part) if (waiting.get(path) === number) waiting.delete(path);
      }
      await this.#forget(peer);
    } catch {
      // The rest is sent when the member can be reached.
    } finally {
      this.#sending.delete(peer);
    }
  }

  /** Drops the paths of peers that have left the cluster. */
  async keepOnly(members: ReadonlySet<PeerId>): Promise<void> {
    for (const peer of this.#paths.keys()) if (!members.has(peer)) await this.#forget(peer);
  }

  #forget(peer: PeerId): Promise<void> {
    this.#paths.delete(peer);
    this.#full.delete(peer);
    return this.#journal.replace([...this.#paths].map(([id, paths]) => [id, [...paths.keys()]]));
  }

  /** @returns the paths that were not stored yet */
  #remember(member: PeerId, paths: readonly string[]): string[] {
    const waiting = this.#paths.get(member) ?? new Map<string, number>();
    if (waiting.size === 0) {
      const message =
        'a member cannot be told of writes: until it can be reached, it may serve old versions';
      this.#logger.warn(message, { member });
    }
    this.#paths.set(member, waiting);
    const news: string[] = [];
    for (const path of paths) {
      const isKnown = waiting.has(path);
      if (isKnown || waiting.size < PATH_MAX_COUNT) {
        waiting.set(path, ++this.#count);
        if (!isKnown) news.push(path);
      } else if (!this.#full.has(member)) {
        this.#full.add(member);
        const message =
          'too many writes wait for a member: it may serve old versions even after it is reached';
        this.#logger.error(message, { member });
      }
    }
    return news;
  }
}
