/** A thread that serves peers and asks the main thread for every segment. */
import { workerData } from 'node:worker_threads';
import { OwnSegments } from '../../src/read/server/io/threads/peers/own-segments.ts';
import { servePeers } from '../../src/read/server/io/threads/peers/serving.ts';
import { SourceFiles } from '../../src/read/server/io/threads/sending/source-files.ts';
import type { PeerThreadOptions } from '../../src/read/server/io/threads/thread-messages.ts';

const nothing = (): undefined => undefined;
const options = workerData as PeerThreadOptions;
servePeers(options, {
  own: new OwnSegments({
    openSegment: nothing,
    openWhole: nothing,
    findRecord: nothing,
    lacks: () => false,
  }),
  files: new SourceFiles(options.openFileMaxCount, () => performance.now()),
});
