/**
 * What a peer and a folder on its host say over their local socket: one line of JSON for each message, and
 * one message under way at a time. The client begins with the challenge of an offer, and the peer responds
 * with its proof. Then each request gets places.
 *
 * A client gets places before it reads, and keeps them. It asks for the descriptors of a region when it lacks
 * them, and reports what it has read. The peer closes its connection when rights change.
 */
import { invalidArgument } from '../errors.ts';

/** From the REST port. Anybody could have made a socket of that name: only the peer knows the proof. */
export interface PlaceOffer {
  /** A path, or `@` and an abstract name. */
  readonly socket: string;
  readonly challenge: string;
  readonly proof: string;
  /** `host:port` of the peer, if it is a guest. */
  readonly guest?: string;
  /** The caller's token gets no places at this socket. */
  readonly isRefused?: boolean;
}

export type WantedPlace = readonly [path: string, version: string, offset: number, length: number];

export type ReadPlace = readonly [path: string, entry: number, byteCount: number];

export interface PlaceRequest {
  readonly token?: string | undefined;
  readonly wanted: readonly WantedPlace[];
  /** A client that does not keep places is refused, and reads at the REST port. */
  readonly keeps: true;
  /** Nobody waits for these places, so the peer gives only those that it has at hand. */
  readonly isListing?: boolean;
  /** The stamps of regions whose descriptors are wanted. */
  readonly open?: readonly string[];
  readonly read?: readonly ReadPlace[];
}

/** Whole blocks of one segment, which have the wanted bytes from `skipBytes` on. */
export interface BlockRange {
  /** An index of `stamps`. */
  readonly region: number;
  readonly position: number;
  readonly lengthBytes: number;
  readonly skipBytes: number;
  readonly wantedBytes: number;
  /** CRC32C of each block. */
  readonly checksums: readonly number[];
  /** The number of the segment in the peer's index, for the report of a read. */
  readonly entry?: number;
}

export interface PlaceResponse {
  /** For each wanted range. Null: it has to be asked for at the REST port. */
  readonly places: readonly (readonly BlockRange[] | null)[];
  /**
   * The stamp of each region: the first bytes of its index log, in hex. A peer removes them before it writes
   * over a segment.
   */
  readonly stamps: readonly string[];
  /** The stamps for which two descriptors come: of the region, and of its log. */
  readonly opened: readonly string[];
}

/** A message fits into the buffer of a socket, so it is sent by one call that does not wait. */
export const PLACE_LIMITS = {
  messageBytes: 96 * 1024,
  rangeCount: 256,
  /** Of all ranges of a request. */
  wantedBytes: 64 * 1024 * 1024,
  regionCount: 128,
  /** Regions whose descriptors come with one response. */
  openCount: 32,
} as const;

export const STAMP_BYTES = 64;

const LINE_FEED = 10;

