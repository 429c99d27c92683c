/** The lister behind `origin.ts`: its argument is {@link Listed} as JSON; prints its endpoint. */
import { once } from 'node:events';
import type { ObjectSource } from '../../src/cli/sample/object-set.ts';
import { startSampleStore } from '../../src/cli/sample/sample-store.ts';
import { NumberedObjects } from '../../tests/support/sample-objects.ts';
import { s3Checksum } from './contents.ts';

export interface Listed {
  readonly bucket: string;
  readonly prefix: string;
  readonly count: number;
  readonly sizeBytes: number;
  /** What nginx gives to every object. */
  readonly etag: string;
  readonly checksum: string | undefined;
}

const { bucket, etag, checksum, ...shape } = JSON.parse(process.argv[2] ?? '') as Listed;
const numbered = new NumberedObjects(shape);
const objects: ObjectSource = {
  find(key) {
    const object = numbered.find(key);
    return object && { ...object, etag };
  },
  *following(after) {
    for (const object of numbered.following(after)) yield { ...object, etag };
  },
};
const sum = checksum === undefined ? undefined : s3Checksum(() => checksum);

await using store = await startSampleStore({ bucket, objects, checksums: () => sum });
console.log(store.endpoint);
await once(process, 'SIGTERM');
