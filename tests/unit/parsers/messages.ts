/** What peers say to each other, and to a folder on their host. */
import { formatOpened, parseOpened } from '../../../src/base/http/opened-version.ts';
import assert from 'node:assert/strict';
import { randomInt } from '../../../src/base/random.ts';
import { CHECKSUM_BLOCK_BYTES } from '../../../src/cache/segment-cache.ts';
import {
  BATCH_MAX_COUNT,
  formatBatchRequest,
  parseBatchRequest,
} from '../../../src/transfer/peers/batch-request.ts';
import {
  formatSegmentRequest,
  parseSegmentRequest,
} from '../../../src/transfer/peers/segment-request.ts';
import {
  decodeFrame,
  encodeFrame,
  ERROR_MESSAGE_MAX_CHARS,
  type Frame,
} from '../../../src/cluster/links/frames/frame.ts';
import { PartCutter, PartJoiner } from '../../../src/cluster/links/frames/ws-wire.ts';
import { decodeMessage, encodeMessage, MESSAGE_TYPE } from '../../../src/raft/wire-message.ts';
import {
  LineJoiner,
  PLACE_LIMITS,
  readPlaceRequest,
  readPlaceResponse,
  STAMP_BYTES,
} from '../../../src/base/net/places.ts';
import { oneOf, someOf } from '../../support/mutations.ts';
import { drawnName, isCount, JSON_WORDS, type Parser, textOf } from './parser.ts';

export const SEGMENT_TARGET: Parser = {
  words: [
    '&',
    '=',
    '?',
    '.',
    '%',
    '-1',
    '1e3',
    '9'.repeat(16),
    '&m=1',
    '&l=',
    '&f=1',
    'AAAA',
    '\xff',
  ],
  draw(random) {
    const count = (): number => randomInt(random, 2 ** 32);
    if (oneOf(random, [true, false])) {
      const hashes = someOf(random, 4, () => Uint32Array.from({ length: 4 }, count));
      return {
        bytes: Buffer.from(formatBatchRequest(hashes)),
        expected: hashes,
        read(pieces) {
          const read = parseBatchRequest(textOf(pieces));
          assert.ok(!read || (read.length > 0 && read.length <= BATCH_MAX_COUNT));
          return read;
        },
      };
    }
    const key = {
      path: `s3://b/${drawnName(random)}`,
      version: 'v',
      segmentSizeBytes: count(),
      index: 3,
    };
    const expected = {
      key,
      offset: count(),
      length: 5,
      fill: { lengthBytes: 7, fileSizeBytes: count() },
    };
    return {
      bytes: Buffer.from(formatSegmentRequest(expected)),
      expected,
      read(pieces) {
        const request = parseSegmentRequest(textOf(pieces));
        const { offset, length = 0, fill = {} } = request;
        assert.ok([offset, length, request.key.index, ...Object.values(fill)].every(isCount));
        assert.deepEqual(parseSegmentRequest(formatSegmentRequest(request)), request);
        return request;
      },
    };
  },
};

const NESTING_MAX = 5;
const NESTED_WORDS = [1, 2, 3, 4, 5].flatMap((depth) => {
  const nested = '['.repeat(depth) + ']'.repeat(depth);
  return [nested, `${nested},`, `"a":${nested},`];
});
const MESSAGE_MAX_BYTES = 4 * 1024 * 1024;

function depthOf(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 0;
  return 1 + Object.values(value).reduce((most: number, each) => Math.max(most, depthOf(each)), 0);
}

/** Each piece travels as a part. */
export const LINK_FRAME: Parser = {
  words: [...JSON_WORDS, ...NESTED_WORDS],
  takesPieces: true,
  draw(random) {
    const [id, name] = [randomInt(random, 1e9), drawnName(random)];
    const expected = oneOf<Frame>(random, [
      { kind: 'request', id, type: 'job.status', payload: { paths: [[[name]]], id } },
      { kind: 'response', id, payload: [name, null] },
      { kind: 'message', type: 'raft', payload: name },
      { kind: 'error', id, error: { code: 'not_found', message: name, details: { id } } },
      { kind: 'ping', sequence: id },
    ]);
    return {
      bytes: Buffer.from(encodeFrame(expected)),
      expected,
      read(pieces) {
        const joiner = new PartJoiner(MESSAGE_MAX_BYTES);
        let message: Uint8Array | undefined;
        for (const [at, piece] of pieces.entries()) {
          const isLast = at === pieces.length - 1;
          const followed = Buffer.concat([piece, Buffer.alloc(isLast ? 0 : 1)]);
          message = joiner.add(
            new PartCutter(followed, id, piece.length).next() ?? Buffer.alloc(5),
          );
          assert.equal(message !== undefined, isLast);
        }
        const frame = decodeFrame(Buffer.from(message ?? []).toString(), NESTING_MAX);
        assert.ok(depthOf(frame) <= NESTING_MAX && (!('id' in frame) || isCount(frame.id)));
        assert.ok(frame.kind !== 'error' || frame.error.message.length <= ERROR_MESSAGE_MAX_CHARS);
        assert.doesNotThrow(() => encodeFrame(frame));
        return frame;
      },
    };
  },
};

