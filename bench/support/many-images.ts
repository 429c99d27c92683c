/** A sample store with any number of objects in one directory, which are computed and never stored. */
import { EPOCH_MS, type VirtualObject } from '../../src/cli/sample/object-set.ts';
import { startSampleStore } from '../../src/cli/sample/sample-store.ts';

export const IMAGES_ROOT = 's3://bench/data';

export function imageKey(index: number): string {
  return `data/image-${String(index).padStart(9, '0')}.jpg`;
}

export async function startImages(
  count: number,
  sizeBytes: number,
): Promise<AsyncDisposable & { readonly mount: string }> {
  const indexOf = (key: string): number => Number(/(\d{9})\.jpg$/.exec(key)?.[1] ?? Number.NaN);
  const objectOf = (key: string): VirtualObject => ({
    key,
    sizeBytes,
    version: 1,
    mtimeMs: EPOCH_MS,
  });
  const store = await startSampleStore({
    bucket: 'bench',
    port: 0,
    objects: {
      find: (key) => (indexOf(key) < count ? objectOf(key) : undefined),
      *following(after) {
        const first = after < imageKey(0) ? 0 : indexOf(after) + 1;
        for (let index = first; index < count; index++) yield objectOf(imageKey(index));
      },
    },
  });
  return {
    mount: `s3://bench,endpoint=${store.endpoint},region=us-east-1,credentials=anonymous`,
    [Symbol.asyncDispose]: () => store[Symbol.asyncDispose](),
  };
}
