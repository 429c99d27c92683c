/** A reading thread of the daemon: see `read-pool.ts`. */
import { parentPort, workerData } from 'node:worker_threads';
import { POOL_FORMAT, type ReadThreadData, type ToReadThread } from './pool-memory.ts';
import { ThreadRequests } from './thread-requests.ts';

const data = workerData as ReadThreadData;
if (data.format !== POOL_FORMAT)
  throw new Error('the program has changed since the daemon started');
const requests = new ThreadRequests(data, (message) => parentPort?.postMessage(message));

parentPort?.on('message', (message: ToReadThread) => {
  if ('access' in message) requests.learn(message.access, message.names);
  else requests.readDevice('readsDevice' in message && message.readsDevice);
  // A handle closes at the end of a turn.
  if ('ends' in message) setTimeout(() => process.exit());
});
parentPort?.postMessage({});
