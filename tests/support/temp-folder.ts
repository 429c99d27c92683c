/** Folders of a test's own, which go with it. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';

export interface TempFolder extends AsyncDisposable {
  readonly path: string;
}

/** Gone at the end of the block: `await using folder = await tempFolder()`. */
export async function tempFolder(name = 'test'): Promise<TempFolder> {
  const path = await mkdtemp(join(tmpdir(), `ringload-${name}-`));
  return {
    path,
    [Symbol.asyncDispose]: () => rm(path, { recursive: true, force: true, maxRetries: 3 }),
  };
}

/** Gone only after the teardowns that the test adds later, which may stop what writes into it. */
export async function testFolder(t: ExecutionContext, name?: string): Promise<{ path: string }> {
  const folder = await tempFolder(name);
  t.teardown(() => folder[Symbol.asyncDispose]());
  return { path: folder.path };
}
