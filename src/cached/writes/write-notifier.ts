/**
 * Tells all peers about files that clients write through this peer, so that no peer serves an old
 * version. Peers are told before the under store changes, in case the writing peer dies, and again
 * after the write. So a client that has got its answer can read the new version through any peer.
 *
 * A member that cannot be reached is told when its link is back; until then it serves what it has.
 * Then all other peers forget the written paths once more, because the member may have sent them
 * old records. The waiting messages outlive a restart of the writing peer.
 */
import { type Clock, type Timer, repeat } from '../../base/clock.ts';
import { toRingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import { type Call, gather, type LinkEvents } from '../../base/peer-call.ts';
import type { FileCatalog } from '../../cache/file-catalog.ts';
import type { WrittenPaths } from '../../files/written-paths.ts';
import type { WrittenNames, WriteBegin, WriteEnd } from '../written-names.ts';

/** Paths in one message. With this limit a message stays far below the largest size. */
const PATHS_MAX_COUNT = 200;
const SWEEP_MS = 20_000;
/** Shortest time that a written path stays noted. */
const NOTE_MS = 60_000;
const SETTLED_MAX_COUNT = 200;
/** Used as the id of a write, for all open writes of the sender to the paths. */
const ALL_WRITES = '';

export interface WriteNotifierOptions {
  readonly self: PeerId;
  /** Different for each start of this peer. */
  readonly startId: string;
  readonly network: LinkEvents;
  readonly calls: { readonly writeBegin: Call<WriteBegin>; readonly writeEnd: Call<WriteEnd> };
  readonly members: () => readonly PeerId[];
  readonly written: WrittenPaths;
  readonly names: Pick<WrittenNames, 'written'>;
  readonly journal: UnsentJournal;
  readonly catalog: Pick<FileCatalog, 'getAll' | 'deleteAll'>;
  /** Whether a running job may load the file; its records then stay until the job has ended. */
  readonly isInUse: (path: string) => boolean;
  /**
   * The version that the under store has now; undefined: the file does not exist. @throws when the
   * store does not answer
   */
  readonly versionAtStore: (path: string) => Promise<string | undefined>;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class WriteNotifier {
  readonly #options: WriteNotifierOptions;
  readonly #untold: UnsentWrites;
  readonly #forgetters: ((path: string) => void)[] = [];
  #count = 0;
  readonly #sweep: Timer;
  #isClosed = false;

  constructor(options: WriteNotifierOptions) {
    const { network, calls, logger } = options;
    this.#options = options;
    this.#untold = new UnsentWrites(options.journal, logger);
    calls.writeBegin.handle((begun) => this.#begun(begun));
    calls.writeEnd.handle((ended, from) => {
      if (ended.write === ALL_WRITES) this.#closeWritesOf(from, ended.paths);
      return this.#ended(ended);
    });
    network.onLinkChange(({ peerId, connected }) => {
      if (connected) void this.#tellUntold(peerId);
      else void this.#lost(peerId);
    });
    // Links may be open already, and the journal may have writes for them.
    for (const peer of options.members()) void this.#tellUntold(peer);
    this.#sweep = repeat(options.clock, SWEEP_MS, () =>
      this.#settle().catch((thrown: unknown) => {
        this.#warn('could not check the records of written files', thrown);
      }),
    );
  }

  async begin(paths: readonly string[]): Promise<{ end(mayHaveChanged: boolean): Promise<void> }> {
    const { self, startId, calls } = this.#options;
    const write = `${self} ${startId} ${++this.#count}`;
    const begun = { write, paths };
    this.#begun(begun);
    const untold = await this.#tellAll(calls.writeBegin, begun);
    return { end: (mayHaveChanged) => this.#end({ ...begun, mayHaveChanged }, untold) };
  }

  /**
   * @param forget called for each written path; it must drop everything else that is stored about
   *   the path.
   */
  onForget(forget: (path: string) => void): void {
    this.#forgetters.push(forget);
  }

  close(): void {
    this.#isClosed = true;
    this.#sweep.cancel();
  }

  /** @param untold members that were not told of the start of the write. */
  async #end(ended: WriteEnd, untold: readonly PeerId[] = []): Promise<void> {
    const here = this.#ended(ended).catch((thrown: unknown) => {
      this.#warn('could not forget what was written', thrown);
    });
    const missed = await this.#tellAll(this.#options.calls.writeEnd, ended);
    await here;
    for (const peer of missed) {
      if (ended.mayHaveChanged || !untold.includes(peer)) await this.#untold.add(peer, ended.paths);
    }
  }

  /** @returns the members that did not answer */
  async #tellAll<News extends WriteBegin>(
    call: Call<News>,
    news: News,
  ): Promise<readonly PeerId[]> {
    const { self, members } = this.#options;
    const others = members().filter((peer) => peer !== self);
    return (await gather(others, (peer) => tell(peer, call, news))).failed;
  }

  #begun({ write, paths }: WriteBegin): void {
    for (const path of paths) {
      this.#options.written.begin(path, write);
      this.#forget(path);
    }
  }

  async #ended({ write, paths, mayHaveChanged }: WriteEnd): Promise<void> {
    const { written, names, isInUse } = this.#options;
    for (const path of paths) {
      written.end(path, write, mayHaveChanged);
      if (mayHaveChanged) this.#forget(path);
    }
    if (!mayHaveChanged) return;
    const unused = paths.filter((path) => !isInUse(path));
    await Promise.all([names.written(paths), this.#deleteRecords(unused)]);
  }

  #forget(path: string): void {
    for (const forget of this.#forgetters) forget(path);
  }

  async #deleteRecords(paths: readonly string[]): Promise<void> {
    const { catalog } = this.#options;
    const known = await catalog.getAll(paths);
    const there = paths.filter((_path, index) => known[index] !== undefined);
    if (there.length > 0) await catalog.deleteAll(there);
  }

  /** Ends the open writes of a peer whose link was lost. They may have changed the files. */
  async #lost(peer: PeerId): Promise<void> {
    const open = this.#options.written.openOf((write) => write.startsWith(`${peer} `));
    for (const { path, write } of open) {
      await this.#ended({ write, paths: [path], mayHaveChanged: true }).catch((thrown: unknown) => {
        this.#warn('could not forget what was written', thrown);
      });
    }
  }

  #tellUntold(peer: PeerId): Promise<void> {
    return this.#untold.send(peer, PATHS_MAX_COUNT, async (paths) => {
      const ended = { write: ALL_WRITES, paths, mayHaveChanged: true };
      await tell(peer, this.#options.calls.writeEnd, ended);
      // Why: the member may have sent its old records to other peers.
      await this.#end(ended);
    });
  }

  #closeWritesOf(peer: PeerId, paths: readonly string[]): void {
    const { written } = this.#options;
    const about = new Set(paths);
    for (const { path, write } of written.openOf((one) => one.startsWith(`${peer} `))) {
      if (about.has(path)) written.end(path, write, true);
    }
  }

  /**
   * Removes outdated records of written paths. This is final only when no job runs that may have
   * listed the old version.
   */
  async #settle(): Promise<void> {
    const { written, isInUse, members } = this.#options;
    const present = new Set(members());
    // A peer that has not read its log yet knows no member.
    if (present.size > 0) await this.#untold.keepOnly(present);
    for (const peer of present) await this.#tellUntold(peer);
    const resting = written.restingFor(NOTE_MS).filter((path) => !isInUse(path));
    for (const path of resting.slice(0, SETTLED_MAX_COUNT)) {
      if (this.#isClosed) return;
      await this.#settleOne(path).catch(() => undefined);
    }
  }

  async #settleOne(path: string): Promise<void> {
    const { written, catalog, versionAtStore } = this.#options;
    const [record] = await catalog.getAll([path]);
    if (record && (await versionAtStore(path)) !== record.version) await catalog.deleteAll([path]);
    written.drop(path);
  }

  #warn(message: string, thrown: unknown): void {
    const { code, message: error } = toRingloadError(thrown);
    this.#options.logger.warn(message, { code, error });
  }
}

async function tell<News extends WriteBegin>(
  peer: PeerId,
  call: Call<News>,
  news: News,
): Promise<void> {
  const parts: Promise<void>[] = [];
  for (let at = 0; at < news.paths.length; at += PATHS_MAX_COUNT) {
    parts.push(call.ask(peer, { ...news, paths: news.paths.slice(at, at + PATHS_MAX_COUNT) }));
  }
  await Promise.all(parts);
}

export type UnsentEntry = readonly [peer: PeerId, paths: readonly string[]];

/** Its calls take effect in their order, resolve when they are durable, and never fail. */
export interface UnsentJournal {
  readonly stored: readonly UnsentEntry[];
  append(entry: UnsentEntry): Promise<void>;
  replace(entries: readonly UnsentEntry[]): Promise<void>;
}

/** Most paths stored for one member; each takes a few hundred bytes. */
const UNSENT_MAX_COUNT = 100_000;

/**
 * Stores the paths that were written while a member could not be reached, until the member is told.
 */
class UnsentWrites {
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
      if (isKnown || waiting.size < UNSENT_MAX_COUNT) {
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
