/**
 * The peer that a job without `--cluster` has on this host, and its load.
 *
 * On several hosts, all that crosses the network has TLS, by an authority that ends with the job. The hub's clients
 * take no further authority, so they alone ask without TLS, and only the peer of their own host.
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { regionSizeFor } from '../../../admin/config/small-caches.ts';
import { hashOf } from '../../../auth/access-list.ts';
import { threadPoolVariables } from '../../../base/io/thread-pool.ts';
import { MIB } from '../../../base/units.ts';
import { RingloadClient, type SubmitRequest } from '../../../client/client.ts';
import { PUBLISHES_FIRST } from '../../../load/job/snapshots/lock-file.ts';
import { type Started, textOf } from '../../processes.ts';
import { ProgressReporter } from '../../progress/reporter.ts';
import { hubEndpointOf } from '../../text/reader-addresses.ts';
import { printWarnings } from '../../text/warn.ts';
import { waitForJob } from '../../wait.ts';
import { adviceOnSize, type Cache, openCache } from './cache.ts';
import { type Secrets, statusOf } from '../hosts/meeting.ts';
import { listenHostOf } from '../hosts/place.ts';
import { hubVariablesFor } from '../hub-variables.ts';
import { poll } from '../poll.ts';
import { CALL_MAX_MS, errorOf, loadFailure, type Peers, type Services } from '../services.ts';
import { whyTooFull } from '../workspace.ts';
import { withSentLock } from '../../snapshots/lock-source.ts';
import { makesSnapshot, ownRepositoriesOf } from '../plan.ts';

const REGION_MAX_BYTES = 256 * MIB;
/**
 * The store cannot tell the names of a snapshot, so a host that leaves before the others hands its part
 * over: first the metadata, then as many bytes as this time allows. It is half of `peer.stopTimeoutMs`.
 */
const HAND_OVER_MAX_MS = 10_000;

export class OwnPeer implements Peers {
  readonly accessFlags = [];
  readonly #services: Services;
  readonly #secrets: Secrets;
  #cache: Cache | undefined;
  #address = '';

  constructor(services: Services, secrets: Secrets) {
    this.#services = services;
    this.#secrets = secrets;
  }

  /** The variables for the command. */
  get variables(): Record<string, string> {
    const { plan } = this.#services.options;
    if (!plan.hasHub) return this.accessVariables;
    const endpoint = hubEndpointOf({ address: this.#address });
    return {
      ...this.accessVariables,
      ...hubVariablesFor(endpoint, this.#secrets.token, process.env),
    };
  }

  get accessVariables(): Record<string, string> {
    const { token, authority } = this.#secrets;
    return {
      RINGLOAD_PEER: authority ? this.#origin : this.#address,
      RINGLOAD_TOKEN: token,
      ...(authority && { RINGLOAD_CA_FILE: this.#caFile }),
    };
  }

  get #origin(): string {
    return `${this.#secrets.authority ? 'https' : 'http'}://${this.#address}`;
  }

  get #caFile(): string {
    return join(this.#services.options.workspace, 'ca.crt');
  }

  /** @param founder undefined: the peer founds the cluster. @returns its address */
  async start(founder: string | undefined): Promise<string> {
    const { plan, workspace } = this.#services.options;
    for (let number = 1; ; number++) {
      const folder = join(plan.cacheDir ?? workspace, `cache-${number}`);
      this.#cache = await openCache(folder, plan);
      const peer = await this.#serve(this.#cache, founder);
      const addressOf = () => /"rest":"https?:\/\/([^"]+)"/.exec(textOf(peer.stderr))?.[1];
      await this.#services.until('the peer', () => peer.exit !== undefined || addressOf());
      if (peer.exit !== undefined && errorOf(peer, 'the peer').code === 'data_dir_locked') continue;
      this.#address = addressOf() ?? '';
      await this.#services.until(`the peer to be ready at ${this.#address}`, async () => {
        if (peer.exit !== undefined) throw errorOf(peer, 'the peer');
        return (await statusOf(this.#address, '/readyz', this.#secrets.authority?.cert)) === 200;
      });
      this.#services.watch(peer, 'the peer');
      return this.#address;
    }
  }

  /** Waits until the ring has all hosts, so that no data has to move later. */
  async load(): Promise<void> {
    const { plan } = this.#services.options;
    await using client = this.connect(this.#services.options.signal);
    await this.#services.until('all peers to be on the ring', async () => {
      const { members } = await client.cluster();
      return members.filter(({ share }) => share > 0).length >= plan.place.hostCount;
    });
    // The snapshots of this cluster end with the job, so they get no second copy by default.
    const { path: only = '', paths: all = [only], ...options } = { replicas: 1, ...plan.load };
    for (const lock of plan.locks)
      await this.#load(client, await withSentLock(client, { ...options, ...lock, snapshot: true }));
    const paths = all.filter((path) => !plan.locks.some((lock) => lock.path === path));
    // A snapshot is of one path.
    if (options.snapshot) for (const path of paths) await this.#load(client, { ...options, path });
    else if (paths.length > 0) await this.#load(client, { ...options, paths });
  }

  async #load(client: RingloadClient, request: SubmitRequest): Promise<void> {
    const { plan, signal, check, terminal } = this.#services.options;
    const { jobId, followUpJobId, warnings } = await client.submit(request);
    // This cluster has no other readers.
    const isShown = (text: string): boolean => !text.startsWith(PUBLISHES_FIRST);
    printWarnings(terminal, warnings?.filter(isShown));
    const failed = new AbortController();
    const waiting = AbortSignal.any([signal, failed.signal]);
    poll(() => check(), waiting).catch((thrown: unknown) => failed.abort(thrown));
    const reporter = new ProgressReporter(terminal, warnings);
    try {
      const status = await waitForJob(client, followUpJobId ?? jobId, {
        reporter,
        outageMaxMs: plan.startMaxMs,
        signal: waiting,
      });
      reporter.showLastWarning();
      if (status.state === 'SUCCEEDED') return;
      const isFull = [status.failure, ...status.failedFiles].some(
        (it) => it?.code === 'cache_full',
      );
      const advice =
        isFull && this.#cache ? await adviceOnSize(this.#cache, plan) : await whyTooFull();
      throw loadFailure(status, advice);
    } catch (thrown) {
      throw failed.signal.aborted ? failed.signal.reason : thrown;
    } finally {
      failed.abort();
      reporter.clear();
    }
  }

