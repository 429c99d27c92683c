/**
 * A *log* is a file of the spool that is only appended to, with O_APPEND. It outlives its draft, so that the next
 * append need not fetch it, and so that readers see it grow.
 *
 * A node of the table *follows* a log if its bytes are the beginning of that log. The kernel then gets the size
 * and the bytes of the log for it. A node that has grown stands for no version any more, so it is retired. So is one
 * through which the readers of a removed file would follow the next file of its name.
 *
 * A log lives while a draft writes it or a reader has one of its nodes open. After that it *rests*, until newer
 * logs or open files need its room.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { StoreClock } from '../nodes/store-clock.ts';
import type { Grants } from '../sequential/grants.ts';
import type { Channel } from '../kernel/channel.ts';
import { type Attributes, notifications } from '../kernel/protocol.ts';
import type { Node, NodeTable } from '../nodes/node-table.ts';
import type { Spool, SpoolFile } from './spool/spool.ts';
import { Inodes } from './inodes.ts';

export interface LogsParts {
  readonly clock: StoreClock;
  readonly table: NodeTable;
  readonly spool: Spool;
  readonly channel: Pick<Channel, 'send'>;
  readonly grants: Pick<Grants, 'review'>;
}

export interface Log {
  readonly file: SpoolFile;
  /** Without a write that is under way. */
  sizeBytes: number;
  mtimeMs: number;
  hasWriter: boolean;
  /** The ids of its nodes, the oldest first, and of those that have all its bytes. */
  readonly nodeIds: Set<number>;
  readonly wholeIds: Set<number>;
}

const RESTING_MAX_BYTES = 1024 ** 3;
/** Each has a descriptor. */
const RESTING_MAX_COUNT = 256;
/** The open of a node may arrive some appends after its lookup. */
const UNOPENED_MAX_COUNT = 64;

