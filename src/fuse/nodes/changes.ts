/**
 * Keeps what the kernel remembers true. One peer reports the paths that loads, frees and writes change,
 * and the kernel is told to look the names there up again. A name that still has its version keeps its
 * node, and so its pages, unless it was reloaded or freed (`refetched.ts`).
 *
 * A new stream cannot tell what was missed, so all names are looked up again.
 *
 * With peers that lack the route, every name is trusted for `refreshMs`, and the mount is `disconnected`.
 *
 * The stream is not `GET /v1/events`. Events are numbered, and a write without a quorum has no number that
 * all peers share.
 */
import { setTimeout as delay, setImmediate as nextTurn } from 'node:timers/promises';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { errorFields, RingloadError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { parseFreshness } from '../../base/model/path-rule.ts';
import type { RingloadClient } from '../../client/client.ts';
import { discard, linesOf, type PeerReply } from '../../client/exchange.ts';
import { RuleBook } from '../../cluster/state/rule-book.ts';
import type { FileChanges } from '../../contract/values.ts';
import type { Followers } from '../appends/followers.ts';
import type { Channel } from '../kernel/channel.ts';
import { shownName } from './names.ts';
import { directoryFacts, nameOf, type Node, type NodeTable } from './node-table.ts';
import type { Grants } from '../sequential/grants.ts';
import type { LocalPeers } from '../places/local-peers.ts';
import { MINOR, notifications } from '../kernel/protocol.ts';
import type { Counters, KernelFacts } from '../settings.ts';
import type { Tree } from './tree.ts';

export interface ChangesOptions {
  readonly kernel: KernelFacts;
  readonly table: NodeTable;
  readonly tree: Tree;
  readonly channel: Pick<Channel, 'notify' | 'send'>;
  readonly client: RingloadClient;
  readonly grants: Pick<Grants, 'review'>;
  readonly followers: Pick<Followers, 'take'>;
  readonly local: Pick<LocalPeers, 'setMembers'>;
  readonly counters: Counters;
  readonly logger: Logger;
}

/** A peer sends a line every second. */
const SILENCE_MS = 5000;
const LATE_MS = 2000;
const RETRY_MS = 250;
/**
 * The kernel may store a response after the notification that was sent behind it, so a notification is
 * sent once more.
 */
const REPEAT_MS = 300;
const BATCH_MAX_COUNT = 4096;
/** More names cannot be expired one by one within a second. */
const ONE_BY_ONE_MAX_COUNT = 100_000;
const LISTING_MAX_COUNT = 100_000;

export class Changes {
  isConnected = false;
  /** Whether the peer that last reported changes was cut off. */
  isCutOff = false;
  /** The members, as they were last reported. */
  ring: FileChanges['ring'];
  /** Hears of each change before the kernel does. */
  onChanged: ((path: string) => void) | undefined;
  /** Called when a line of the stream has been taken in, and when the stream has ended. */
  onHeard: (() => void) | undefined;
  /** Whether a rule limits the age of any file of the mount. */
  hasBounds = false;
  readonly #options: ChangesOptions;
  /** By directory, when the listing that the kernel has becomes too old. */
  readonly #listings = new BoundedMap<number, number>(LISTING_MAX_COUNT, {
    onDrop: (id) => {
      this.#dropListing(id);
    },
  });
  /** The directories whose nodes are being expired. True: once more afterwards. */
  readonly #sweeps = new Map<number, boolean>();
  #heardAtMs = 0;
  #endStream: ((reason: RingloadError) => void) | undefined;

  constructor(options: ChangesOptions) {
    this.#options = options;
    setInterval(() => {
      const nowMs = performance.now();
      for (const [id, untilMs] of this.#listings) if (untilMs <= nowMs) this.#dropListing(id);
    }, 500).unref();
  }

  /** Whether changes are being heard of in time. */
  get isCurrent(): boolean {
    return performance.now() < this.currentUntilMs;
  }

  get currentUntilMs(): number {
    return this.isConnected ? this.#heardAtMs + LATE_MS : -Infinity;
  }

  /**
   * Follows the changes for ever. Resolves when the first attempt has brought the rules, or failed.
   * @param ring members that may be asked beside the named peers
   */
  follow(ring?: FileChanges['ring']): Promise<void> {
    if (ring) this.#take({ ring });
    return new Promise((resolve) => {
      void (async () => {
        for (;;) {
          await this.#followOnce(resolve).catch((thrown: unknown) => this.#lost(thrown));
          resolve();
          await delay(RETRY_MS);
        }
      })();
    });
  }

  reconnect(reason: string): void {
    this.#endStream?.(new RingloadError('unauthenticated', reason));
  }

  /** The kernel keeps a listing without a timeout of its own. @param isComplete its end is sent next */
  limitListing({ id }: Node, validMs: number, isComplete: boolean): void {
    const nowMs = performance.now();
    const untilMs = Math.min(nowMs + validMs, this.#listings.get(id) ?? Infinity);
    if (untilMs < Infinity) this.#listings.set(id, untilMs);
    if (isComplete && untilMs <= nowMs) this.#dropListing(id);
  }

  /** Something at or below the path has changed. Resolves when the kernel knows. */
  async invalidate(path: string, isUrgent = true): Promise<void> {
    const { table, tree, channel } = this.#options;
    tree.validity.changed(path);
    this.#options.grants.review(path);
    this.onChanged?.(path);
    const messages: Buffer[] = [];
    let directories = [table.root];
    // A directory on the way may have come or gone with it.
    for (const part of path.slice(table.root.path.length).split('/').slice(1)) {
      directories = directories.flatMap(({ id, path: above }) => {
        const found = [false, true].flatMap(
          (isShadowed) => table.find(directoryFacts(id, `${above}/${part}`, isShadowed, 0)) ?? [],
        );
        for (const name of new Set([shownName(part), ...found.map(nameOf)])) {
          messages.push(...this.#expiry(id, `${above}/${part}`, name));
        }
        messages.push(notifications.dropContent(id));
        return found;
      });
    }
    messages.push(...directories.map(({ id }) => notifications.dropContent(id)));
    setTimeout(() => void channel.notify(messages), REPEAT_MS).unref();
    await Promise.all([
      channel.notify(messages),
      ...directories.map((directory) => this.#sweep(directory, isUrgent)),
    ]);
  }

  /** As {@link invalidate}, for callers that do not wait. */
  report(path: string, isUrgent = true): void {
    this.invalidate(path, isUrgent).catch((thrown: unknown) => {
      this.#options.logger.error('could not tell the kernel of a change', errorFields(thrown));
    });
  }

  async #followOnce(onRules: () => void): Promise<never> {
    const { client, table, tree, counters, logger } = this.#options;
    const { body, origin } = await client.openChanges(table.root.path);
    this.#endStream = (reason) => void body.destroy(reason);
    const silence = setTimeout(() => {
      body.destroy(new RingloadError('deadline_exceeded', `${origin} does not respond`));
    }, SILENCE_MS);
    try {
      for await (const line of linesOf(body)) {
        silence.refresh();
        this.#heardAtMs = performance.now();
        const changes = JSON.parse(line) as FileChanges;
        const hadNodes = table.count > 0;
        this.#take(changes);
        if (changes.isCutOff) void this.#leaveIfOutdone(origin, body);
        // A peer that is slow from the first line on may be the only one within reach.
        if (this.isConnected && slowAmong(changes.ring).includes(new URL(origin).host))
          throw new RingloadError('overloaded', `${origin} hardly gets the CPU`);
        if (this.isConnected) continue;
        this.isConnected = tree.validity.areChangesReported = true;
        logger.info('following the changes of the cluster', { peer: origin });
        if (hadNodes) counters.resets++;
        this.report(table.root.path, false);
        onRules();
      }
      throw new RingloadError('peer_unreachable', `${origin} has ended its stream of changes`);
    } catch (thrown) {
      throw client.brokenBody(origin, thrown);
    } finally {
      this.#endStream = undefined;
      clearTimeout(silence);
      discard(body);
    }
  }

  /** The next stream comes from a peer that is not cut off, and makes the mount look all its names up again. */
  async #leaveIfOutdone(origin: string, body: PeerReply['body']): Promise<void> {
    if (await this.#options.client.turnsFrom(origin))
      body.destroy(new RingloadError('no_leader', `${origin} is cut off`));
  }

  #take(line: FileChanges): void {
    const { ring, guest, freshness, changed = [], refetched = [], isCutOff } = line;
    const { client, local, tree, counters } = this.#options;
    this.isCutOff = isCutOff === true;
    if (ring) {
      this.ring = ring;
      local.setMembers(ring, guest, line.patienceMs);
      client.learnAddresses(
        ring.map(({ address }) => address),
        slowAmong(ring),
      );
    }
    if (freshness) {
      const rules = freshness.map(({ path, value }) => ({
        path,
        freshness: parseFreshness(value),
      }));
      tree.validity.rules = new RuleBook(rules);
      this.hasBounds = rules.some((rule) => rule.freshness !== 'immutable');
    }
    for (const each of refetched) tree.refetched.add(each);
    for (const append of line.appended ?? []) this.#options.followers.take(append);
    this.#options.grants.review();
    counters.changes += changed.length;
    for (const path of changed) this.report(path);
    this.onHeard?.();
  }

  #lost(thrown: unknown): void {
    this.isConnected = false;
    this.onHeard?.();
    const { logger } = this.#options;
    logger.warn('no peer reports changes: names may be out of date', errorFields(thrown));
  }

  /** @param isUrgent it has to show within a second, even if that costs the page cache of the mount */
  async #sweep(directory: Node, isUrgent: boolean): Promise<void> {
    const { table, channel, kernel } = this.#options;
    const isRunning = this.#sweeps.has(directory.id);
    this.#sweeps.set(directory.id, isRunning);
    const mayDropAll = isUrgent && kernel.minor >= MINOR.INC_EPOCH;
    if (mayDropAll && (await this.#isLarge(directory)))
      channel.send(notifications.dropAllEntries());
    if (isRunning) return;
    try {
      do {
        this.#sweeps.set(directory.id, false);
        let messages: Buffer[] = [];
        let count = 0;
        for (const node of table.below(directory)) {
          if (node) messages.push(...this.#expiry(node.parentId, node.path, nameOf(node)));
          if (node?.isDirectory === true) messages.push(notifications.dropContent(node.id));
          if (++count % BATCH_MAX_COUNT > 0) continue;
          await channel.notify(messages);
          messages = [];
        }
        await channel.notify(messages);
      } while (this.#sweeps.get(directory.id) === true);
    } finally {
      this.#sweeps.delete(directory.id);
    }
  }

  async #isLarge(directory: Node): Promise<boolean> {
    const { table } = this.#options;
    if (table.count <= ONE_BY_ONE_MAX_COUNT) return false;
    let [count, stepCount] = [0, 0];
    for (const node of table.below(directory)) {
      if (node && ++count > ONE_BY_ONE_MAX_COUNT) return true;
      if (++stepCount % BATCH_MAX_COUNT === 0) await nextTurn();
    }
    return false;
  }

  #expiry(parentId: number, path: string, name: string): Buffer[] {
    if (this.#options.tree.validity.expiresByItself(parentId, path, name)) return [];
    const keepsPages = this.#options.kernel.minor >= MINOR.EXPIRE_ONLY;
    return [notifications.expireEntry(parentId, name, keepsPages)];
  }

  /** The pages of a directory are never locked while a request waits. */
  #dropListing(id: number): void {
    this.#listings.delete(id);
    this.#options.channel.send(notifications.dropContent(id));
  }
}

function slowAmong(ring: FileChanges['ring'] = []): string[] {
  return ring.flatMap(({ address, isSlow }) => (isSlow ? address : []));
}