/** Joins the pieces in which a message arrives. */
export class LineJoiner {
  readonly #maxBytes: number;
  #pieces: Buffer[] = [];
  #heldBytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** @returns the line, if the piece ends it @throws invalid_argument */
  add(piece: Buffer): string | undefined {
    this.#heldBytes += piece.length;
    if (this.#heldBytes > this.#maxBytes) {
      throw invalidArgument(`a message has more than ${this.#maxBytes} bytes`);
    }
    this.#pieces.push(Buffer.from(piece));
    if (piece.at(-1) !== LINE_FEED) return undefined;
    this.#heldBytes = 0;
    return Buffer.concat(this.#pieces.splice(0)).toString();
  }
}

/** @throws invalid_argument if it is no request within the limits */
export function readPlaceRequest(line: string): PlaceRequest {
  const request = jsonIn(line);
  const { token = '', wanted, keeps, open = [], read = [] } = fieldsOf(request);
  const isSound =
    keeps === true &&
    typeof token === 'string' &&
    isListOf(open, isStamp) &&
    open.length <= PLACE_LIMITS.openCount &&
    isListOf(read, isReadPlace) &&
    isListOf(wanted, isWantedPlace) &&
    wanted.length <= PLACE_LIMITS.rangeCount &&
    wanted.reduce((sum, [, , , length]) => sum + length, 0) <= PLACE_LIMITS.wantedBytes;
  if (!isSound) throw invalidArgument('the request for places is not valid');
  return request as PlaceRequest;
}

/** At the REST port, a mount gets the bytes of short ranges from the same places. */
export const RANGES_TARGET = '/v1/files/ranges?wanted=';
export const RANGES_LIMITS = { count: 64, bytes: 1024 * 1024 } as const;

/** @param text JSON in base64url @throws invalid_argument */
export function readWantedRanges(text: string): WantedPlace[] {
  const { count, bytes } = RANGES_LIMITS;
  const wanted = jsonIn(
    Buffer.from(text, 'base64url').toString(),
    'parameter wanted is no JSON in base64url',
  );
  const isSound = isListOf(wanted, isWantedPlace) && wanted.length > 0 && wanted.length <= count;
  if (isSound && wanted.reduce((sum, [, , , length]) => sum + length, 0) <= bytes) return wanted;
  throw invalidArgument(
    `parameter wanted must list 1 to ${count} of [path, version, offset, length], with at most ${bytes} bytes together`,
  );
}

/** @throws invalid_argument if it is no response within the limits */
export function readPlaceResponse(line: string): PlaceResponse {
  const response = jsonIn(line);
  const { places, stamps, opened } = fieldsOf(response);
  const isSound =
    isListOf(opened, isStamp) &&
    isListOf(stamps, isStamp) &&
    stamps.length <= PLACE_LIMITS.regionCount &&
    Array.isArray(places) &&
    places.every(
      (place) =>
        place === null ||
        (isListOf(place, isExtent) && place.every(({ region }) => region < stamps.length)),
    );
  if (!isSound) throw invalidArgument('the response with places is not valid');
  return response as PlaceResponse;
}

function isWantedPlace(value: unknown): value is WantedPlace {
  const [path, version, offset, length] = Array.isArray(value) ? (value as unknown[]) : [];
  const isNamed = typeof path === 'string' && typeof version === 'string';
  return isNamed && isCount(offset) && isCount(length) && length > 0;
}

function isReadPlace(value: unknown): value is ReadPlace {
  const [path, entry, byteCount] = Array.isArray(value) ? (value as unknown[]) : [];
  return typeof path === 'string' && isCount(entry) && entry < 2 ** 31 && isCount(byteCount);
}

function isExtent(value: unknown): value is BlockRange {
  const {
    region,
    position,
    lengthBytes,
    skipBytes,
    wantedBytes,
    checksums,
    entry = 0,
  } = fieldsOf(value);
  if (!isCount(lengthBytes) || !isCount(skipBytes) || !isCount(wantedBytes)) return false;
  // Whole blocks have some more bytes than are wanted.
  const fits =
    skipBytes + wantedBytes <= lengthBytes && lengthBytes <= 2 * PLACE_LIMITS.wantedBytes;
  return (
    fits && isCount(entry) && isCount(region) && isCount(position) && isListOf(checksums, isCount)
  );
}

/** A short one would match other logs. */
function isStamp(value: unknown): value is string {
  return typeof value === 'string' && value.length === 2 * STAMP_BYTES;
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

function isListOf<T>(value: unknown, isItem: (item: unknown) => item is T): value is T[] {
  return Array.isArray(value) && value.every(isItem);
}

function fieldsOf(value: unknown): Partial<Record<string, unknown>> {
  return value ?? {};
}

function jsonIn(line: string, refusal = 'a message is no JSON'): unknown {
  try {
    return JSON.parse(line);
  } catch (cause) {
    throw invalidArgument(refusal, { cause });
  }
}

/**
 * The `sun_path` of a socket. Versions of Node differ on an abstract name that does not fill it, and some refuse
 * the NULs. So a peer makes a name that needs none.
 */
export function socketPathOf(socket: string): string {
  return socket.startsWith('@') ? `\0${socket.slice(1)}`.padEnd(SOCKET_PATH_BYTES, '\0') : socket;
}

export const SOCKET_PATH_BYTES = 108;