export class Logs {
  /** The handle of every open node. Earlier daemons have given out others. */
  readonly handleId = Date.now();
  readonly inodes = new Inodes();
  readonly #parts: LogsParts;
  readonly #byNode = new Map<number, Log>();
  /** By node, also for those that follow no log yet. */
  readonly #openCounts = new Map<number, number>();
  readonly #resting = new BoundedMap<Log, number>(RESTING_MAX_BYTES, {
    weightOf: (sizeBytes) => Math.max(sizeBytes, RESTING_MAX_BYTES / RESTING_MAX_COUNT),
    onDrop: (log) => this.#drop(log),
  });

  constructor(parts: LogsParts) {
    this.#parts = parts;
    const followsStore = parts.table.isFollower;
    parts.table.isFollower = (id) => this.#byNode.has(id) || followsStore(id);
    parts.spool.makeRoom = () => {
      const [oldest] = this.#resting.keys();
      if (oldest) this.#drop(oldest);
      return oldest !== undefined;
    };
  }

  get restingBytes(): number {
    return [...this.#resting.values()].reduce((sum, bytes) => sum + bytes, 0);
  }

  attributesOf(node: Node): Attributes {
    const log = this.#byNode.get(node.id);
    const shown = this.inodes.shown(node);
    if (!log || log.wholeIds.has(node.id)) return shown;
    return { ...shown, sizeBytes: log.sizeBytes, mtimeMs: log.mtimeMs, validMs: 0 };
  }

  has(id: number): boolean {
    return this.#byNode.has(id);
  }

  /** Undefined: the node follows no log. */
  read(id: number, offset: number, length: number): Promise<Buffer> | undefined {
    const log = this.#byNode.get(id);
    return log?.file.read(offset, Math.min(length, log.sizeBytes - offset));
  }

  opened(id: number): void {
    this.#openCounts.set(id, (this.#openCounts.get(id) ?? 0) + 1);
    const log = this.#byNode.get(id);
    if (!log) return;
    this.#resting.delete(log);
    if (!log.wholeIds.has(id)) this.#parts.channel.send(notifications.dropAttributes(id));
  }

  released(id: number, handleId: number): void {
    if (handleId !== this.handleId) return;
    const count = (this.#openCounts.get(id) ?? 0) - 1;
    if (count > 0) this.#openCounts.set(id, count);
    else this.#openCounts.delete(id);
    this.#settle(this.#byNode.get(id));
  }

  /** For the writer of a file. @param origin the version whose bytes it has */
  begin(file: SpoolFile, origin: Node | undefined): Log {
    const ids = { nodeIds: new Set<number>(), wholeIds: new Set<number>() };
    const log = {
      file,
      sizeBytes: file.sizeBytes,
      mtimeMs: this.#parts.clock.nowMs(),
      hasWriter: true,
      ...ids,
    };
    if (origin) this.follow(log, origin);
    return log;
  }

  /** For a writer: the log that has just the bytes of this version. */
  take({ id }: Node): Log | undefined {
    const log = this.#byNode.get(id);
    if (!log || log.hasWriter || !log.wholeIds.has(id)) return undefined;
    log.hasWriter = true;
    this.#resting.delete(log);
    return log;
  }

  /** @param node has just the bytes of the log */
  follow(log: Log, { id }: Node): void {
    const earlier = this.#byNode.get(id);
    if (earlier === log || earlier?.wholeIds.has(id) === false) return;
    this.#detach(id);
    this.#settle(earlier);
    this.#byNode.set(id, log);
    log.nodeIds.add(id);
    log.wholeIds.add(id);
    const unopened = [...log.nodeIds].filter((each) => !this.#openCounts.has(each));
    for (const each of unopened.slice(0, -UNOPENED_MAX_COUNT)) this.#detach(each);
    this.#parts.grants.review();
  }

  /** A free or a reload gives a version another node. */
  renumbered(before: Node, after: Node): void {
    const log = this.#byNode.get(before.id);
    if (log?.wholeIds.has(before.id) === true) this.follow(log, after);
  }

  /** After each append. */
  grown(log: Log): void {
    const { table, channel } = this.#parts;
    for (const id of log.wholeIds) {
      table.retire(id);
      channel.send(notifications.dropAttributes(id));
    }
    log.wholeIds.clear();
    log.sizeBytes = log.file.sizeBytes;
    log.mtimeMs = this.#parts.clock.nowMs();
  }

  /**
   * @param written the nodes that would follow a writer of the file
   * @param work deletes or replaces the file at the path, or renames it
   */
  async remove(path: string, written: number[], work: () => Promise<unknown>): Promise<void> {
    const { table } = this.#parts;
    const isThere = (id: number): boolean => table.get(id).path === path;
    const read = [...this.#openCounts.keys()]
      .flatMap((id) => [id, ...(this.#byNode.get(id)?.wholeIds ?? [])])
      .concat(written)
      .filter(isThere);
    await work();
    for (const id of read.filter(isThere)) table.retire(id);
  }

  /**
   * The store has a longer version than this node, so its log lacks bytes.
   * @returns the node and the others of that log, which they leave
   */
  handOver({ id }: Node): Attributes[] {
    const log = this.#byNode.get(id);
    const ids = log?.wholeIds.has(id) === true ? [...log.nodeIds] : [id];
    for (const each of ids) this.#detach(each);
    this.#settle(log);
    return ids.map((each) => this.inodes.shown(this.#parts.table.get(each)));
  }

  /** Its writer leaves it, with its file. */
  leave(log: Log): void {
    log.hasWriter = false;
    this.#settle(log);
  }

  /** Ends it, and leaves the file to its writer. False: readers need it as it is. */
  end(log: Log): boolean {
    if (this.#isRead(log)) return false;
    for (const id of log.nodeIds) this.#detach(id);
    return true;
  }

  #isRead({ nodeIds }: Log): boolean {
    return [...nodeIds].some((id) => this.#openCounts.has(id));
  }

  #settle(log: Log | undefined): void {
    if (!log || log.hasWriter || this.#isRead(log)) return;
    if (log.wholeIds.size === 0 || log.sizeBytes > RESTING_MAX_BYTES) this.#drop(log);
    else this.#resting.set(log, log.sizeBytes);
  }

  #detach(id: number): void {
    const log = this.#byNode.get(id);
    log?.nodeIds.delete(id);
    log?.wholeIds.delete(id);
    this.#byNode.delete(id);
  }

  #drop(log: Log): void {
    this.#resting.delete(log);
    for (const id of log.nodeIds) this.#detach(id);
    void log.file.close();
  }
}
