/**
 * Renames directories. The cluster changes the store, and finishes that whatever becomes of this daemon.
 *
 * The kernel keeps the nodes of the directory and of all below it: they are working directories and open
 * files. So these nodes get the new path and keep their ids. Meanwhile no request uses them, and no file
 * among them is stored: the rename waits for what is under way, and what comes later waits for the rename.
 */
import { createHash } from 'node:crypto';
import { hostname } from 'node:os';
import { type ErrorCode, errorFields, toRingloadError } from '../../../base/errors.ts';
import { entityTagOf } from '../../../contract/conditions.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import { ERRNO, type FuseRequest, type Operation, Refusal } from '../../kernel/channel.ts';
import type { Node } from '../../nodes/node-table.ts';
import { OP, readU64 } from '../../kernel/protocol.ts';
import { DRAFT_FIRST_ID, type Drafts, type NewEtag, type NodeLocation } from '../drafts.ts';
import { runAfter } from '../orphans.ts';
import type { WritingParts } from '../parts.ts';
import { patiently } from '../patience.ts';

type Ask = WritingParts['client']['renames']['ask'];
type Versions = Awaited<ReturnType<Ask>>['versions'];

/** The kernel sets it in the number of a request that an earlier daemon has taken. */
const RESENT = 1n << 63n;
const OF_TWO_NODES: readonly number[] = [OP.RENAME, OP.RENAME2, OP.LINK];
/** After EXDEV, `mv` and `shutil.move` copy file by file. `not_found`: the peer lacks the route. */
const ERRNO_OF: Partial<Record<ErrorCode, number>> = {
  not_found: ERRNO.EXDEV,
  method_not_allowed: ERRNO.EXDEV,
  payload_too_large: ERRNO.EXDEV,
  conflict: ERRNO.ENOTEMPTY,
  ufs_not_found: ERRNO.ENOENT,
};

export function isResent({ unique }: FuseRequest): boolean {
  return (unique & RESENT) !== 0n;
}

/** Asks until the cluster has ended the rename. @throws why it has failed */
export async function untilRenamed(
  parts: WritingParts,
  ask: Parameters<Ask>[0],
): Promise<Versions> {
  for (;;) {
    const progress = await patiently(parts, () => parts.client.renames.ask(ask));
    if (progress.isDone) return progress.versions;
  }
}

export class DirectoryRenames {
  readonly #parts: WritingParts;
  readonly #drafts: Drafts;
  /** The sources, each with the end of its rename. */
  readonly #open = new Map<string, Promise<unknown>>();
  /** Requests under way, each with the ids of its nodes. */
  readonly #running = new Map<Promise<unknown>, readonly number[]>();

  constructor(parts: WritingParts, drafts: Drafts) {
    this.#parts = parts;
    this.#drafts = drafts;
  }

  /** For an operation that uses the path of its node. */
  guard(operation: Operation): Operation {
    const guarded: Operation = (request, body) => {
      const hasTwo = OF_TWO_NODES.includes(request.opcode);
      const ids = [request.nodeId, ...(hasTwo ? [readU64(body, 0)] : [])];
      for (const [source, ended] of this.#open) {
        if (!this.#isIn(source, ids)) continue;
        return runAfter(ended, guarded, request, body, this.#parts.settings);
      }
      const running = operation(request, body);
      if (!running) return;
      this.#running.set(running, ids);
      return running.finally(() => this.#running.delete(running));
    };
    return guarded;
  }

  /**
   * @param isOwn the directory exists in this mount, whatever the store has
   * @param onMoved is called when the nodes have their new paths, before any request sees them
   */
  async rename(
    request: FuseRequest,
    source: Node,
    to: NodeLocation,
    isOwn: boolean,
    onMoved: () => void,
  ) {
    const from = source.path;
    let end = (): void => undefined;
    this.#open.set(from, new Promise<void>((resolve) => (end = resolve)));
    const { uploads } = this.#parts;
    let unloaded: string[] = [];
    try {
      const running = [...this.#running].filter(([, ids]) => this.#isIn(from, ids));
      await Promise.allSettled(running.map(([each]) => each));
      await this.#drafts.moveBelow(from, to.path, async () => {
        unloaded = uploads.loads.takeBelow(from);
        const versions = await this.#inStore(request, from, to.path, isOwn);
        unloaded = [];
        const renamed = this.#moveNodes(source, to, versions);
        onMoved();
        return renamed;
      });
    } finally {
      for (const path of unloaded) uploads.loads.add(path);
      this.#open.delete(from);
      end();
    }
    this.#keepWritten(to.path);
  }

  async #inStore(request: FuseRequest, source: string, path: string, isOwn: boolean) {
    const { client, uploads, logger } = this.#parts;
    const ask = { id: this.#idOf(request), source, path };
    const refusal = (thrown: unknown, errno: number | undefined): unknown => {
      if (errno === ERRNO.EXDEV) {
        logger.warn('a directory cannot be renamed', { path: source, ...errorFields(thrown) });
      }
      return errno === undefined ? thrown : new Refusal(errno);
    };
    // Later, a missing quorum is no reason to let the program copy: the rename may have begun.
    const ready = () => patiently(this.#parts, () => client.renames.ready());
    await (isResent(request) ? undefined : ready())?.catch((thrown: unknown) => {
      const { code, retryable } = toRingloadError(thrown);
      throw refusal(thrown, retryable ? ERRNO.EXDEV : ERRNO_OF[code]);
    });
    try {
      return await untilRenamed(this.#parts, ask);
    } catch (thrown) {
      const { code } = toRingloadError(thrown);
      if (code !== 'ufs_not_found' || !isOwn) throw refusal(thrown, ERRNO_OF[code]);
      await uploads.makeDirectory(path);
      return [];
    }
  }

  #moveNodes(source: Node, to: NodeLocation, versions: Versions): NewEtag {
    const { table, tree } = this.#parts;
    const etags = new Map(versions.map((it) => [`${entityTagOf(it)} ${it.path}`, it.etag]));
    const renamed = (path: string, etag: string): string => etags.get(`${etag} ${path}`) ?? etag;
    const moved: Node[] = [{ ...source, ...to, isShadowed: false }];
    // Nodes of an earlier directory of that name are below it too.
    const directoryIds = new Set([source.id]);
    for (const node of table.below(source)) {
      if (!node || !directoryIds.has(node.parentId)) continue;
      if (node.isDirectory) directoryIds.add(node.id);
      const path = to.path + node.path.slice(source.path.length);
      const copied = etags.get(`${entityTagOf(node)} ${path}`)?.replace(/^"(.*)"$/, '$1');
      moved.push({ ...node, path, version: copied ?? node.version, replicaCount: 0 });
    }
    table.move(moved);
    tree.dropPages();
    return renamed;
  }

  #keepWritten(path: string): void {
    const { client, settings, logger } = this.#parts;
    if (settings.write?.keepsWritten !== true) return;
    client.submit({ path }).catch((thrown: unknown) => {
      logger.warn('a renamed directory is not loaded', { path, ...errorFields(thrown) });
    });
  }

  /** The next daemon has the same one for the same request. */
  #idOf({ unique }: FuseRequest): string {
    const { table, settings } = this.#parts;
    const parts = [hostname(), settings.mountpoint, table.root.mtimeMs, unique & ~RESENT];
    return createHash('sha256').update(parts.join('\n')).digest('hex').slice(0, 32);
  }

  #isIn(directory: string, ids: readonly number[]): boolean {
    const { table } = this.#parts;
    return ids.some((id) => id < DRAFT_FIRST_ID && isAtOrBelow(directory, table.get(id).path));
  }
}
