/**
 * Gives the short reads of one turn of the event loop one request for each owner. No read waits for a later one.
 * An owner sends only what its cache has, so no read waits for the store on behalf of another.
 */
import { SpareBuffers } from '../base/collections/spare-buffers.ts';
import { RANGES_LIMITS } from '../base/net/places.ts';
import type { Peer, PlacedFile } from './peer-choice.ts';
import type { Peers } from './peers.ts';

export interface ShortRead {
  readonly file: PlacedFile;
  readonly offset: number;
  readonly length: number;
  /** Called once. The bytes are valid until it returns. Undefined: `Peers.read` has to get them. */
  readonly done: (bytes: Buffer | undefined, peer?: Peer) => void;
}

interface Group {
  readonly reads: ShortRead[];
  text: string;
  textBytes: number;
  wantedBytes: number;
}

/** In base64, this fits the default of `http.queryMaxBytes`. */
const TEXT_MAX_BYTES = 6000;

export class SharedReads {
  readonly #peers: Peers;
  readonly #minCount: number;
  readonly #buffers = new SpareBuffers();
  readonly #groups = new Map<Peer, Group>();
  #sentCount = 0;

  /** @param minCount fewer reads for an owner are given back, unless other reads are under way */
  constructor(peers: Peers, minCount: number) {
    this.#peers = peers;
    this.#minCount = minCount;
  }

  add(read: ShortRead): void {
    const { file, offset, length } = read;
    const [peer] = this.#peers.choice.inOrder(file, offset);
    if (!peer || peer.refusesRanges) {
      read.done(undefined);
      return;
    }
    if (this.#groups.size === 0) setImmediate(() => this.flush());
    const text = JSON.stringify([file.path, file.version, offset, length]);
    const textBytes = Buffer.byteLength(text) + 1;
    const group = this.#groups.get(peer);
    const fits =
      group &&
      group.reads.length < RANGES_LIMITS.count &&
      group.wantedBytes + length <= RANGES_LIMITS.bytes &&
      group.textBytes + textBytes <= TEXT_MAX_BYTES;
    if (fits) {
      group.reads.push(read);
      group.text += `,${text}`;
      group.textBytes += textBytes;
      group.wantedBytes += length;
      return;
    }
    this.#groups.set(peer, { reads: [read], text, textBytes, wantedBytes: length });
    if (group) void this.#send(peer, group);
  }

  /** Sends what waits for the end of the turn. */
  flush(): void {
    const groups = [...this.#groups];
    this.#groups.clear();
    for (const [peer, group] of groups) void this.#send(peer, group);
  }

  async #send(peer: Peer, { reads, text, wantedBytes }: Group): Promise<void> {
    const first = reads[this.#sentCount > 0 ? 0 : this.#minCount - 1];
    const body = first && this.#buffers.take(reads.length + wantedBytes);
    this.#sentCount++;
    const bodyBytes =
      first && body ? await this.#peers.readRanges(peer, first, `[${text}]`, body) : 0;
    this.#sentCount--;
    const lengths = reads.map(({ length }, index) => (body?.[index] === 1 ? length : 0));
    const isWhole = lengths.reduce((sum, length) => sum + length + 1, 0) === bodyBytes;
    let at = reads.length;
    reads.forEach(({ length, done }, index) => {
      done(isWhole && lengths[index] ? body?.subarray(at, (at += length)) : undefined, peer);
    });
    if (body) this.#buffers.giveBack(body);
  }
}
