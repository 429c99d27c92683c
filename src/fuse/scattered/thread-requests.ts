/**
 * What a reading thread does with the kernel's requests. It makes one attempt at known names and at short READs of
 * loaded files, and decides nothing: all else goes to the request thread.
 */
import { constants } from 'node:os';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { hashOfText } from '../../base/collections/change-marks.ts';
import { Peers } from '../../client/peers.ts';
import { SharedReads } from '../../client/shared-reads.ts';
import {
  OP,
  WITHOUT_RESPONSE,
  IN_HEAD_BYTES,
  readU64,
  readName,
  entryResponse,
  wantedBytesIn,
} from '../kernel/protocol.ts';
import { Responder } from '../kernel/responder.ts';
import { system } from '../kernel/system.ts';
import { mountLogger } from '../log.ts';
import { ChangedPaths } from '../nodes/changed-paths.ts';
import { isDue, kernelMsOf, NameIndex } from '../nodes/name-index.ts';
import { PRICE } from '../nodes/name-pager.ts';
import { readNode } from '../nodes/node-record.ts';
import { type Node, nameOf, isSmallFile, isShortRead } from '../nodes/node-table.ts';
import { PlaceCopier, KIND, HEAD, OUTCOME, COPY_LIMITS } from '../places/copier.ts';
import { writePiece } from '../places/copies.ts';
import { READ_REQUEST_BYTES } from '../places/copy-queue.ts';
import { SharedPlaces, windowOf } from '../places/shared-places.ts';
import {
  type ReadThreadData,
  type FromReadThread,
  type Access,
  Slips,
  WORD,
  TERM,
  SLIP,
  FACT,
} from './pool-memory.ts';
import { countPlaceOf, blockIndexOf } from '../reading/blocks.ts';
import { Counters } from '../settings.ts';

/** Further requests are for other threads, or for the next turn. */
const TURN_MAX_COUNT = 32;
/** The request thread counts so many slips at a time. */
const REPORTED_COUNT = 128;
const { ENOTTY, ENODEV, ECONNABORTED } = constants.errno;

export class ThreadRequests {
  readonly #data: ReadThreadData;
  readonly #tell: (message: FromReadThread) => void;
  readonly #request: Buffer;
  /** The part of it that a READ fills. */
  readonly #readRequest: Buffer;
  readonly #aheadMs: number;
  readonly #slips: Slips;
  readonly #changed: ChangedPaths;
  readonly #names: NameIndex;
  readonly #places: SharedPlaces;
  readonly #counters = new Counters();
  readonly #peers: Peers;
  readonly #shared: SharedReads;
  readonly #responder: Responder;
  readonly #copier: PlaceCopier;
  readonly #row = new Float64Array(COPY_LIMITS.wordCount);
  readonly #nodes = new BoundedMap<number, Node>(256);
  /** The copies of this turn that have to wait for a disk. */
  readonly #cold: [slip: number, row: Float64Array][] = [];
  #dueCount = 0;
  #access: Access | undefined;
  #polling: { close(): void } | undefined;

