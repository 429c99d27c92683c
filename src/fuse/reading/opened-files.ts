/**
 * Keeps the bytes of small files in a live store from the moment of their `open`. Such a file may be replaced before
 * its first read, and the store then no longer gives the version whose size the kernel has.
 *
 * A mount that only reads is not told of opens, so the lookup fetches the bytes, if `/proc` says that it is for an
 * open. If the version is gone already, the name stands for the one that a peer sends.
 */
import { buffer } from 'node:stream/consumers';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { toRingloadError } from '../../base/errors.ts';
import { SMALL_FILE_MAX_BYTES } from '../../base/model/small-file.ts';
import { MIB } from '../../base/units.ts';
import type { RingloadClient } from '../../client/client.ts';
import { versionOfTag } from '../../contract/conditions.ts';
import type { FuseRequest } from '../kernel/channel.ts';
import { isOpeningToRead } from '../kernel/processes.ts';
import type { Node, NodeTable } from '../nodes/node-table.ts';
import type { Entry } from '../nodes/entries.ts';
import type { Tree } from '../nodes/tree.ts';
import type { LocalPeers } from '../places/local-peers.ts';

export interface OpenedFilesOptions {
  readonly peers: Pick<LocalPeers, 'read'>;
  readonly client: Pick<RingloadClient, 'openContent'>;
  readonly tree: Pick<Tree, 'entries' | 'validity'>;
  readonly table: Pick<NodeTable, 'get' | 'flush'>;
}

const KEPT_MAX_BYTES = 32 * MIB;
const ENTRY_BYTES = 512;
/** If `/proc` does not tell, a `stat` fetches the file too. Up to this size that costs what the lookup costs. */
const UNTRACED_MAX_BYTES = 16 * 1024;

export class OpenedFiles {
  readonly #options: OpenedFilesOptions;
  /** By the id of the node. */
  readonly #kept = new BoundedMap<number, Buffer>(KEPT_MAX_BYTES, {
    weightOf: ({ length }) => length + ENTRY_BYTES,
  });

  constructor(options: OpenedFilesOptions) {
    this.#options = options;
  }

  bytesOf({ id }: Node): Buffer | undefined {
    return this.#kept.use(id);
  }

  keep({ id }: Node, bytes: Buffer): void {
    this.#kept.set(id, bytes);
  }

  /**
   * Never rejects: a read reports its own failure.
   * @param hasBytes whether the mount has them elsewhere
   * @returns what the kernel is to get in place of the entry. Undefined: the file was deleted
   */
  async secure(
    { pid, deadlineMs }: FuseRequest,
    entry: Entry,
    hasBytes: (node: Node) => Promise<boolean>,
  ): Promise<Entry | undefined> {
    const { peers, tree } = this.#options;
    const { node } = entry;
    const isSmall = node.sizeBytes > 0 && node.sizeBytes <= SMALL_FILE_MAX_BYTES;
    if (!isSmall || !tree.validity.isAlwaysChecked(node.path) || this.bytesOf(node)) return entry;
    const isWanted = (await isOpeningToRead(pid)) ?? node.sizeBytes <= UNTRACED_MAX_BYTES;
    if (!isWanted || (await hasBytes(node))) return entry;
    try {
      const bytes = Buffer.allocUnsafeSlow(node.sizeBytes);
      await peers.read({ ...node, isOpen: true }, 0, bytes, deadlineMs);
      this.#kept.set(node.id, bytes);
      return entry;
    } catch (thrown) {
      if (!['ufs_changed', 'ufs_not_found'].includes(toRingloadError(thrown).code)) return entry;
      return this.#latest(node).catch((again: unknown) =>
        toRingloadError(again).code === 'ufs_not_found' ? undefined : entry,
      );
    }
  }

  async #latest({ parentId, path }: Node): Promise<Entry> {
    const { client, tree, table } = this.#options;
    const { headers, body } = await client.openContent(path, {});
    const file = {
      path,
      version: versionOfTag(headers.etag ?? ''),
      sizeBytes: Number(headers['content-length']),
      mtimeMs: Date.parse(headers['last-modified'] ?? '') || 0,
    };
    if (file.sizeBytes > SMALL_FILE_MAX_BYTES) body.destroy();
    const bytes = body.destroyed ? undefined : await buffer(body);
    const entry = tree.entries.ofFile(table.get(parentId), file);
    table.flush();
    if (bytes) this.#kept.set(entry.node.id, bytes);
    return entry;
  }
}