  async #serve(cache: Cache, founder: string | undefined): Promise<Started> {
    const { plan, workspace } = this.#services.options;
    const { host } = plan.place;
    const [dataDir, config] = [join(workspace, 'peer'), join(workspace, 'peer.yaml')];
    const [secretFile, accessFile] = [join(workspace, 'secret'), join(workspace, 'access.yaml')];
    const principal = {
      name: 'job',
      role: 'load',
      tokens: [`sha256:${hashOf(this.#secrets.token)}`],
    };
    const regionBytes = regionSizeFor(cache.capacityBytes);
    // With a file of its own, the peer reads none of a standing cluster on this host.
    const settings = {
      peer: {
        dataDir,
        host: await listenHostOf(host),
        advertiseHost: host,
        restPort: 0,
        join: founder === undefined ? [] : [founder],
        stopTimeoutMs: makesSnapshot(plan) && plan.place.hostCount > 1 ? 2 * HAND_OVER_MAX_MS : 0,
      },
      cluster: { secretFile },
      tls: await this.#writeCertificates(),
      access: { file: accessFile, metrics: 'token' },
      s3: { enabled: false },
      hf: { directories: ownRepositoriesOf(plan) },
      ufs: { checkIntervalMs: 0 },
      cache: { regionSizeBytes: Math.min(REGION_MAX_BYTES, regionBytes) },
    };
    await writeFile(config, JSON.stringify(settings), { mode: 0o600 });
    await writeFile(secretFile, this.#secrets.secret, { mode: 0o600 });
    await writeFile(accessFile, JSON.stringify([principal]), { mode: 0o600 });
    await (await import('../../../peer/data-dir.ts')).resetDataDir(dataDir, cache.peerId);
    const words = [
      ...['serve', '--json', '--config', config],
      ...['--cache-dir', `${cache.path}=${cache.capacityBytes}`],
      ...plan.stores.flatMap((store) => ['--mount', store]),
    ];
    return this.#services.start(words, threadPoolVariables());
  }

  /** @returns the peer's settings for them */
  async #writeCertificates(): Promise<object | undefined> {
    const { plan, workspace } = this.#services.options;
    const { authority } = this.#secrets;
    if (!authority) return undefined;
    const [certFile, keyFile] = [join(workspace, 'tls.crt'), join(workspace, 'tls.key')];
    const { issue } = await import('./authority.ts');
    const { cert, key } = await issue(authority, plan.place.host);
    await writeFile(this.#caFile, authority.cert, { mode: 0o600 });
    await writeFile(certFile, cert, { mode: 0o600 });
    await writeFile(keyFile, key, { mode: 0o600 });
    return {
      certFile,
      keyFile,
      caFile: this.#caFile,
      required: true,
      plainWithinHost: plan.hasHub,
    };
  }

  connect(signal: AbortSignal): RingloadClient {
    const { token, authority } = this.#secrets;
    return new RingloadClient({
      token,
      ...(authority && { ca: authority.cert }),
      peers: [this.#origin],
      signal,
      timeoutMs: CALL_MAX_MS,
    });
  }
}
