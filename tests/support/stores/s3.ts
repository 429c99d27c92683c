/** The sample store as a {@link StoreServer}, with a checksum of each object. */
import { ExtraSum } from '../../../src/base/io/running-sum.ts';
import { ObjectSet } from '../../../src/cli/sample/object-set.ts';
import { errorReply } from '../../../src/cli/sample/s3-response.ts';
import { startSampleStore, type SampleStoreOptions } from '../../../src/cli/sample/sample-store.ts';
import { freePort } from '../free-port.ts';
import type { StoreServer } from './store-server.ts';

/**
 * @param prefix of all keys: empty, or with a slash at its end
 * @param sumKind `md5`: an object has no checksum, and its MD5 as its ETag
 */
export async function startS3(
  prefix: string,
  sumKind: 'crc32c' | 'crc64nvme' | 'md5' = 'crc32c',
): Promise<StoreServer> {
  const objects = new ObjectSet();
  const contents = new Map<string, { readonly bytes: Buffer; readonly sum: string }>();
  let sentBytes = 0;
  let requestCount = 0;
  let throttledCount = 0;
  let throttledUntilMs = 0;
  const options: SampleStoreOptions = {
    bucket: 'bucket',
    port: await freePort(),
    objects,
    contentOf: ({ key }, offset, length) => {
      sentBytes += length;
      return [contents.get(key)!.bytes.subarray(offset, offset + length)];
    },
    ...(sumKind !== 'md5' && {
      checksums: ({ key }) => ({
        algorithm: sumKind,
        type: 'FULL_OBJECT',
        value: contents.get(key)!.sum,
      }),
    }),
    intercept: (request, proceed) => {
      requestCount++;
      const waitMs = throttledUntilMs - performance.now();
      if (waitMs <= 0) return proceed();
      throttledCount++;
      const reply = errorReply(request, 503, 'SlowDown', 'Reduce your request rate.');
      return {
        ...reply,
        headers: { ...reply.headers, 'retry-after': String(Math.ceil(waitMs / 1000)) },
      };
    },
  };
  let server = await startSampleStore(options);
  return {
    mount: `s3://bucket,endpoint=${server.endpoint},region=us-east-1,credentials=anonymous`,
    env: {},
    get requestCount() {
      return requestCount;
    },
    root: `s3://bucket/${prefix}`.slice(0, -1),
    put: async (key, given) => {
      const bytes = Buffer.from(given);
      const running = new ExtraSum(sumKind);
      running.update(bytes);
      const sum = running.result();
      contents.set(prefix + key, { bytes, sum: Buffer.from(sum, 'hex').toString('base64') });
      objects.put(prefix + key, bytes.length, sumKind === 'md5' ? sum : undefined);
    },
    delete: async (key) => void objects.delete(prefix + key),
    stop: () => server.close(),
    start: async () => void (server = await startSampleStore(options)),
    get sentBytes() {
      return sentBytes;
    },
    damage: (key) => {
      const { bytes } = contents.get(prefix + key)!;
      bytes[bytes.length >> 1]! ^= 1;
    },
    throttle: (seconds) => {
      throttledUntilMs = performance.now() + seconds * 1000;
    },
    get throttledCount() {
      return throttledCount;
    },
    [Symbol.asyncDispose]: () => server.close(),
  };
}
