/** The frames of batches: files for a folder, and segments for a peer. */
import assert from 'node:assert/strict';
import { crc32c } from '@node-rs/crc32';
import { FRAME_HEAD_BYTES, writeFrameHead } from '../../../src/base/http/frames.ts';
import { randomInt } from '../../../src/base/random.ts';
import { BatchBody } from '../../../src/client/batch-body.ts';
import { BatchSink } from '../../../src/transfer/io/lanes/batch-sink.ts';
import { PART } from '../../../src/transfer/io/lanes/lane-orders.ts';
import { PageBuffers } from '../../../src/transfer/io/lanes/page-buffers.ts';
import { TargetFiles } from '../../../src/transfer/io/lanes/target-files.ts';
import { copyInto } from '../../../src/transfer/io/lanes/target-sink.ts';
import { FRAMES } from '../../../src/contract/batch-formats.ts';
import { inPieces, oneOf, someOf } from '../../support/mutations.ts';
import { drawnBytes, type Parser } from './parser.ts';
import { paddedBytesOf } from '../../../src/cache/regions/layout.ts';

const LENGTH_WORDS = ['\0', '\0\0\0\0', '\x01', '\x80', '\xff\xff\xff\x7f', '\xff\xff\xff\xff'];

function lengthOf(pieces: readonly Buffer[]): number {
  return pieces.reduce((sum, { length }) => sum + length, 0);
}

export const BATCH_FOR_FOLDER: Parser = {
  words: [
    ...LENGTH_WORDS,
    `\0\0\0\x04${'\0'.repeat(8)}null`,
    '\r\n',
    '\n',
    '0\r\n',
    'ffffffff',
    ';',
    '"',
  ],
  takesPieces: true,
  draw(random) {
    const sent = someOf(random, 3, () => ({
      version: oneOf(random, ['v1', 'v1', 'v2']),
      content: drawnBytes(random, oneOf(random, [0, 1, 30])),
    }));
    const frames = Buffer.concat([
      ...sent.flatMap(({ version, content }) => [
        FRAMES.head({ name: 'à', length: content.length, version, mtimeMs: 0 }),
        content,
      ]),
      FRAMES.end,
    ]);
    const isChunked = oneOf(random, [true, false]);
    const chunks = inPieces(frames, random).map(
      (chunk) => `${chunk.length.toString(16)}\r\n${chunk.toString('latin1')}\r\n`,
    );
    return {
      bytes: isChunked ? Buffer.from(`${chunks.join('')}0\r\nA: b\r\n\r\n`, 'latin1') : frames,
      expected: sent.map(({ version, content }) => version === 'v1' && content),
      read(pieces) {
        const got: (Buffer | false)[] = [];
        const files = sent.map(({ content }, index) => {
          const bytes = Buffer.alloc(content.length);
          const done = (isFilled: boolean): void =>
            assert.equal(got.push(isFilled && bytes), index + 1);
          return { node: { version: 'v1' }, bytes, done };
        });
        const body = new BatchBody(files, isChunked ? Infinity : lengthOf(pieces));
        for (const piece of pieces) body.take(piece);
        return body.isComplete ? got : undefined;
      },
    };
  },
};

/** Keeps what is written, by its position. */
class WrittenPieces extends TargetFiles {
  readonly written = new Map<number, Buffer>();

  override write(_path: string, bytes: Uint8Array, position: number): Promise<void> {
    this.written.set(position, Buffer.from(bytes));
    return Promise.resolve();
  }
}

const buffers = new PageBuffers();

export const BATCH_FOR_PEER: Parser = {
  words: LENGTH_WORDS,
  takesPieces: true,
  draw(random) {
    // A frame does not name its segment, so only lengths that differ show a frame in the wrong place.
    const segments = someOf(random, 4, (index) => ({
      content: drawnBytes(random, 10 * index + 1 + randomInt(random, 10)),
      form: oneOf(random, ['sent', 'sent', 'absent', 'given up']),
    }));
    const frames = segments.flatMap(({ content, form }) => {
      const [head, bytes] = [
        Buffer.alloc(FRAME_HEAD_BYTES),
        form === 'absent' ? Buffer.alloc(0) : content,
      ];
      writeFrameHead(head, 0, {
        lengthBytes: bytes.length,
        crc32c: crc32c(bytes),
        isAbsent: form !== 'sent',
      });
      return [head, bytes];
    });
    const targets = segments.map(({ content: { length } }, index) => ({
      path: 'region',
      offset: 100 * index,
      length,
      ownsPages: false,
      isDirect: false,
    }));
    return {
      bytes: Buffer.concat(frames),
      expected: segments.map(({ form }) => form === 'sent'),
      async read(pieces) {
        const files = new WrittenPieces('off', 1);
        const sink = new BatchSink(targets, { buffers, files });
        if (!sink.takes(lengthOf(pieces))) return undefined;
        for (const piece of pieces) await copyInto(sink, piece);
        assert.ok(sink.isFull);
        await sink.finish();
        for (const [position, { length }] of files.written) {
          assert.equal(length, paddedBytesOf(targets[position / 100]!.length));
        }
        return Array.from(sink.facts().states!, (state, index) => {
          if (state === PART.stored)
            assert.deepEqual(
              files.written.get(100 * index),
              Buffer.concat([segments[index]!.content], paddedBytesOf(targets[index]!.length)),
            );
          return state === PART.stored;
        });
      },
    };
  },
};
