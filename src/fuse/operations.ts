/**
 * The operations of a mount that reads. OPEN and OPENDIR are not among them: after ENOSYS the kernel
 * opens files by itself and keeps their pages and listings, so a second epoch sends no request. FORGET is
 * not needed, because the table keeps every node.
 */
import { BoundedMap } from '../base/bounded-map.ts';
import { toRingloadError } from '../base/errors.ts';
import type { Changes } from './changes.ts';
import { ERRNO, type FuseRequest, type Operations } from './channel.ts';
import { isAlias, shownName } from './names.ts';
import { nameOf, type Node, type NodeTable } from './node-table.ts';
import {
  type Attributes,
  attributesResponse,
  DirectoryResponse,
  entryResponse,
  NAME_MAX_BYTES,
  OP,
  readName,
  readU64,
  ROOT_ID,
  statfsResponse,
} from './protocol.ts';
import type { Reader } from './reader.ts';
import { type Counters, type DaemonStatus, type MountSettings, STATUS_NAME } from './settings.ts';
import type { Entry, Tree } from './tree.ts';

export interface ReadingParts {
  readonly settings: MountSettings;
  readonly table: NodeTable;
  readonly tree: Tree;
  readonly reader: Reader;
  readonly changes: Changes;
  readonly counters: Counters;
  readonly status: () => DaemonStatus;
  readonly overlay?: Overlay;
}

/** The names that a mount with `--write` has besides those of the store. */
export interface Overlay {
  /** The file that the caller is writing at this path. */
  own(request: FuseRequest, path: string): Attributes | undefined;
  /** What the caller gets for a path, given what the store has. */
  shown(request: FuseRequest, path: string, entry: Entry | undefined): Attributes | undefined;
  /** Whether any process is writing it, so that the name differs by caller. */
  isWritten(path: string): boolean;
  /** In the order of their ids. The store may have them too. */
  directoriesIn(directory: Node): readonly Node[];
}

/** The offsets behind `.` and `..`. Behind any other entry it is the id of its node. */
const [AFTER_DOT, AFTER_DOTS] = [1, 2];
/** The offset behind a directory of the overlay is this plus its id. */
const AFTER_OVERLAID = 2 ** 32;
/** Ids from here on are of the status file; the table has those below 2^32. */
const STATUS_FIRST_ID = 2 ** 52;

export function readingOperations(parts: ReadingParts): Operations {
  const { settings, table, tree, reader, changes, counters, overlay } = parts;
  const statuses = new StatusFiles(parts.status);
  return {
    [OP.LOOKUP]: async (request, body) => {
      const name = readName(body);
      const nameBytes = body.indexOf(0);
      if (nameBytes > NAME_MAX_BYTES) {
        request.fail(ERRNO.ENAMETOOLONG);
        return;
      }
      if (name === STATUS_NAME && request.nodeId === ROOT_ID) {
        request.respond(entryResponse(statuses.create(), settings, 0));
        return;
      }
      // A key is text, and a key that has an alias has no other name.
      const isText = body.subarray(0, nameBytes).equals(Buffer.from(name));
      if (!isText || (!isAlias(name) && shownName(name) !== name)) {
        request.fail(ERRNO.ENOENT);
        return;
      }
      const parent = table.get(request.nodeId);
      const path = `${parent.path}/${name}`;
      const own = overlay?.own(request, path);
      if (own) {
        request.respond(entryResponse(own, settings, 0));
        return;
      }
      const stamp = tree.stamp();
      const entry = await tree.lookup(parent, name, request.deadlineMs);
      const validMs = entry ? tree.entryValidMs(entry, stamp) : tree.missingValidMs(path, stamp);
      const node = overlay ? overlay.shown(request, path, entry) : entry?.node;
      const isForAll = node === entry?.node && overlay?.isWritten(path) !== true;
      request.respond(entryResponse(node, settings, isForAll ? validMs : 0));
    },

    [OP.GETATTR]: (request) => {
      const { nodeId } = request;
      const node = nodeId >= STATUS_FIRST_ID ? statuses.attributes(nodeId) : table.get(nodeId);
      request.respond(attributesResponse(node, settings));
    },

    [OP.READDIRPLUS]: (request, body) =>
      list(parts, request, readU64(body, 8), body.readUInt32LE(16)),

    [OP.READ]: async (request, body) => {
      const offset = readU64(body, 8);
      const length = body.readUInt32LE(16);
      if (request.nodeId >= STATUS_FIRST_ID) {
        request.respond(statuses.bytes(request.nodeId).subarray(offset, offset + length));
        return;
      }
      const node = table.get(request.nodeId);
      counters.reads++;
      try {
        await reader.read(request, node, { offset, length, flags: body.readUInt32LE(32) });
      } catch (thrown) {
        // The next open gets the version that is there.
        if (toRingloadError(thrown).code === 'ufs_changed') changes.report(node.path);
        throw thrown;
      }
    },

    [OP.STATFS]: (request) => request.respond(statfsResponse()),
    [OP.DESTROY]: (request) => request.respond(),
  };
}

