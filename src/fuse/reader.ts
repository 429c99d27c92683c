/** Responds to READ: from the blocks that were fetched ahead, and with what a peer sends for the rest. */
import { constants } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { toRingloadError } from '../base/errors.ts';
import { type Block, BLOCK_BYTES, blockIndexOf, Blocks, type BlocksOptions } from './blocks.ts';
import type { FuseRequest } from './channel.ts';
import { isSmallFile, type Node, type NodeTable } from './node-table.ts';
import { LargeFiles, SmallFiles } from './read-ahead.ts';
import type { Counters } from './settings.ts';

export interface ReaderOptions extends BlocksOptions {
  readonly table: NodeTable;
  readonly counters: Counters;
}

/** `flags` are those with which the file was opened. */
export interface WantedBytes {
  readonly offset: number;
  readonly length: number;
  readonly flags: number;
}

/** A peer trusts what the store said about a file that was never loaded for a second. */
const PEER_MEMORY_MS = 1100;

export class Reader {
  readonly #options: ReaderOptions;
  readonly #blocks: Blocks;
  readonly #small: SmallFiles;
  readonly #large: LargeFiles;

  constructor(options: ReaderOptions) {
    this.#options = options;
    this.#blocks = new Blocks(options);
    this.#small = new SmallFiles(this.#blocks, options.table, options.counters);
    this.#large = new LargeFiles(this.#blocks, options.counters);
  }

  /** @throws as `Peers.read` */
  async read(request: FuseRequest, node: Node, wanted: WantedBytes): Promise<void> {
    const { offset, flags } = wanted;
    const end = Math.min(offset + wanted.length, node.sizeBytes);
    if (end <= offset) {
      request.respond();
      return;
    }
    this.#options.counters.readBytes += end - offset;
    if (this.#options.settings.readAheadBytes > 0) {
      const files = isSmallFile(node) ? this.#small : this.#large;
      files.readAhead(node, offset, end - offset, (flags & constants.O_DIRECT) === 0);
    }
    const blocks = this.#blocks;
    // A read is no longer than a block, so it has one part or two.
    const index = blockIndexOf(offset);
    const middle = Math.min(end, (index + 1) * BLOCK_BYTES);
    const first = blocks.hold(node, index);
    const second = middle < end ? blocks.hold(node, index + 1) : undefined;
    try {
      const head =
        first && (await first.isFilled) ? this.#partOf(first, offset, middle) : undefined;
      const tail =
        second && (await second.isFilled) ? this.#partOf(second, middle, end) : undefined;
      const from = head ? middle : offset;
      const missingBytes = (tail ? middle : end) - from;
      const missing = missingBytes > 0 ? blocks.take(missingBytes) : undefined;
      try {
        if (missing) await this.#fetch(node, from, missing.bytes, request.deadlineMs);
        request.respond(...[head, missing?.bytes, tail].filter((part) => part !== undefined));
      } finally {
        if (missing) blocks.release(missing);
      }
    } finally {
      if (first) blocks.release(first);
      if (second) blocks.release(second);
    }
  }

  #partOf(block: Block, offset: number, end: number): Buffer {
    const begin = block.index * BLOCK_BYTES;
    this.#blocks.consume(block, end - offset);
    return block.bytes.subarray(offset - begin, end - begin);
  }

  async #fetch(node: Node, offset: number, bytes: Buffer, deadlineMs: number): Promise<void> {
    const { peers } = this.#options;
    try {
      await peers.read(node, offset, bytes, deadlineMs);
    } catch (thrown) {
      if (node.replicaCount > 0 || toRingloadError(thrown).code !== 'ufs_changed') throw thrown;
      // The listing may have been newer than what the peer remembers.
      await delay(PEER_MEMORY_MS);
      await peers.read(node, offset, bytes, deadlineMs);
    }
  }
}
