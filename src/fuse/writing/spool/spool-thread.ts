/** A thread of the daemon that puts the bytes of writes into the spool, and sends them from there to peers. */
import { readSync, writeSync } from 'node:fs';
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { RingloadError, toWireError } from '../../../base/errors.ts';
import { continueCrc32c, foldingMemory } from '../../../cache/io/checksums/folding-memory.ts';
import { type ExchangeLimits, Exchanger, type PeerRequest } from '../../../client/exchange.ts';
import { payloadBytes } from '../../kernel/payloads.ts';
import { hasAsOutput } from '../../kernel/processes.ts';
import { Lender } from './lender.ts';
import { PART_BYTES, spoolError, TASKS_FORMAT } from './spool-tasks.ts';
import type {
  SpooledBytes,
  SpoolTasks,
  SpoolThreadData,
  TaskEnd,
  TaskOrder,
} from './spool-tasks.ts';

/** It stays in the processor's cache between its two copies. */
const PIECE_BYTES = 512 * 1024;
/**
 * Linux gives a write one block of memory of its size. Large free blocks are the ones that a virtual machine
 * returns to its host, and they take several times as long to fill.
 */
const WRITE_MAX_BYTES = 64 * 1024;
/** A shorter body is sent faster than it is lent. */
const UNLENT_MAX_BYTES = 2 * 1024 * 1024;

const { format, ca } = workerData as SpoolThreadData;
if (format !== TASKS_FORMAT) throw new Error('the program has changed since the daemon started');
const port = parentPort as MessagePort;
const exchanger = new Exchanger({ ca, connectionMaxCount: Infinity });
const scratch = foldingMemory(PIECE_BYTES);
/** Memory for the requests under way. */
const spares: Buffer[] = [];
let lender: Lender | undefined;

const tasks: SpoolTasks = {
  write(fd, source, offset, length, question) {
    const isOutput = question !== undefined && hasAsOutput(question.threadId, question);
    const firstBytes = Math.min(length, PART_BYTES - (offset % PART_BYTES));
    const write = (from: number, end: number): number => {
      let crc = 0;
      for (let at = from; at < end; at += PIECE_BYTES) {
        const room = scratch.subarray(0, end - at);
        const piece =
          typeof source === 'number'
            ? payloadBytes(source, room)
            : source.subarray(at, at + room.length);
        crc = continueCrc32c(piece, crc);
        for (let done = 0; done < piece.length;) {
          const count = Math.min(WRITE_MAX_BYTES, piece.length - done);
          done += writeSync(fd, piece, done, count, offset + at + done);
        }
      }
      return crc;
    };
    return onDisk(() => [write(0, firstBytes), write(firstBytes, length), isOutput]);
  },

  sum(bytes) {
    let crc = 0;
    for (const piece of piecesOf(bytes, scratch)) crc = continueCrc32c(piece, crc);
    return crc;
  },

  send({ origin, isLocal }, request, bytes, waitMs, end) {
    const left = new AbortController();
    const changed = Promise.resolve(Atomics.waitAsync(end, 0, 0).value);
    void changed.then(() => Atomics.load(end, 0) === 1 && left.abort());
    const limits = { headersTimeoutMs: waitMs, bodyTimeoutMs: waitMs, signal: left.signal };
    const send = (loan?: string): Promise<unknown> => {
      if (loan === undefined) return sendBytes(origin, request, bytes, limits);
      const target = `${request.target}&loan=${loan}&length=${bytes.length}`;
      return exchanger.sendForJson(origin, { ...request, target }, limits);
    };
    const lends = isLocal && !bytes.head && bytes.length > UNLENT_MAX_BYTES;
    const sending = lends ? (lender ??= new Lender()).send(origin, bytes, send) : send();
    return sending.finally(() => Atomics.notify(end, 0));
  },
};

async function sendBytes(
  origin: string,
  request: PeerRequest,
  bytes: SpooledBytes,
  limits: ExchangeLimits,
): Promise<unknown> {
  const memory = spares.pop() ?? Buffer.allocUnsafeSlow(PIECE_BYTES);
  const pieces = piecesOf(bytes, memory);
  const stream = { pieces, sizeBytes: (bytes.head?.length ?? 0) + bytes.length };
  try {
    const result = await exchanger.sendForJson(origin, { ...request, stream }, limits);
    spares.push(memory);
    return result;
  } finally {
    // A refusal may come before the last piece, and the file may be closed after this task.
    pieces.return();
  }
}

function* piecesOf(
  { head, fd, offset, length }: SpooledBytes,
  memory: Buffer,
): Generator<Uint8Array, void> {
  if (head) yield head;
  for (let at = 0; at < length;) {
    const count = onDisk(() =>
      readSync(fd, memory, 0, Math.min(memory.length, length - at), offset + at),
    );
    if (count === 0) throw new RingloadError('data_dir_io', 'a file of the spool ends early');
    at += count;
    yield memory.subarray(0, count);
  }
}

function onDisk<T>(call: () => T): T {
  try {
    return call();
  } catch (thrown) {
    throw spoolError(thrown);
  }
}

async function run([id, name, ...given]: TaskOrder): Promise<void> {
  const all: Record<keyof SpoolTasks, (...given: never[]) => unknown> = tasks;
  try {
    port.postMessage([id, await all[name](...(given as never[]))] satisfies TaskEnd);
  } catch (thrown) {
    port.postMessage([id, undefined, toWireError(thrown)] satisfies TaskEnd);
  }
}

port.on('message', (order: TaskOrder) => void run(order));
port.postMessage([0] satisfies TaskEnd);
