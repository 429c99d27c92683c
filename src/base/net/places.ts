/**
 * What a peer and a folder on its host say over their local socket: one line of JSON for each message, and
 * one message under way at a time. The client begins with the challenge of an offer, and the peer responds
 * with its proof. Then each request gets places, with descriptors of the regions that they are in.
 */

/** From the REST port. Anybody could have made a socket of that name: only the peer knows the proof. */
export interface PlaceOffer {
  /** A path, or `@` and an abstract name. */
  readonly socket: string;
  readonly challenge: string;
  readonly proof: string;
}

export type WantedPlace = readonly [path: string, version: string, offset: number, length: number];

export interface PlaceRequest {
  readonly token?: string | undefined;
  readonly wanted: readonly WantedPlace[];
}

/** Whole blocks of one segment, which have the wanted bytes from `skipBytes` on. */
export interface Extent {
  /** An index of `stamps`. */
  readonly region: number;
  readonly position: number;
  readonly lengthBytes: number;
  readonly skipBytes: number;
  readonly wantedBytes: number;
  /** CRC32C of each block. */
  readonly checksums: readonly number[];
}

export interface PlaceResponse {
  /** For each wanted range. Null: it has to be asked for at the REST port. */
  readonly places: readonly (readonly Extent[] | null)[];
  /**
   * The lease of each region: the first bytes of its index log, in hex. A peer removes them before it writes
   * over a segment. Two descriptors come for each: of the region, and of that log.
   */
  readonly stamps: readonly string[];
}

/** A message fits into the buffer of a socket, so it is sent by one call that does not wait. */
export const PLACE_LIMITS = {
  messageBytes: 96 * 1024,
  rangeCount: 256,
  /** Of all ranges of a request. */
  wantedBytes: 64 * 1024 * 1024,
  regionCount: 32,
} as const;

/** The `sun_path` of a socket. An abstract name fills it, because versions of Node differ on a shorter one. */
export function socketPathOf(socket: string): string {
  return socket.startsWith('@') ? `\0${socket.slice(1)}`.padEnd(SOCKET_PATH_BYTES, '\0') : socket;
}

export const SOCKET_PATH_BYTES = 108;
