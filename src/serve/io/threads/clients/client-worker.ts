/** A thread that serves clients and leaves every decision to the main thread. */
import { workerData } from 'node:worker_threads';
import type { ClientThreadOptions } from '../thread-messages.ts';
import { Dispatcher } from './dispatcher.ts';

new Dispatcher(workerData as ClientThreadOptions).listen();
