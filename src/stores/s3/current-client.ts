/**
 * The SDK client that the calls to one mount use. It is replaced when the store names another region,
 * and when the store refuses the credentials, because they may have been rotated. All calls share one
 * retry budget.
 *
 * A wrong region is corrected in the cases in which botocore corrects it. The right one is taken from
 * the refusal, or else from the response to HeadBucket. Only the name of the region is taken: the
 * address that a redirect names is never contacted.
 */
import { HeadBucketCommand, type S3Client } from '@aws-sdk/client-s3';
import { withTimeout } from '../../base/clock.ts';
import type { UfsLimits } from '../../ufs/mounts.ts';
import { parsePath } from '../../ufs/path.ts';
import { RetryBudget, RetryLoop, type Failure } from '../../ufs/retry.ts';
import type { UnderStoreDependencies } from '../kit/dependencies.ts';
import { createSockets, type StoreNetwork, type StoreSockets } from '../kit/sockets.ts';
import type { StoreCalls } from '../kit/store-calls.ts';
import { createS3Client } from './client.ts';
import { classifyS3Failure, mayBeWrongRegion, regionIn, statusOf } from './errors.ts';
import type { S3Mount } from './kind.ts';

const BYTES_PER_EXTRA_RETRY = 16 * 1024 * 1024;
/**
 * Shortest time between two attempts to read the credentials again, if the store accepted no request
 * since the last attempt. A source that fails is left alone for longer than one that has old ones.
 */
const RENEWAL_INTERVAL_MS = 1_000;
const SOURCE_INTERVAL_MS = 5_000;
/** How long the response to HeadBucket is used for further refusals. */
const PROBE_KEPT_MS = 10_000;

/** The response to HeadBucket. */
interface Probe {
  /** Undefined: the store is unreachable. */
  readonly status: number | undefined;
  readonly region: string | undefined;
}

export class CurrentClient {
  readonly #mount: S3Mount;
  readonly #limits: UfsLimits;
  readonly #dependencies: UnderStoreDependencies;
  readonly #sockets: StoreSockets;
  readonly #budget = new RetryBudget();
  #client: S3Client;
  /** The region that the store has named. Undefined: that of the mount. */
  #region: string | undefined;
  /** True if the store has responded to a request without a complaint about its region. */
  #isRegionKnown = false;
  #probe: { readonly atMs: number; readonly found: Promise<Probe> } | undefined;
  /** What {@link #region} was when a client was created. */
  readonly #regionsOfClients = new WeakMap<S3Client, string | undefined>();
  #renewedAtMs: number | undefined;
  /** True if the store has accepted the current credentials. */
  #isTaken = false;

  constructor(mount: S3Mount, limits: UfsLimits, dependencies: UnderStoreDependencies) {
    this.#mount = mount;
    this.#limits = limits;
    this.#dependencies = dependencies;
    this.#sockets = createSockets(limits, dependencies);
    this.#client = this.#createClient();
  }

  get client(): S3Client {
    return this.#client;
  }

  get network(): StoreNetwork {
    return this.#sockets.network;
  }

  close(): void {
    this.#sockets.http.destroy();
    this.#sockets.https.destroy();
  }

