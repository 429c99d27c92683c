/** Writes that succeed and change nothing, for tests of routes. */
import type { Writes, Written } from '../../src/write/objects/writes.ts';

const written = (): Promise<Written> => Promise.resolve({ fields: [] });

export const FAKE_WRITES: Writes = {
  check: () => undefined,
  collect: () => Promise.resolve(new Uint8Array()),
  write: written,
  findSource: (path) => Promise.resolve({ path, sizeBytes: 1, version: 'v', mtimeMs: 0 }),
  copy: written,
  delete: written,
  deleteAll: () => Promise.resolve({ errors: [] }),
  beginUpload: () => Promise.resolve('upload'),
  completeUpload: written,
  abortUpload: () => Promise.resolve(),
  listParts: () => Promise.resolve({ parts: [] }),
};
