/** Reads every object of a list once with the `DataLoader` of PyTorch: a worker for each connection. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { promisify } from 'node:util';
import type { PassOptions, PassResult } from './one-pass.ts';

const PYTHON = '.cache/python-package/bin/python';

/** @throws when PyTorch is not installed, or a request failed. */
export async function readOnceByTorch({
  endpoint,
  paths,
  connectionCount,
}: PassOptions): Promise<PassResult> {
  if (!existsSync(PYTHON))
    throw new Error('--torch needs tests/extended/install-torch.sh to be run first');
  const words = ['bench/support/torch-pass.py', new URL(endpoint).host, String(connectionCount)];
  const running = promisify(execFile)(PYTHON, words);
  // A program that ends early tells why by its exit.
  running.child.stdin?.on('error', () => undefined).end(paths.join('\n'));
  return JSON.parse((await running).stdout) as PassResult;
}
