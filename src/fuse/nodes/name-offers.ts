/**
 * Gives the kernel loaded names that no program has asked for. The listing thread reads their directory at offsets
 * that no listing has, and the response to its READDIRPLUS is the offered names. The kernel keeps them as it would
 * after lookups. It does not take them for the listing of the directory, which would have to begin at 0.
 *
 * Every request of that thread gets its response at once, from the index of names. So an offer waits for no peer,
 * costs no request to a store, and has only names that a lookup would find at that moment.
 */
import { ERRNO, type FuseRequest, type Operation, type Operations } from '../kernel/channel.ts';
import type { ListedRange, Lister } from '../kernel/lister.ts';
import {
  type Attributes,
  attributesResponse,
  DirectoryResponse,
  entryResponse,
  OP,
  readName,
  readU64,
  ROOT_ID,
} from '../kernel/protocol.ts';
import type { Counters, FuseSettings } from '../settings.ts';
import type { LoadedNames } from './loaded-names.ts';
import { kernelMsOf } from './name-index.ts';
import { nameOf, type Node, type NodeTable } from './node-table.ts';

export interface NameOffersOptions {
  readonly settings: FuseSettings;
  readonly table: NodeTable;
  readonly names: LoadedNames;
  readonly lister: Lister;
  readonly counters: Counters;
}

interface Showing {
  /** What the kernel gets with the name of a node. */
  attributesOf(node: Node): Attributes;
  /** Whether this mount writes a file of that name, or has written one. */
  hasOwn(node: Node): boolean;
}

/** The offset of the first node of an offer. Those of a listing are below 2^32. */
const FIRST_OFFSET = 2 ** 40;

export class NameOffers {
  readonly #options: NameOffersOptions;
  /** The nodes of a directory lie side by side. */
  #offered: readonly Node[] = [];
  #taken: Node[] = [];

  constructor(options: NameOffersOptions) {
    this.#options = options;
  }

  /** False: no offer can be made now. */
  prepare(): boolean {
    return this.#options.lister.prepare();
  }

  /** Only after {@link prepare}. @param nodes each after its directory @returns those that the kernel has got */
  async offer(nodes: readonly Node[]): Promise<Node[]> {
    const directories = new Map<number, Node[]>();
    for (const node of nodes)
      if (!directories.get(node.parentId)?.push(node)) directories.set(node.parentId, [node]);
    let offset = FIRST_OFFSET;
    const ranges = [...directories].map(([id, { length }]): ListedRange => [
      this.#pathOf(id),
      offset,
      (offset += length),
    ]);
    const taken: Node[] = (this.#taken = []);
    this.#offered = [...directories.values()].flat();
    await this.#options.lister.list(ranges);
    this.#options.counters.aheadNames += taken.length;
    return taken;
  }

  /** Takes over the requests of the listing thread. */
  over(operations: Operations, showing: Showing): Operations {
    const { settings, table, names, lister } = this.#options;
    const ofLister =
      (opcode: number, operation: Operation): Operation =>
      (request, body) =>
        (request.pid === lister.threadId ? operation : operations[opcode])?.(request, body);
    return {
      ...operations,
      [OP.LOOKUP]: ofLister(OP.LOOKUP, (request, body) => {
        const known = names.find(request.nodeId, readName(body));
        // After any other error, older kernels drop the name.
        if (known?.node.isDirectory !== true) request.fail(ERRNO.ENOMEM);
        else request.respond(entryResponse(showing.attributesOf(known.node), settings, Infinity));
      }),
      [OP.GETATTR]: ofLister(OP.GETATTR, (request) => {
        const node = table.get(request.nodeId);
        request.respond(attributesResponse(showing.attributesOf(node), settings));
      }),
      // By its offset, because the request may be that of an earlier daemon's thread.
      [OP.READDIRPLUS]: (request, body) =>
        readU64(body, 8) >= FIRST_OFFSET
          ? this.#respond(request, body, showing)
          : operations[OP.READDIRPLUS]?.(request, body),
    };
  }

  #respond(request: FuseRequest, body: Buffer, showing: Showing): void {
    const { settings, names } = this.#options;
    const response = new DirectoryResponse(body.readUInt32LE(16), settings);
    for (let offset = readU64(body, 8); ; offset++) {
      const node = this.#offered[offset - FIRST_OFFSET];
      if (node?.parentId !== request.nodeId) break;
      const deadline = names.deadlineOf(node);
      if (!deadline || showing.hasOwn(node)) continue;
      const validMs = kernelMsOf(deadline, performance.now());
      if (!response.add(nameOf(node), showing.attributesOf(node), offset + 1, validMs)) break;
      this.#taken.push(node);
    }
    request.respond(response.bytes);
  }

  #pathOf(id: number): string {
    if (id === ROOT_ID) return '.';
    const node = this.#options.table.get(id);
    return `${this.#pathOf(node.parentId)}/${nameOf(node)}`;
  }
}
