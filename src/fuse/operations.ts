/**
 * The operations of a mount that reads. OPEN and OPENDIR are not among them: after ENOSYS the kernel
 * opens files by itself and keeps their pages and listings, so a second epoch sends no request. FORGET is
 * not needed, because the table keeps every node.
 */
import { BoundedMap } from '../base/collections/bounded-map.ts';
import type { MountWaits } from './reading/mount-waits.ts';
import { RingloadError, toRingloadError } from '../base/errors.ts';
import type { Followers } from './appends/followers.ts';
import type { Changes } from './nodes/changes.ts';
import type { DirectoryTimes } from './nodes/directory-times.ts';
import { ERRNO, type FuseRequest, type Operations } from './kernel/channel.ts';
import { kernelMsOf } from './nodes/name-index.ts';
import { isAlias, shownName } from './nodes/names.ts';
import { nameOf, type Node, type NodeTable } from './nodes/node-table.ts';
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
  wantedBytesIn,
} from './kernel/protocol.ts';
import type { OpenedFiles } from './reading/opened-files.ts';
import type { Reader } from './reading/reader.ts';
import {
  type Counters,
  type DaemonStatus,
  type FuseSettings,
  STATUS_NAME,
  WAITS_NAME,
} from './settings.ts';
import type { Entry } from './nodes/entries.ts';
import { compareKeys, type Page } from './nodes/listings.ts';
import type { Tree } from './nodes/tree.ts';
import { LISTING } from '../base/waits/activity.ts';

export interface ReadingParts {
  readonly settings: FuseSettings;
  readonly table: NodeTable;
  readonly tree: Tree;
  readonly times: DirectoryTimes;
  readonly reader: Reader;
  readonly opened: OpenedFiles;
  readonly changes: Changes;
  readonly followers: Followers;
  readonly counters: Counters;
  readonly status: () => DaemonStatus;
  readonly waits: Pick<MountWaits, 'meter' | 'status'>;
  readonly overlay?: Overlay;
}

/** The names that a mount with `--write` has besides those of the store. */
export interface Overlay {
  lookup(request: FuseRequest, parent: Node, name: string): Promise<Found>;
  /** What the listing of that page may lack. These take the place of its entries. */
  namesIn(directory: Node, page: Page): readonly Node[];
  /** What the kernel gets with the name of a node. */
  attributesOf(node: Node): Attributes;
  /** Whether its spool has the bytes of that version. */
  hasBytesOf(node: Node): boolean;
  bytesOf(node: Node): Promise<Buffer> | undefined;
  /** Whether this mount writes a file of that name, or has written one. */
  hasOwn(node: Node): boolean;
}

/** A name of the store, one that only this mount has, or neither. */
export interface Found {
  readonly entry?: Entry | undefined;
  readonly own?: Attributes | undefined;
  /** The stored version whose bytes `own` has. */
  readonly base?: Node | undefined;
}

/** The offsets behind `.` and `..`. Behind any other entry it is the id of its node. */
const [AFTER_DOT, AFTER_DOTS] = [1, 2];
/** Ids from here on are of the status file; the table has those below 2^32. */
const STATUS_FIRST_ID = 2 ** 52;

export function readingOperations(parts: ReadingParts): Operations {
  const { settings, table, tree, reader, changes, counters, waits, overlay } = parts;
  const statuses = new StatusFiles();
  const lookingUp = <T>(request: FuseRequest, work: () => Promise<T>): Promise<T> => {
    const path = `${table.get(request.nodeId).path}/`;
    const wait = waits.meter.begin('read', path, '', request.arrivedAtMs);
    const subject = request.opcode === OP.LOOKUP ? '' : LISTING;
    return waits.meter.during('lookup', path, work(), subject).finally(() => wait.end());
  };
  const hasBytes = async (node: Node): Promise<boolean> =>
    overlay?.hasBytesOf(node) === true || reader.hasAhead(node);
  const keepsSpooled = async (node: Node): Promise<boolean> => {
    const bytes = await overlay?.bytesOf(node)?.catch(() => undefined);
    if (bytes) parts.opened.keep(node, bytes);
    return bytes !== undefined;
  };
  const find = async (request: FuseRequest, parent: Node, name: string): Promise<Found> => {
    const found: Found = overlay
      ? await overlay.lookup(request, parent, name)
      : { entry: await tree.lookup(parent, name, request.deadlineMs) };
    // A draft reads its base neither from a log nor from what was read ahead.
    if (found.base)
      await parts.opened.secure(request, { node: found.base, name, isLoaded: false }, keepsSpooled);
    return found.entry
      ? { entry: await parts.opened.secure(request, found.entry, hasBytes) }
      : found;
  };
  return {
    [OP.LOOKUP]: async (request, body) => {
      const name = readName(body);
      const nameBytes = body.indexOf(0);
      if (nameBytes > NAME_MAX_BYTES) {
        request.fail(ERRNO.ENAMETOOLONG);
        return;
      }
      if ((name === STATUS_NAME || name === WAITS_NAME) && request.nodeId === ROOT_ID) {
        const status = name === STATUS_NAME ? parts.status() : await waits.status();
        request.respond(entryResponse(statuses.create(status), settings, 0));
        return;
      }
      // A key is text, and a key that has an alias has no other name.
      const isText =
        !name.includes('\ufffd') || body.subarray(0, nameBytes).equals(Buffer.from(name));
      if (!isText || (!isAlias(name) && shownName(name) !== name)) {
        request.fail(ERRNO.ENOENT);
        return;
      }
      const known = !overlay && tree.names.use(request.nodeId, name);
      if (known) {
        const validMs = kernelMsOf(known.deadline, performance.now());
        request.respond(entryResponse(shown(parts, known), settings, validMs));
        return;
      }
      const parent = table.get(request.nodeId);
      const proved = await tree.live.find(parent, name, request.pid);
      if (proved) {
        request.respond(entryResponse(shown(parts, { node: proved }), settings, 0));
        return;
      }
      const stamp = tree.validity.stamp();
      const { entry, own }: Found = await lookingUp(request, () => find(request, parent, name));
      if (!entry && !own) waits.meter.entryOf('lookup', `${parent.path}/`).amount++;
      // Writers on several hosts wait for each other, and then expect each other's files.
      const missingMs = overlay ? 0 : tree.validity.missingValidMs(`${parent.path}/${name}`, stamp);
      const validMs = entry ? tree.validity.entryValidMs(entry, stamp) : missingMs;
      request.respond(entryResponse(entry ? shown(parts, entry) : own, settings, validMs));
    },

    [OP.GETATTR]: (request) => {
      const { nodeId, pid } = request;
      const respond = (attributes: Attributes): void =>
        request.respond(attributesResponse(attributes, settings));
      const node = nodeId < STATUS_FIRST_ID ? table.get(nodeId) : undefined;
      if (node?.isDirectory === true) return parts.times.current(node, pid).then(respond);
      respond(node ?? statuses.attributes(nodeId));
      return undefined;
    },

    [OP.READDIRPLUS]: (request, body) =>
      lookingUp(request, () => list(parts, request, readU64(body, 8), body.readUInt32LE(16))),

    [OP.READ]: async (request, body) => {
      const wanted = wantedBytesIn(body);
      const { offset, length } = wanted;
      if (request.nodeId >= STATUS_FIRST_ID) {
        request.respond(statuses.bytes(request.nodeId).subarray(offset, offset + length));
        return;
      }
      const node = table.get(request.nodeId);
      counters.reads++;
      request.wait = waits.meter.begin('read', node.path, '', request.arrivedAtMs);
      if (offset === 0) request.wait.amount = 1;
      try {
        if (tree.refetched.wouldMix(node))
          throw new RingloadError(
            'ufs_changed',
            `a reload may have changed the bytes of ${node.path}`,
          );
        await reader.read(request, node, wanted);
      } catch (thrown) {
        if (toRingloadError(thrown).code !== 'ufs_changed') throw thrown;
        if (parts.followers.has(node.id)) return parts.followers.read(request, wanted);
        // The next open gets the version that is there.
        changes.report(node.path);
        throw thrown;
      }
    },

    [OP.STATFS]: (request) => request.respond(statfsResponse()),
    [OP.DESTROY]: (request) => request.respond(),
  };
}

