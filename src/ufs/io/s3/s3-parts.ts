import type { S3Client } from '@aws-sdk/client-s3';
import type { MountConfig, UfsLimits } from '../../mounts.ts';
import type { UnderStoreDependencies } from '../dependencies.ts';
import type { StoreCalls } from '../network/store-calls.ts';
import type { CurrentClient } from './current-client.ts';

/** What an `S3UnderStore` shares with its lister, its readers and its writer. */
export interface S3Parts {
  readonly mount: MountConfig;
  readonly limits: UfsLimits;
  readonly dependencies: UnderStoreDependencies;
  /** Aborted when the store is closed. */
  readonly closing: AbortSignal;
  readonly current: CurrentClient;
  readonly calls: StoreCalls<S3Client>;
  /** Runs a call whose answer fits into memory, with a deadline and retries. */
  readonly document: <T>(
    action: string,
    signal: AbortSignal,
    call: (client: S3Client, signal: AbortSignal) => Promise<T>,
  ) => Promise<T>;
}
