/** A thread that serves clients and leaves every decision to the main thread. It makes batches. */
import { workerData } from 'node:worker_threads';
import { threadBatchBody, type BatchOrder } from '../../src/http/rest/doors/batch.ts';
import { Dispatcher } from '../../src/read/server/io/threads/clients/dispatcher.ts';
import { SourceFiles } from '../../src/read/server/io/threads/sending/source-files.ts';
import type { ClientThreadOptions } from '../../src/read/server/io/threads/thread-messages.ts';
import type { ThreadEngine } from '../../src/read/read-plan.ts';

const nothing = (): undefined => undefined;
const engine: ThreadEngine = {
  ...{ plan: nothing, posted: nothing, onNews: nothing, onAdvice: nothing, takeReport: nothing },
  produce: (order, request, recycle) =>
    threadBatchBody(order as BatchOrder, nothing, request, recycle),
};
const options = workerData as ClientThreadOptions;
const files = new SourceFiles(options.openFileMaxCount, () => performance.now());
new Dispatcher(options, { engine, files }).listen();
