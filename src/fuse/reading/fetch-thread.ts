/** A thread of the daemon that receives bytes from peers into shared memory, on its own connections. */
import { parentPort, workerData } from 'node:worker_threads';
import { toWireError } from '../../base/errors.ts';
import { transportError } from '../../client/exchange.ts';
import { Transfers } from '../../client/transfers.ts';
import {
  FETCH_FORMAT,
  type FetchOrder,
  type FetchReport,
  type LeaveOrder,
} from './fetch-messages.ts';

if (workerData !== FETCH_FORMAT)
  throw new Error('the program has changed since the daemon started');
const transfers = new Transfers();

function report(message: FetchReport): void {
  parentPort?.postMessage(message);
}

function bufferOf({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length);
}

async function carryOut(order: FetchOrder): Promise<void> {
  const { transfer } = order;
  const { id } = transfer;
  if ('target' in order) return transfers.range(order.transfer, bufferOf(order.target));
  const areFilled: boolean[] = [];
  const done = (isFilled: boolean): void => {
    if (areFilled.push(isFilled) === 1)
      queueMicrotask(() => report({ id, areFilled: areFilled.splice(0) }));
  };
  return transfers.batch(
    transfer,
    order.files.map(({ node, bytes }) => ({ node, bytes: bufferOf(bytes), done })),
  );
}

parentPort?.on('message', (order: FetchOrder | LeaveOrder) => {
  if ('quietMs' in order) {
    transfers.leave(order.id, order.quietMs);
    return;
  }
  const { id, origin } = order.transfer;
  carryOut(order).then(
    () => report({ id }),
    (thrown: unknown) => report({ id, error: toWireError(transportError(origin, thrown)) }),
  );
});
report({ id: 0 });