function shown(
  { overlay, followers, times }: ReadingParts,
  { node }: Pick<Entry, 'node'>,
): Attributes {
  return followers.shown(node, overlay?.attributesOf(node) ?? times.known(node));
}

async function list(
  parts: ReadingParts,
  request: FuseRequest,
  offset: number,
  maxBytes: number,
): Promise<void> {
  const { settings, table, tree, changes, overlay } = parts;
  const directory = table.get(request.nodeId);
  const after = offset > AFTER_DOTS ? table.get(offset) : undefined;
  const { page, index } = await tree.listings.list(directory, after, request.deadlineMs);
  const stored = page.entries.slice(index);
  const last = page.next === undefined ? undefined : stored.at(-1)?.node;
  const all = overlay?.namesIn(directory, page) ?? [];
  const own = all.filter(
    (node) => (!after || compareKeys(node, after) > 0) && (!last || compareKeys(node, last) <= 0),
  );
  const response = new DirectoryResponse(maxBytes, settings);
  if (offset < AFTER_DOT) response.add('.', directory, AFTER_DOT, 0);
  if (offset < AFTER_DOTS) response.add('..', table.get(directory.parentId), AFTER_DOTS, 0);
  for (const entry of merged(stored, own)) {
    const hasRoom =
      'node' in entry
        ? response.add(
            entry.name,
            shown(parts, entry),
            entry.node.id,
            tree.validity.entryValidMs(entry, page.stamp),
          )
        : response.add(nameOf(entry), entry, entry.id, undefined);
    if (!hasRoom) break;
  }
  const { bytes } = response;
  // A file that is being written may go without a request for its directory.
  const isWritten = all.some((node) => !node.isDirectory);
  const validMs = isWritten ? 0 : tree.listings.validMs(directory, page);
  changes.limitListing(directory, validMs, bytes.length === 0);
  request.respond(bytes);
}

/** In the order of the keys, so that a name keeps its place whichever of the two has it. */
function* merged(stored: readonly Entry[], own: readonly Node[]): Generator<Entry | Node> {
  const left = own.toSorted((a, b) => compareKeys(b, a));
  for (const entry of stored) {
    let isTaken = false;
    for (let next; (next = left.at(-1)) && compareKeys(next, entry.node) <= 0; left.pop()) {
      isTaken = compareKeys(next, entry.node) === 0;
      yield next;
    }
    if (!isTaken) yield entry;
  }
  yield* left.reverse();
}

/** Each lookup of the status gets a node of its own, whose content does not change. */
class StatusFiles {
  readonly #texts = new BoundedMap<number, Buffer>(64);
  /** Above the ids that earlier daemons have given out. */
  #lastId = STATUS_FIRST_ID + Date.now() * 100;

  create(status: object): Attributes {
    this.#texts.set(++this.#lastId, Buffer.from(`${JSON.stringify(status)}\n`));
    return this.attributes(this.#lastId);
  }

  attributes(id: number): Attributes {
    return { id, isDirectory: false, sizeBytes: this.bytes(id).length, mtimeMs: Date.now() };
  }

  bytes(id: number): Buffer {
    return this.#texts.get(id) ?? Buffer.alloc(0);
  }
}
