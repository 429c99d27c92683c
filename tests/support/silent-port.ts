/** An address that neither takes a connection nor refuses it: Linux drops a SYN while the queue is full. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { Worker } from 'node:worker_threads';

/** The thread sleeps, so it accepts nothing. */
const LISTENER = `
const { parentPort, workerData } = require('node:worker_threads');
require('node:net').createServer().listen({ ...workerData, backlog: 1 }, () => {
  parentPort.postMessage('listens');
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
});`;

export async function silentPort(host: string, port: number): Promise<AsyncDisposable> {
  const thread = new Worker(LISTENER, { eval: true, workerData: { host, port } });
  await once(thread, 'message');
  // The queue holds one more than the backlog.
  const queued = [connect(port, host), connect(port, host)];
  await Promise.all(queued.map((socket) => once(socket, 'connect')));
  return {
    async [Symbol.asyncDispose]() {
      for (const socket of queued) socket.destroy();
      await thread.terminate();
    },
  };
}
