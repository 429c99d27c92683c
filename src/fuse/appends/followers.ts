/**
 * Lets open files grow with the appends that mounts have stored. The stream of changes names a new version, and
 * earlier ones with which it begins. The nodes of those become *followers*: they are retired, and the kernel gets the
 * size and the bytes of the newest version for them.
 *
 * A mount that only reads is not told of opens. So a node counts as open while the kernel has it.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { toRingloadError } from '../../base/errors.ts';
import { type Append, APPEND_TELL_MS, isSameVersion } from '../../base/net/append.ts';
import type { Peers } from '../../client/peers.ts';
import type { StoreClock } from '../nodes/store-clock.ts';
import type { Grants } from '../sequential/grants.ts';
import type { Channel, FuseRequest, Operations } from '../kernel/channel.ts';
import {
  type Attributes,
  attributesResponse,
  notifications,
  OP,
  type FileOwnership,
  type WantedBytes,
  wantedBytesIn,
} from '../kernel/protocol.ts';
import { directoryFacts, type Node, type NodeTable } from '../nodes/node-table.ts';
import type { Counters } from '../settings.ts';

export interface FollowersOptions {
  readonly clock: StoreClock;
  readonly settings: FileOwnership;
  readonly table: NodeTable;
  readonly channel: Pick<Channel, 'send'>;
  readonly peers: Pick<Peers, 'read'>;
  readonly grants: Pick<Grants, 'review'>;
  readonly counters: Counters;
}

interface Follower {
  readonly id: number;
  readonly inode: number;
  newest: Append;
  /** When this mount heard of that version, by the monotonic clock. */
  heardAtMs: number;
}

const PATH_MAX_COUNT = 16_384;
/** The store has a version before its append is told. */
const NEWS_MAX_MS = 2 * APPEND_TELL_MS;
const NEWS_CHECK_MS = 10;

export class Followers {
  /** The nodes from this one on are no followers. */
  plainFromId = 0;
  /** What the kernel may have of the earlier versions. A mount that writes has more than their nodes. */
  filesBefore: (append: Append, nodes: Node[]) => Attributes[] = (_append, nodes) => nodes;
  readonly #options: FollowersOptions;
  readonly #byId = new Map<number, Follower>();
  readonly #byPath = new BoundedMap<string, Follower[]>(PATH_MAX_COUNT, {
    onDrop: (_path, followers) => {
      for (const { id } of followers) this.#byId.delete(id);
    },
  });

  constructor(options: FollowersOptions) {
    this.#options = options;
    options.table.isFollower = (id) => this.has(id);
  }

  has(id: number): boolean {
    return this.#byId.has(id);
  }

  take(append: Append): void {
    const { table, grants, clock } = this.#options;
    const { path } = append;
    const heardAtMs = performance.now();
    const nodes = this.#nodesBefore(append);
    const joined = this.filesBefore(append, nodes)
      .filter(({ id }) => !this.has(id))
      .map(({ id, inode = id }) => {
        const node = nodes.find((each) => each.id === id);
        return { id, inode: (node && this.#inodeOf(node)) ?? inode, newest: append, heardAtMs };
      });
    const kept: Follower[] = [];
    for (const follower of [...(this.#byPath.get(path) ?? []), ...joined]) {
      if (isBefore(follower.newest, append)) Object.assign(follower, { newest: append, heardAtMs });
      this.#byId.delete(follower.id);
      if (!this.#options.channel.send(notifications.dropAttributes(follower.id))) continue;
      this.#byId.set(follower.id, follower);
      kept.push(follower);
    }
    if (kept.length > 0) this.#byPath.set(path, kept);
    else this.#byPath.delete(path);
    for (const { id } of nodes.filter((node) => this.has(node.id))) {
      table.retire(id);
      this.plainFromId = Math.max(this.plainFromId, id + 1);
    }
    if (joined.length > 0) grants.review();
    // A mount that only reads has no write of its own by which to set the clock.
    if (kept.length > 0) void clock.fileWritten(path, append.version, heardAtMs - APPEND_TELL_MS);
  }

  /** What the kernel gets with the name of a node. `tail -F` takes another inode number for another file. */
  shown(node: Node, attributes: Attributes): Attributes {
    if (this.#byId.size === 0) return attributes;
    const follower = this.#byId.get(node.id);
    if (follower) return attributesOf(follower, this.#options.clock);
    const inode = this.#inodeOf(node);
    return inode === undefined ? attributes : { ...attributes, inode };
  }

  /** Takes over the requests for followers. */
  over(operations: Operations): Operations {
    const { settings } = this.#options;
    return {
      ...operations,
      [OP.GETATTR]: (request, body) => {
        const { nodeId } = request;
        const follower = this.#byId.get(nodeId);
        if (!follower) return operations[OP.GETATTR]?.(request, body);
        request.respond(attributesResponse(attributesOf(follower, this.#options.clock), settings));
      },
      [OP.READ]: (request, body) =>
        this.has(request.nodeId)
          ? this.read(request, wantedBytesIn(body))
          : operations[OP.READ]?.(request, body),
    };
  }

  /** For a follower. @throws as `Peers.read` */
  async read(request: FuseRequest, { offset, length }: WantedBytes): Promise<void> {
    const { peers, counters, clock } = this.#options;
    const follower = this.#byId.get(request.nodeId);
    counters.reads++;
    while (follower) {
      const { newest } = follower;
      const file = {
        ...newest,
        mtimeMs: clock.at(follower.heardAtMs),
        segmentSizeBytes: 0,
        replicaCount: 0,
      };
      const bytes = Buffer.allocUnsafe(Math.max(0, Math.min(length, file.sizeBytes - offset)));
      try {
        if (bytes.length > 0) await peers.read(file, offset, bytes, request.deadlineMs);
        counters.readBytes += bytes.length;
        request.respond(bytes);
        return;
      } catch (thrown) {
        const isReplaced = toRingloadError(thrown).code === 'ufs_changed';
        const untilMs = Math.min(performance.now() + NEWS_MAX_MS, request.deadlineMs);
        while (isReplaced && follower.newest === newest && performance.now() < untilMs)
          await delay(NEWS_CHECK_MS);
        if (follower.newest === newest || performance.now() > request.deadlineMs) throw thrown;
      }
    }
  }

  /** That of the followers that have come to this version. */
  #inodeOf(node: Node): number | undefined {
    return this.#byPath.get(node.path)?.findLast(({ newest }) => isSameVersion(newest, node))
      ?.inode;
  }

  #nodesBefore({ path, earlier }: Append): Node[] {
    const { table } = this.#options;
    let parent: Node | undefined = table.root;
    for (const name of path.slice(parent.path.length).split('/').slice(1, -1))
      parent &&= table.find(directoryFacts(parent.id, `${parent.path}/${name}`, false, 0));
    if (!parent) return [];
    const facts = { ...directoryFacts(parent.id, path, false, 0), isDirectory: false };
    return earlier.flatMap((version) => table.find({ ...facts, ...version }) ?? []);
  }
}

function isBefore(known: Append, append: Append): boolean {
  if (known.logId === append.logId) return known.sizeBytes < append.sizeBytes;
  return append.earlier.some((version) => isSameVersion(version, known));
}

function attributesOf(
  { id, inode, newest: { sizeBytes }, heardAtMs }: Follower,
  clock: StoreClock,
): Attributes {
  return { id, inode, isDirectory: false, sizeBytes, mtimeMs: clock.at(heardAtMs), validMs: 0 };
}