async function list(
  { settings, table, tree, changes, overlay }: ReadingParts,
  request: FuseRequest,
  offset: number,
  maxBytes: number,
): Promise<void> {
  const directory = table.get(request.nodeId);
  const after = offset > AFTER_DOTS && offset < AFTER_OVERLAID ? table.get(offset) : undefined;
  const overlaid = overlay?.directoriesIn(directory) ?? [];
  const overlaidIds = new Set(overlaid.map(({ id }) => id));
  const isOverlaid = ({ node }: Entry): boolean => overlaidIds.has(node.id);
  let { page, index } = await tree.list(directory, after, request.deadlineMs);
  // An empty response would end the listing.
  while (page.next !== undefined && page.entries.slice(index).every(isOverlaid)) {
    ({ page, index } = await tree.list(directory, page.entries.at(-1)?.node, request.deadlineMs));
  }
  const response = new DirectoryResponse(maxBytes, settings);
  if (offset < AFTER_DOT) response.add('.', directory, AFTER_DOT, 0);
  if (offset < AFTER_DOTS) response.add('..', table.get(directory.parentId), AFTER_DOTS, 0);
  const hasRoom = (after ? [] : overlaid)
    .filter(({ id }) => AFTER_OVERLAID + id > offset)
    .every((node) => response.add(nameOf(node), node, AFTER_OVERLAID + node.id, 0));
  for (const entry of hasRoom ? page.entries.slice(index) : []) {
    if (isOverlaid(entry)) continue;
    const isWritten = overlay?.isWritten(entry.node.path) === true;
    const validMs = isWritten ? 0 : tree.entryValidMs(entry, page.stamp);
    if (!response.add(entry.name, entry.node, entry.node.id, validMs)) break;
  }
  const { bytes } = response;
  changes.limitListing(directory, tree.listingValidMs(directory, page), bytes.length === 0);
  request.respond(bytes);
}

/** Each lookup of the status gets a node of its own, whose content does not change. */
class StatusFiles {
  readonly #status: () => DaemonStatus;
  readonly #texts = new BoundedMap<number, Buffer>(64);
  /** Above the ids that earlier daemons have given out. */
  #lastId = STATUS_FIRST_ID + Date.now() * 100;

  constructor(status: () => DaemonStatus) {
    this.#status = status;
  }

  create(): Attributes {
    this.#texts.set(++this.#lastId, Buffer.from(`${JSON.stringify(this.#status())}\n`));
    return this.attributes(this.#lastId);
  }

  attributes(id: number): Attributes {
    return { id, isDirectory: false, sizeBytes: this.bytes(id).length, mtimeMs: Date.now() };
  }

  bytes(id: number): Buffer {
    return this.#texts.get(id) ?? Buffer.alloc(0);
  }
}
