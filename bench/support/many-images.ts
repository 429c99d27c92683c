/** A sample store with any number of objects, which are computed and never stored. A PUT makes the next version. */
import { EPOCH_MS, type VirtualObject } from '../../src/cli/sample/object-set.ts';
import { startBucket } from './bucket.ts';

export const IMAGES_ROOT = 's3://bench/data';

function imageKey(index: number): string {
  return `data/image-${String(index).padStart(9, '0')}.jpg`;
}

interface Images extends AsyncDisposable {
  readonly mount: string;
  pathOf(index: number): string;
  /** Gives ten objects, which lie far apart, their next version. */
  changeTen(): void;
  /** The store responds to nothing until the result is called. */
  hang(): () => void;
}

/** @param directoryCount objects of each subdirectory. Default: all lie in one directory. */
export async function startImages(
  count: number,
  sizeBytes: number,
  directoryCount = Infinity,
): Promise<Images> {
  let [version, resumed] = [1, Promise.resolve()];
  const keyOf = (index: number): string => {
    const directory = String(Math.floor(index / directoryCount)).padStart(8, '0');
    return imageKey(index).replace('/', directoryCount === Infinity ? '/' : `/n${directory}/`);
  };
  const writeCounts = new Map<string, number>();
  const objectOf = (index: number): VirtualObject => ({
    key: keyOf(index),
    sizeBytes,
    version:
      (index % Math.ceil(count / 10) === 0 ? version : 1) + (writeCounts.get(keyOf(index)) ?? 0),
    mtimeMs: EPOCH_MS,
  });
  const store = await startBucket({
    bucket: 'bench',
    async intercept(request, proceed) {
      await resumed;
      if (request.method !== 'PUT') return proceed();
      writeCounts.set(request.key, (writeCounts.get(request.key) ?? 0) + 1);
      const head = proceed({ ...request, method: 'HEAD', operation: 'head', headers: {} });
      return { status: 200, headers: { etag: head.headers['etag'] ?? '' }, body: [] };
    },
    objects: {
      find(key) {
        const index = Number(/(\d{9})\.jpg$/.exec(key)?.[1] ?? Number.NaN);
        return index < count ? objectOf(index) : undefined;
      },
      *following(after) {
        let first = 0;
        for (let step = 2 ** 30; step >= 1; step /= 2)
          if (first + step <= count && keyOf(first + step - 1) <= after) first += step;
        for (let index = first; index < count; index++) yield objectOf(index);
      },
    },
  });
  return {
    mount: store.mount,
    pathOf: (index) => `s3://bench/${keyOf(index)}`,
    changeTen: () => (version += 1),
    hang() {
      let resume = (): void => undefined;
      resumed = new Promise((resolve) => (resume = resolve));
      return resume;
    },
    [Symbol.asyncDispose]: () => store[Symbol.asyncDispose](),
  };
}