  constructor(data: ReadThreadData, tell: (message: FromReadThread) => void) {
    const { settings, ca, deviceFd } = data;
    [this.#data, this.#tell] = [data, tell];
    this.#request = Buffer.from(data.request.buffer);
    this.#readRequest = this.#request.subarray(0, READ_REQUEST_BYTES);
    this.#aheadMs = performance.timeOrigin - data.timeOrigin;
    this.#slips = new Slips(data.slips);
    this.#changed = new ChangedPaths(data.changed);
    this.#names = new NameIndex(this.#changed, (id) => this.#readNode(id));
    this.#places = new SharedPlaces(this.#changed, data.places);
    this.#peers = new Peers({
      settings,
      ca,
      token: () => this.#access?.token,
      cluster: () => this.#access?.cluster,
      counters: this.#counters,
      logger: mountLogger(settings),
    });
    this.#shared = new SharedReads(this.#peers, 1);
    this.#responder = new Responder(deviceFd);
    this.#copier = new PlaceCopier(deviceFd, true);
  }

  learn(access: Access, names: Uint32Array): void {
    this.#access = access;
    this.#names.slots = names;
    this.#peers.choice.adopt(access.peers);
  }

  readDevice(isOn: boolean): void {
    this.#polling?.close();
    this.#polling = isOn ? system().poll(this.#data.deviceFd, () => this.#readTurn()) : undefined;
  }

  #readTurn(): void {
    const { deviceFd, slips } = this.#data;
    const request = this.#request;
    for (let count = 0; count < TURN_MAX_COUNT; count++) {
      const isStopped = slips.control[WORD.isStopped] === 1;
      const length = isStopped ? -ENODEV : system().read(deviceFd, request, request.length);
      if (length === -ENODEV || length === -ECONNABORTED) this.readDevice(false);
      if (length <= 0) break;
      if (!this.#take(length)) this.#tell({ request: new Uint8Array(request.subarray(0, length)) });
    }
    this.#endTurn();
  }

  /** The disks have worked on all the cold copies meanwhile, and other threads take the next requests. */
  #endTurn(): void {
    const { control } = this.#data.slips;
    this.#shared.flush();
    Atomics.add(control, WORD.fetches, this.#counters.batchRequests);
    this.#counters.batchRequests = 0;
    if (this.#cold.length === 0) return;
    Atomics.add(control, WORD.diskWaits, this.#cold.length);
    for (const [slip, row] of this.#cold.splice(0)) this.#copy(slip, row, true);
  }

  #take(length: number): boolean {
    const { number, slips } = this.#data;
    const request = this.#request;
    const opcode = request.readUInt32LE(4);
    if (opcode === OP.READ && length === READ_REQUEST_BYTES) {
      const slip = this.#slips.open(this.#readRequest, number, this.#nowMs());
      if (slip !== undefined) this.#serve(slip);
      return slip !== undefined;
    }
    if (opcode === OP.IOCTL) this.#responder.fail(request.readBigUInt64LE(8), ENOTTY);
    else if (opcode === OP.LOOKUP ? !this.#lookUp() : !WITHOUT_RESPONSE.has(opcode)) return false;
    Atomics.add(slips.control, WORD.requests, 1);
    return true;
  }

  #lookUp(): boolean {
    const request = this.#request;
    const name = readName(request, IN_HEAD_BYTES);
    const nowMs = this.#nowMs();
    // Bytes that are no text are read as that character.
    if (name.includes('\ufffd') || nowMs > this.#term(TERM.untilMs)) return false;
    const known = unlessFailed(() => this.#names.get(readU64(request, 16), name, nowMs));
    if (!known) return false;
    this.#responder.respond(
      request.readBigUInt64LE(8),
      entryResponse(known.node, this.#data.settings, kernelMsOf(known.deadline, nowMs)),
    );
    if (isDue(known.deadline, nowMs) && ++this.#dueCount % PRICE === 0)
      this.#tell({ duePath: known.path });
    if (this.#changed.hasAfter(known.changeCount, known.path))
      this.#tell({ changedPath: known.path });
    return true;
  }

  #serve(slip: number): void {
    const [slips, at] = [this.#slips, this.#slips.placeOf(slip)];
    const { offset, length: maxLength } = wantedBytesIn(slips.reads, at + IN_HEAD_BYTES);
    const isInTime = slips.factOf(slip, FACT.arrivedAtMs) <= this.#term(TERM.untilMs);
    const node =
      isInTime && unlessFailed(() => this.#plainNode(readU64(slips.reads, at + 16), offset));
    const length = node ? Math.min(maxLength, node.sizeBytes - offset) : 0;
    if (!node || !isShortRead(node, length)) this.#end(slip, SLIP.returned);
    else if (this.#writeCopy(slip, node, offset, length)) this.#copy(slip, this.#row, false);
    // The request thread fetches all of the file, and keeps the rest for the next READs.
    else if (
      isSmallFile(node) &&
      offset === 0 &&
      length < node.sizeBytes &&
      this.#data.settings.readAheadBytes > 0
    )
      this.#end(slip, SLIP.returned);
    else this.#fetch(slip, node, offset, length);
  }

  /** Undefined: the request thread has these bytes already, or has to check the version. */
  #plainNode(id: number, offset: number): Node | undefined {
    if (this.#data.blockCounts[countPlaceOf(id, blockIndexOf(offset))] !== 0) return undefined;
    const node = this.#nodes.get(id) ?? this.#readNode(id);
    const isPlain =
      id >= this.#term(TERM.plainFromId) ||
      this.#names.get(node.parentId, nameOf(node))?.node.id === id;
    return isPlain ? node : undefined;
  }

  /** False: no place is kept for the bytes. */
  #writeCopy(slip: number, node: Node, from: number, length: number): boolean {
    const place = this.#term(TERM.usesPlaces) === 1 && this.#places.get(node, windowOf(node, from));
    if (!place || from + length > place.offset + place.lengthBytes) return false;
    const [row, slips] = [this.#row, this.#slips];
    const files = this.#places.descriptorsOf(place.regionNumber);
    const end = writePiece(row, HEAD.pieces, row.length, { place, from, to: from + length }, files);
    if (end === undefined) return false;
    row[HEAD.end] = end;
    row[HEAD.unique] = slips.reads.readUInt32LE(slips.placeOf(slip) + 8);
    row[HEAD.unique + 1] = slips.reads.readUInt32LE(slips.placeOf(slip) + 12);
    slips.note(slip, FACT.region, place.regionNumber);
    slips.note(slip, FACT.entry, place.entry);
    return true;
  }

  #copy(slip: number, row: Float64Array, mayWait: boolean): void {
    const outcome = this.#copier.read(row, 0, mayWait);
    if (outcome === OUTCOME.wouldWait) {
      this.#cold.push([slip, row.slice(0, row[HEAD.end])]);
      this.#copier.advise(row, HEAD.pieces);
      return;
    }
    if (outcome === OUTCOME.good) this.#copier.deliver(KIND.respond);
    this.#end(slip, outcome === OUTCOME.good ? SLIP.served : SLIP.returned);
  }

  #fetch(slip: number, file: Node, offset: number, length: number): void {
    const slips = this.#slips;
    this.#shared.add({
      file,
      offset,
      length,
      done: (bytes, peer) => {
        if (bytes)
          this.#responder.respond(slips.reads.readBigUInt64LE(slips.placeOf(slip) + 8), bytes);
        slips.note(slip, FACT.peer, hashOfText(peer?.origin ?? ''));
        this.#end(slip, bytes ? SLIP.served : SLIP.returned);
      },
    });
  }

  #end(slip: number, state: number): void {
    const { states, control } = this.#data.slips;
    this.#slips.note(slip, FACT.endedAtMs, this.#nowMs());
    Atomics.store(states, slip, state);
    const wakes = state === SLIP.returned || slip % REPORTED_COUNT === 0;
    if (wakes && Atomics.exchange(control, WORD.isMainWoken, 1) === 0) this.#tell({});
  }

  #readNode(id: number): Node {
    const node = readNode(this.#term(TERM.tableFd), this.#data.settings.path, id);
    this.#nodes.set(id, node);
    return node;
  }

  #term(word: number): number {
    return this.#data.terms[word] ?? 0;
  }

  /** By the clock of the request thread. */
  #nowMs(): number {
    return performance.now() + this.#aheadMs;
  }
}

/** The request thread knows nodes that are not in the table, and reports a table that cannot be read. */
function unlessFailed<T>(find: () => T): T | undefined {
  try {
    return find();
  } catch {
    return undefined;
  }
}
