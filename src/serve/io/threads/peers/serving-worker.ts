/** A thread that serves peers and asks the main thread for every segment. */
import { workerData } from 'node:worker_threads';
import type { PeerThreadOptions } from '../thread-messages.ts';
import { servePeers } from './serving.ts';

servePeers(workerData as PeerThreadOptions);
