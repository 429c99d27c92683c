/** Reads ranges of other peers' segments for readers on this thread. */
import { ReadBudget } from '../../cache/read-budget.ts';
import type { BodyWatch, PeerSegment, PeerSegments } from '../peers/peer-segments.ts';
import type { SegmentRequest } from '../peers/segment-request.ts';
import type { PeerAccess } from './data-endpoint.ts';
import { PeerConnections } from './peer-connections.ts';
import type { PeerRead } from './peer-read.ts';

export interface SegmentClientOptions extends PeerAccess {
  /** Connections to all peers together; further reads wait for one. */
  readonly socketMaxCount: number;
}

interface Chunk {
  readonly bytes: Uint8Array;
  readonly done: () => void;
}

export class SegmentClient implements PeerSegments {
  readonly #token: () => string | undefined;
  readonly #connections: PeerConnections;
  /** The buffer of the last read that did not fill it. */
  #spare: Buffer | undefined;

  constructor(options: SegmentClientOptions) {
    this.#token = options.token;
    this.#connections = new PeerConnections(options, {
      buffers: {
        take: (byteCount) => this.#take(byteCount),
        // A reader may keep its chunks, so their memory is not used again.
        giveBack: () => undefined,
      },
      room: new ReadBudget(),
      nowMs: () => performance.now(),
    });
  }

  /** @throws peer_unreachable, deadline_exceeded, overloaded, or the error of the peer. */
  async open(
    endpoint: string,
    request: SegmentRequest,
    signal: AbortSignal,
    { onAsked, ...watch }: BodyWatch = {},
  ): Promise<PeerSegment> {
    const order = { endpoint, request, token: this.#token(), ...watch };
    const read = await this.#connections.open(order, signal, onAsked);
    const { lengthBytes, crc32c } = read;
    return { lengthBytes, crc32c, body: this.#chunksOf(read) };
  }

  close(): void {
    this.#connections.close();
  }

  async *#chunksOf(read: PeerRead): AsyncGenerator<Uint8Array> {
    const chunks: Chunk[] = [];
    let end: { readonly failure: Error | undefined } | undefined;
    let wake = (): void => undefined;
    const write = (bytes: Buffer, done: () => void): void => {
      chunks.push({ bytes: this.#chunkOf(bytes), done });
      wake();
    };
    read.sendTo({ write }, (failure) => {
      end = { failure };
      wake();
    });
    try {
      for (;;) {
        const chunk = chunks.shift();
        if (chunk) {
          yield chunk.bytes;
          chunk.done();
        } else if (end) {
          if (end.failure) throw end.failure;
          return;
        } else {
          await new Promise<void>((resolve) => (wake = resolve));
        }
      }
    } finally {
      read.drop();
    }
  }

  #take(byteCount: number): Buffer {
    const spare = this.#spare;
    if (spare?.length !== byteCount) return Buffer.allocUnsafeSlow(byteCount);
    this.#spare = undefined;
    return spare;
  }

  /** Copies a chunk that fills only part of its buffer: a slow network brings many small ones. */
  #chunkOf(bytes: Buffer): Uint8Array {
    const whole = Buffer.from(bytes.buffer);
    if (whole.length === bytes.length) return bytes;
    this.#spare = whole;
    return Buffer.from(bytes);
  }
}
