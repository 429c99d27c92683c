/** Loaded into a peer by `--import`: the package koffi is missing, and SIGUSR2 ends the serving threads. */
import Module from 'node:module';
import { BroadcastChannel, isMainThread, workerData } from 'node:worker_threads';

const loader = Module as unknown as { _load(name: string, ...more: unknown[]): unknown };
const load = loader._load.bind(loader);
loader._load = (name, ...more) => {
  if (name === 'koffi') throw new Error("Cannot find module 'koffi'");
  return load(name, ...more);
};

const channel = new BroadcastChannel('end the serving threads');
channel.unref();
if (isMainThread) {
  process.on('SIGUSR2', () => {
    channel.postMessage('end');
  });
} else if ((workerData as { doors?: unknown } | null)?.doors)
  channel.onmessage = () => process.exit(1);
