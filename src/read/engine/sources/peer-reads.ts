/** Reads from other peers, and reports each request to {@link SourceChoice}. */
import type { PeerRequest, SourceChoice } from '../../../base/calls/source-choice.ts';
import type { Clock } from '../../../base/clock.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { Piece } from '../../../transfer/pieces.ts';
import type { ReadNetwork } from './read-network.ts';
import { keyOf, type SegmentSlice } from './segment-slice.ts';

export interface PeerRead {
  readonly slice: SegmentSlice;
  /** Relative to the segment. */
  readonly offset: number;
  readonly length: number;
  readonly signal: AbortSignal;
  readonly onAsked: () => void;
  /** Waits longer for the body: no other source is left. */
  readonly isPatient?: boolean;
}

export class PeerReads {
  readonly #network: Pick<ReadNetwork, 'openSegment'>;
  readonly #choice: SourceChoice;
  readonly #clock: Clock;

  constructor(options: {
    readonly network: Pick<ReadNetwork, 'openSegment'>;
    readonly choice: SourceChoice;
    readonly clock: Clock;
  }) {
    this.#network = options.network;
    this.#choice = options.choice;
    this.#clock = options.clock;
  }

  /** @throws not_found, peer_unreachable, deadline_exceeded, … */
  async open(peer: PeerId, read: PeerRead): Promise<Piece> {
    const { slice, offset, length, signal, isPatient, onAsked } = read;
    let sent: PeerRequest | undefined;
    const watch = {
      ...(!isPatient && { bodyPatienceMs: this.#choice.bodyPatienceMs(peer) }),
      onAsked: () => {
        sent ??= this.#choice.begin(peer);
        onAsked();
      },
    };
    try {
      const request = { key: keyOf(slice), offset, length };
      const piece = await this.#network.openSegment(peer, request, signal, watch);
      sent?.firstByte();
      return this.#counted(piece, sent);
    } catch (thrown) {
      this.#choice.noteFailure(peer, thrown);
      sent?.ended();
      throw thrown;
    }
  }

  #counted(piece: Piece, sent: PeerRequest | undefined): Piece {
    if (!sent) return piece;
    return {
      ...piece,
      chunks: () => this.#timed(piece.chunks(), sent),
      close: () => {
        sent.ended();
        piece.close();
      },
    };
  }

  /** Measures only the time spent waiting for the peer, not the time that the reader takes. */
  async *#timed(chunks: AsyncIterable<Uint8Array>, sent: PeerRequest): AsyncGenerator<Uint8Array> {
    let sinceMs = this.#clock.nowMs();
    for await (const chunk of chunks) {
      sent.received(chunk.length, this.#clock.nowMs() - sinceMs);
      yield chunk;
      sinceMs = this.#clock.nowMs();
    }
  }
}
