/** A directory as a {@link StoreServer}. While it is stopped, the directory has another name. */
import { mkdir, rename, rm, utimes, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { tempFolder } from '../temp-folder.ts';
import type { StoreServer } from './store-server.ts';

export async function startDirectory(): Promise<StoreServer> {
  const folder = await tempFolder('directory');
  const mount = join(folder.path, 'mount');
  const root = join(mount, 'some/root');
  await mkdir(root, { recursive: true });
  let putCount = 0;
  return {
    mount: `file://${mount}`,
    env: {},
    root: `file://${root}`,
    put: async (key, bytes) => {
      const path = `${root}/${key}`;
      await mkdir(dirname(path), { recursive: true });
      await writeFile(path, bytes);
      // Two writes within one tick of the file system's clock would look the same.
      await utimes(path, ++putCount, putCount);
    },
    delete: (key) => rm(`${root}/${key}`),
    stop: () => rename(mount, `${mount}-away`),
    start: () => rename(`${mount}-away`, mount),
    [Symbol.asyncDispose]: () => folder[Symbol.asyncDispose](),
  };
}
