/** A thread of readers for `ringload bench`. It reads ranges again and again, and drops their bytes. */
import { closeSync, constants, openSync, readSync } from 'node:fs';
import { parentPort } from 'node:worker_threads';
import { errorText } from '../../base/errors.ts';
import type { Endpoint } from '../../base/net/endpoint.ts';
import { connectSocket } from '../../base/net/io/client-socket.ts';
import { HttpConnection } from '../../base/net/io/http-connection.ts';
import { KIB, MIB } from '../../base/units.ts';

export type Reads =
  | { readonly endpoint: Endpoint; readonly heads: readonly string[] }
  | { readonly files: readonly { path: string; offset: number; length: number }[] };

export interface ReadOrder {
  readonly reads: Reads;
  /** For each reader, where it begins among the ranges, from 0 to 1. A thread has one reader of files. */
  readonly starts: readonly number[];
  readonly tally: ReaderCounters;
}

/** Counters of one word each, which all threads share. */
export type ReaderCounters = Readonly<Record<'bytes' | 'begunReaders' | 'isOver', BigInt64Array>>;

interface Meter {
  readonly add: (bytes: number) => void;
  readonly isOver: () => boolean;
}

const buffer = Buffer.allocUnsafeSlow(MIB);
const SCRATCH = { firstBytes: 128 * KIB, collectedMaxBytes: 128 * KIB };

function* cycle<T>(all: readonly T[], start: number): Generator<T> {
  yield* all.slice(Math.floor(start * all.length));
  while (all.length > 0) yield* all;
}

/** Direct reads reach the daemon each time, and leave the pages of other programs alone. */
function readFiles(
  ranges: Iterable<{ path: string; offset: number; length: number }>,
  meter: Meter,
): void {
  for (const { path, offset, length } of ranges) {
    const fd = openSync(path, constants.O_RDONLY | constants.O_DIRECT);
    try {
      for (let done = 0; done < length;) {
        const count = readSync(fd, buffer, 0, Math.min(MIB, length - done), offset + done);
        if (count === 0) throw new Error(`${path} has become shorter`);
        done += count;
        meter.add(count);
        if (meter.isOver()) return;
      }
    } finally {
      closeSync(fd);
    }
  }
}

/**
 * Reads until the time is over, but never hangs up before a response has begun. A busy peer might otherwise
 * handle that request after the run has dropped its sample, and would fetch the segment into its cache again.
 */
async function readHttp(endpoint: Endpoint, heads: Iterable<string>, meter: Meter): Promise<void> {
  const open = () =>
    new HttpConnection(
      '',
      (reader) => connectSocket(endpoint, reader),
      SCRATCH,
      () => undefined,
    );
  let connection = open();
  let isInBody = false;
  const timer = setInterval(() => {
    if (isInBody && meter.isOver()) connection.close('the time is over');
  }, 50);
  try {
    for (const head of heads) {
      if (meter.isOver()) return;
      isInBody = false;
      await get(connection, head, meter, () => (isInBody = true));
      if (connection.mayReuse) connection.rest();
      else {
        connection.close('the peer ends it');
        connection = open();
      }
    }
  } catch (thrown) {
    if (!meter.isOver()) throw thrown;
  } finally {
    clearInterval(timer);
    connection.close('the reader has ended');
  }
}

function get(
  connection: HttpConnection,
  request: string,
  meter: Meter,
  onHead: () => void,
): Promise<void> {
  return new Promise((done, reject) => {
    connection.begin(request, {
      streams: ({ status }) => status === 206,
      reject,
      resolve: ({ head, bodyBytes, rest }) => {
        onHead();
        let missingBytes = bodyBytes;
        const took = ({ length }: Buffer): boolean => {
          meter.add(length);
          missingBytes -= length;
          if (missingBytes <= 0) done();
          return missingBytes > 0;
        };
        const room = () => (missingBytes > 0 ? buffer : undefined);
        if (head.status !== 206)
          reject(new Error(`HTTP ${head.status} ${rest.toString().slice(0, 300)}`));
        else if (took(rest))
          connection.flow({ room, took, broke: (reason) => reject(new Error(reason)) });
      },
    });
  });
}

async function read({ reads, tally }: ReadOrder, start: number): Promise<void> {
  let hasBegun = false;
  const meter: Meter = {
    add: (bytes) => {
      Atomics.add(tally.bytes, 0, BigInt(bytes));
      if (!hasBegun) Atomics.add(tally.begunReaders, 0, 1n);
      hasBegun = true;
    },
    isOver: () => Atomics.load(tally.isOver, 0) > 0n,
  };
  if ('files' in reads) readFiles(cycle(reads.files, start), meter);
  else await readHttp(reads.endpoint, cycle(reads.heads, start), meter);
}

// The response is the first failure, if there is one.
parentPort?.on('message', (order: ReadOrder) => {
  Promise.all(order.starts.map((start) => read(order, start))).then(
    () => parentPort?.postMessage(undefined),
    (thrown: unknown) => parentPort?.postMessage(errorText(thrown)),
  );
});