  /** Retries of a read: one more for every 16 MiB. */
  retriesFor(lengthBytes: number): RetryLoop {
    const extraCount = Math.floor(lengthBytes / BYTES_PER_EXTRA_RETRY);
    return this.retries(this.#limits.retryMaxCount + extraCount);
  }

  retries(retryMaxCount: number): RetryLoop {
    const { clock, random, onThrottled } = this.#dependencies;
    const { retryDelayMs, retryDelayMaxMs } = this.#limits;
    const delays = { retryDelayMs, retryDelayMaxMs };
    return new RetryLoop({
      clock,
      random,
      budget: this.#budget,
      retryMaxCount,
      onThrottled,
      ...delays,
    });
  }

  /** The store has answered a request. */
  succeeded(): void {
    this.#budget.succeeded();
    this.#isTaken = true;
    this.#isRegionKnown = true;
  }

  /** Call it before a request that cannot be sent twice. It asks the store at most until it responds. */
  async learnRegion(): Promise<void> {
    if (this.#isRegionKnown) return;
    const { client } = this;
    const { status, region } = await this.#headBucket();
    if (status === undefined || status >= 500) return;
    const isRefused = status >= 300 && status <= 400;
    if (isRefused && region !== undefined) await this.#moveTo(region, client);
    this.#isRegionKnown = true;
  }

  /** What an error means for a call. `client` is the one that made it. */
  async failureOf(thrown: unknown, action: string, client: S3Client): Promise<Failure> {
    const failure = classifyS3Failure(thrown, action);
    if (mayBeWrongRegion(thrown, failure)) {
      const region = regionIn(thrown) ?? (await this.#headBucket()).region;
      if (await this.#moveTo(region, client)) return { ...failure, again: 'moved' };
    }
    if (failure.error.code !== 'ufs_credentials' || failure.again !== 'never') return failure;
    const isRefused = failure.error.details['s3Code'] !== undefined;
    const intervalMs = isRefused ? RENEWAL_INTERVAL_MS : SOURCE_INTERVAL_MS;
    return this.#renewAfter(client, intervalMs) ? { ...failure, again: 'corrected' } : failure;
  }

  /**
   * Creates a client for the region that the store has named. Returns true if another attempt may
   * succeed: a store that names the region of the refused request cannot be satisfied.
   */
  async #moveTo(region: string | undefined, client: S3Client): Promise<boolean> {
    const used = await client.config.region();
    // Another call has moved meanwhile.
    if (this.#regionsOfClients.get(client) !== this.#region) return true;
    if (region === undefined || region === used) return false;
    this.#region = region;
    this.#client = this.#createClient();
    const { path } = this.#mount;
    this.#dependencies.logger.warn('the bucket is in another region, which is used from now on', {
      path,
      region,
    });
    return true;
  }

  /** One request for all calls that are refused at about the same time. Never rejects. */
  #headBucket(): Promise<Probe> {
    const { clock } = this.#dependencies;
    const atMs = clock.nowMs();
    if (this.#probe && atMs - this.#probe.atMs < PROBE_KEPT_MS) return this.#probe.found;
    const command = new HeadBucketCommand({ Bucket: parsePath(this.#mount.path).authority });
    const found = withTimeout(clock, this.#limits.requestTimeoutMs, (abortSignal) =>
      this.#client.send(command, { abortSignal }),
    ).then(
      ({ BucketRegion }): Probe => ({ status: 200, region: regionIn({ Region: BucketRegion }) }),
      (thrown: unknown): Probe => {
        const status = statusOf(thrown);
        if (status === undefined) this.#probe = undefined;
        return { status, region: regionIn(thrown) };
      },
    );
    this.#probe = { atMs, found };
    return found;
  }

  /**
   * Creates a client that reads the credentials again, because refused credentials may have been
   * rotated. Returns true if another attempt may succeed.
   */
  #renewAfter(client: S3Client, intervalMs: number): boolean {
    if (client !== this.#client) return true;
    const nowMs = this.#dependencies.clock.nowMs();
    const isEarly = this.#renewedAtMs !== undefined && nowMs - this.#renewedAtMs < intervalMs;
    // Why not always: the store took the last ones, so they were rotated a second time since.
    if (isEarly && !this.#isTaken) return false;
    this.#renewedAtMs = nowMs;
    this.#isTaken = false;
    // The old client is not destroyed, because that would close the sockets that both clients use.
    this.#client = this.#createClient();
    return true;
  }

  #createClient(): S3Client {
    const region = this.#region ?? this.#mount.region;
    const mount = { ...this.#mount, ...(region !== undefined && { region }) };
    const client = createS3Client(mount, this.#limits, this.#sockets, this.#dependencies);
    this.#regionsOfClients.set(client, this.#region);
    return client;
  }
}

/** What an `S3UnderStore` shares with its lister, its readers and its writer. */
export interface S3Parts {
  readonly mount: S3Mount;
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
