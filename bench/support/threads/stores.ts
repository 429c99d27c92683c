/** The same large files in a bucket, a repository of the hub and a directory. nginx serves the first two. */
import { createHash } from 'node:crypto';
import { link, mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fastFolder } from '../nginx.ts';
import { type Origin, startOrigin } from '../origin.ts';

export const MODEL = 'hf://org/model';
const COMMIT = 'c'.repeat(40);

export interface Stores extends AsyncDisposable {
  readonly origin: Origin;
  /** Has the files. */
  readonly directory: string;
  /** Of all files. */
  readonly bytes: number;
}

export async function startStores(count: number, sizeBytes: number): Promise<Stores> {
  const folder = await fastFolder();
  const origin = await startOrigin({ count, sizeBytes, folder });
  const { directory } = origin;
  const names = Array.from({ length: count }, (_, number) => origin.keyOf(number));
  const first = join(directory, origin.keyOf(0));
  const lfs = {
    oid: createHash('sha256')
      .update(await readFile(first))
      .digest('hex'),
    size: sizeBytes,
  };
  const placeOf = async (path: string): Promise<string> => {
    await mkdir(dirname(join(folder, path)), { recursive: true });
    return join(folder, path);
  };
  const documents = {
    'robots.txt': '',
    'api/models/org/model/revision/main': { id: 'org/model', sha: COMMIT },
    [`api/models/org/model/tree/${COMMIT}`]: names.map((path) => ({
      type: 'file',
      path,
      size: sizeBytes,
      oid: COMMIT,
      lfs,
    })),
  };
  for (const [path, document] of Object.entries(documents))
    await writeFile(await placeOf(path), JSON.stringify(document));
  for (const name of names) await link(first, await placeOf(`org/model/resolve/${COMMIT}/${name}`));
  return {
    origin,
    directory,
    bytes: count * sizeBytes,
    async [Symbol.asyncDispose]() {
      await origin[Symbol.asyncDispose]();
      await rm(folder, { recursive: true });
    },
  };
}
