import test from 'ava';
import { WriteGatherer } from '../../../../../src/transfer/io/lanes/target-files.ts';

/** A disk that writes nothing before it is told to. */
class SlowDisk {
  readonly calls: { readonly position: number; readonly text: string }[] = [];
  #pending: { resolve: () => void; reject: (error: Error) => void }[] = [];

  readonly write = (buffers: readonly Uint8Array[], position: number): Promise<void> => {
    this.calls.push({ position, text: Buffer.concat(buffers).toString() });
    return new Promise((resolve, reject) => this.#pending.push({ resolve, reject }));
  };

  async answer(error?: Error): Promise<void> {
    const pending = this.#pending;
    this.#pending = [];
    for (const { resolve, reject } of pending) {
      if (error) reject(error);
      else resolve();
    }
    await new Promise((resolve) => setImmediate(resolve));
  }
}

test('gatherer: the first write goes at once, what comes meanwhile goes together', async (t) => {
  const disk = new SlowDisk();
  const gatherer = new WriteGatherer(disk.write);
  const writes = [
    gatherer.write(Buffer.from('aa'), 0),
    gatherer.write(Buffer.from('cc'), 4),
    gatherer.write(Buffer.from('bb'), 2),
    gatherer.write(Buffer.from('ff'), 10),
  ];
  t.deepEqual(disk.calls, [{ position: 0, text: 'aa' }]);
  await disk.answer();
  t.deepEqual(disk.calls.slice(1), [
    { position: 2, text: 'bbcc' },
    { position: 10, text: 'ff' },
  ]);
  await disk.answer();
  await Promise.all(writes);
  t.is(disk.calls.length, 3);
});

test('gatherer: pieces stay below a mebibyte', async (t) => {
  const disk = new SlowDisk();
  const gatherer = new WriteGatherer(disk.write);
  const size = 400 * 1024;
  const writes = Array.from({ length: 5 }, (_, number) =>
    gatherer.write(Buffer.alloc(size), number * size),
  );
  await disk.answer();
  t.deepEqual(
    disk.calls.map(({ position, text }) => [position / size, text.length / size]),
    [
      [0, 1],
      [1, 2],
      [3, 2],
    ],
  );
  await disk.answer();
  await Promise.all(writes);
});

test('gatherer: a failure is told to those of its piece, and the next piece is written', async (t) => {
  const disk = new SlowDisk();
  const gatherer = new WriteGatherer(disk.write);
  const first = t.throwsAsync(gatherer.write(Buffer.from('a'), 0), { message: 'no disk' });
  const second = gatherer.write(Buffer.from('b'), 1);
  await disk.answer(new Error('no disk'));
  await first;
  await disk.answer();
  await t.notThrowsAsync(second);
});

test('gatherer: held writes leave with one that is not held, or when they fill a piece', async (t) => {
  const disk = new SlowDisk();
  const gatherer = new WriteGatherer(disk.write);
  const hourMs = 3_600_000;
  const writes = [gatherer.write(Buffer.from('b'), 1, hourMs)];
  await disk.answer();
  t.is(disk.calls.length, 0);
  writes.push(gatherer.write(Buffer.from('a'), 0));
  t.deepEqual(disk.calls, [{ position: 0, text: 'ab' }]);
  const half = Buffer.alloc(512 * 1024);
  writes.push(gatherer.write(half, 2, hourMs));
  await disk.answer();
  t.is(disk.calls.length, 1, 'the end of a write releases nothing that is held');
  writes.push(gatherer.write(half, 2 + half.length, hourMs));
  t.is(disk.calls[1]?.text.length, 2 * half.length);
  await disk.answer();
  await Promise.all(writes);
});

test('gatherer: a held write without neighbours leaves after its time', async (t) => {
  const positions: number[] = [];
  const gatherer = new WriteGatherer((_buffers, at) => Promise.resolve(void positions.push(at)));
  await gatherer.write(Buffer.from('a'), 7, 1);
  t.deepEqual(positions, [7]);
});
