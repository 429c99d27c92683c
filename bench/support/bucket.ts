/** A sample store in this process, with the conditions of the benchmark. nginx ends its TLS. */
import {
  type SampleStore,
  type SampleStoreOptions,
  startSampleStore,
} from '../../src/cli/sample/sample-store.ts';
import { conditions } from './conditions.ts';
import { sampleChecksum } from './contents.ts';
import { startFront } from './nginx.ts';

export interface Bucket extends Pick<SampleStore, 'totals'>, AsyncDisposable {
  readonly endpoint: string;
  /** As `--mount` takes it. */
  readonly mount: string;
}

export async function startBucket(
  options: Omit<SampleStoreOptions, 'checksums' | 'contentOf'>,
): Promise<Bucket> {
  const checksums = conditions().hasChecksum ? sampleChecksum : undefined;
  const store = await startSampleStore({ ...options, checksums });
  const front = await startFront(store.endpoint).catch(async (thrown: unknown) => {
    await store.close();
    throw thrown;
  });
  const { endpoint } = front ?? store;
  return {
    endpoint,
    mount: mountOf(options.bucket, endpoint),
    totals: () => store.totals(),
    async [Symbol.asyncDispose]() {
      await front?.[Symbol.asyncDispose]();
      await store.close();
    },
  };
}

export function mountOf(bucket: string, endpoint: string): string {
  return `s3://${bucket},endpoint=${endpoint},region=us-east-1,credentials=anonymous`;
}