export const RAFT_MESSAGE: Parser = {
  words: JSON_WORDS,
  draw(random) {
    const index = 1 + randomInt(random, 1e6);
    const configuration = {
      voters: [1, 2],
      learners: [3],
      votersOutgoing: [],
      learnersNext: [],
      autoLeave: false,
    };
    const snapshot = oneOf(random, [undefined, { index, term: 4, configuration, data: '{}' }]);
    const entries = snapshot
      ? []
      : someOf(random, 3, (at) => ({
          term: 4,
          index: index + 1 + at,
          type: 0,
          data: drawnName(random),
        }));
    const type = snapshot ? MESSAGE_TYPE.snapshot : MESSAGE_TYPE.append;
    const fields = [
      1,
      type,
      2,
      1,
      5,
      4,
      index,
      9,
      0,
      0,
      null,
      entries.map(Object.values),
      ...(snapshot ? Object.values(snapshot) : []),
    ];
    return {
      bytes: Buffer.from(JSON.stringify(fields)),
      expected: {
        ...{ type, to: 2, from: 1, term: 5, logTerm: 4, index, commit: 9 },
        ...{ reject: false, rejectHint: 0, context: null, entries, snapshot },
      },
      read(pieces) {
        const message = decodeMessage(textOf(pieces));
        if (!message) return undefined;
        const { to, from, term, logTerm, commit, rejectHint } = message;
        assert.ok(
          [to - 1, from - 1, term - 1, logTerm, message.index, commit, rejectHint].every(isCount),
        );
        for (const [at, entry] of message.entries.entries()) {
          assert.ok(entry.index === message.index + 1 + at && entry.term <= term);
        }
        assert.ok(decodeMessage(encodeMessage(message)));
        return message;
      },
    };
  },
};

/** One message is under way at a time, so only the last piece can end it. */
function lineIn(pieces: readonly Buffer[]): string | undefined {
  const whole = Buffer.concat(pieces);
  if (whole.indexOf('\n') < whole.length - 1) return undefined;
  const joiner = new LineJoiner(PLACE_LIMITS.messageBytes);
  const line = pieces.map((piece) => joiner.add(piece)).at(-1);
  assert.ok(line === undefined || whole.length <= PLACE_LIMITS.messageBytes);
  return line;
}

export const PLACE_REQUEST: Parser = {
  words: JSON_WORDS,
  takesPieces: true,
  draw(random) {
    const wanted = someOf(random, 3, () => [
      `s3://b/${drawnName(random)}`,
      'v',
      randomInt(random, 1e12),
      1 + randomInt(random, 1e6),
    ]);
    const keeping = { open: ['0a'.repeat(STAMP_BYTES)], read: [['s3://b/f', 7, 100]] };
    const expected = { ...oneOf(random, [{}, { token: 't' }, keeping]), wanted, keeps: true };
    return {
      bytes: Buffer.from(`${JSON.stringify(expected)}\n`),
      expected,
      read(pieces) {
        const line = lineIn(pieces);
        if (line === undefined) return undefined;
        const request = readPlaceRequest(line);
        assert.ok(request.token === undefined || typeof request.token === 'string');
        assert.ok(request.wanted.length <= PLACE_LIMITS.rangeCount);
        let wantedBytes = 0;
        for (const [path, version, offset, length] of request.wanted) {
          assert.deepEqual([typeof path, typeof version], ['string', 'string']);
          assert.ok(isCount(offset) && isCount(length) && length > 0);
          wantedBytes += length;
        }
        assert.ok(wantedBytes <= PLACE_LIMITS.wantedBytes);
        for (const [path, entry, byteCount] of request.read ?? []) {
          assert.ok(typeof path === 'string' && isCount(entry) && isCount(byteCount));
        }
        return request;
      },
    };
  },
};

export const PLACE_RESPONSE: Parser = {
  words: JSON_WORDS,
  takesPieces: true,
  draw(random) {
    const stamps = someOf(random, 2, (at) => `0${at}`.repeat(STAMP_BYTES));
    const extent = (): unknown => ({
      region: randomInt(random, stamps.length),
      position: randomInt(random, 1e9),
      lengthBytes: CHECKSUM_BLOCK_BYTES,
      skipBytes: randomInt(random, 1000),
      wantedBytes: 1 + randomInt(random, 1000),
      checksums: [randomInt(random, 2 ** 32)],
    });
    const expected = {
      places: someOf(random, 2, () => oneOf(random, [null, someOf(random, 2, extent)])),
      stamps,
      opened: [],
    };
    return {
      bytes: Buffer.from(`${JSON.stringify(expected)}\n`),
      expected,
      read(pieces) {
        const line = lineIn(pieces);
        if (line === undefined) return undefined;
        const response = readPlaceResponse(line);
        assert.ok(response.stamps.length <= PLACE_LIMITS.regionCount);
        assert.ok(response.stamps.every((stamp) => typeof stamp === 'string' && stamp !== ''));
        for (const each of response.places.flatMap((place) => place ?? [])) {
          const { region, position, lengthBytes, skipBytes, wantedBytes, checksums } = each;
          const restBytes = lengthBytes - skipBytes - wantedBytes;
          assert.ok(
            [region, position, skipBytes, wantedBytes, restBytes, ...checksums].every(isCount),
          );
          // The folder allocates what lies around the wanted bytes.
          assert.ok(region < response.stamps.length && lengthBytes <= 2 * PLACE_LIMITS.wantedBytes);
        }
        return response;
      },
    };
  },
};

export const OPENED_VERSION: Parser = {
  words: [' ', '-1', '1e3', '9'.repeat(16), '=', '\xff'],
  draw(random) {
    const expected = {
      sizeBytes: oneOf(random, [1, 2 ** 40]),
      segmentSizeBytes: oneOf(random, [0, 2 ** 23]),
      version: oneOf(random, ['"a-2"', 'W/"ä b"']),
    };
    return {
      bytes: Buffer.from(formatOpened(expected)),
      expected,
      read: (pieces) => parseOpened(Buffer.concat(pieces).toString('latin1')),
    };
  },
};
