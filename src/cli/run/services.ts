/** The peer and the folders of a job on this host, which are processes of this program, and its load. */
import { once } from 'node:events';
import { unlessAborted } from '../../base/stop-signal.ts';
import { lastLineOf, reportsOf } from './last-line.ts';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hashOf } from '../../auth/access-list.ts';
import {
  fromWireError,
  RingloadError,
  toRingloadError,
  type WireError,
} from '../../base/errors.ts';
import { MIB } from '../../base/units.ts';
import { RingloadClient, type SubmitRequest } from '../../client/client.ts';
import { commonCause, failureLine } from '../commands/loads/job-end.ts';
import { printable } from '../text/format.ts';
import { hubEndpointOf } from '../text/reader-addresses.ts';
import { Processes, type Started, textOf } from '../processes.ts';
import { printWarnings } from '../text/warn.ts';
import { ProgressReporter } from '../progress/reporter.ts';
import type { Terminal } from '../terminal.ts';
import { regionSizeFor } from '../../admin/config/small-caches.ts';
import { waitForJob } from '../wait.ts';
import { adviceOnSize, type Cache, openCache } from './cache.ts';
import { type Secrets, statusOf } from './meeting.ts';
import type { Folder, Plan } from './plan.ts';
import { poll } from './poll.ts';
import { TETHER } from './signals.ts';
import { whyTooFull } from './workspace.ts';
import { threadPoolVariables } from '../../base/io/thread-pool.ts';
import { listenHostOf } from './place.ts';
import type { FuseReport } from '../../contract/requests.ts';

/** The settings that tune a peer. All others could open it, or are meant for a standing cluster. */
const TUNING = /^RINGLOAD_(?:(?:CACHE|LANES|UFS|LOAD|RAFT|LIVENESS|FUSE|HF_XET)_|PRESET$)/;
const REGION_MAX_BYTES = 256 * MIB;
const HURRIED_MAX_MS = 10_000;
/**
 * The store cannot tell the names of a snapshot, so a host that leaves before the others hands its part
 * over: first the metadata, then as many bytes as this time allows. It is half of `peer.stopTimeoutMs`.
 */
const HAND_OVER_MAX_MS = 10_000;
const LAST_LINE_MAX_MS = 5000;
const CALL_MAX_MS = 30_000;

export interface ServiceOptions {
  readonly plan: Plan;
  readonly workspace: string;
  readonly secrets: Secrets;
  /** Ends every wait of the start. */
  readonly signal: AbortSignal;
  /** Throws if the start has failed on another host. */
  readonly check: () => Promise<void> | undefined;
  readonly terminal: Terminal;
}

export class Services {
  readonly #options: ServiceOptions;
  readonly #processes: Processes;
  readonly #mounts = new Map<string, Started>();
  #cache: Cache | undefined;
  #address = '';
  #isEnding = false;
  #before: readonly FuseReport[] = [];

  constructor(options: ServiceOptions) {
    this.#options = options;
    const env = Object.entries(process.env).filter(
      ([name]) => !name.startsWith('RINGLOAD_') || TUNING.test(name),
    );
    this.#processes = new Processes(options.workspace, Object.fromEntries(env), options.signal);
  }

  /** The variables for the command. */
  get variables(): Record<string, string> {
    const { plan, secrets } = this.#options;
    if (!plan.hasHub) return this.#access;
    // The hub's clients would send the job's token to a proxy.
    const direct = [process.env['no_proxy'] ?? process.env['NO_PROXY'], plan.place.host];
    const exceptions = direct[0] === '*' ? '*' : direct.filter(Boolean).join(',');
    return {
      ...this.#access,
      HF_ENDPOINT: hubEndpointOf({ address: this.#address }),
      HF_TOKEN: secrets.token,
      no_proxy: exceptions,
      NO_PROXY: exceptions,
    };
  }

  /** The variables with which a client reaches the peer. */
  get #access(): Record<string, string> {
    return { RINGLOAD_PEER: this.#address, RINGLOAD_TOKEN: this.#options.secrets.token };
  }

  /** @param founder undefined: the peer founds the cluster. @returns its address */
  async startPeer(founder: string | undefined): Promise<string> {
    const { plan, workspace } = this.#options;
    for (let number = 1; ; number++) {
      const folder = join(plan.cacheDir ?? workspace, `cache-${number}`);
      this.#cache = await openCache(folder, plan);
      const peer = await this.#serve(this.#cache, founder);
      const addressOf = () => /"rest":"http:\/\/([^"]+)"/.exec(textOf(peer.stderr))?.[1];
      await this.#until('the peer', () => peer.exit !== undefined || addressOf());
      if (peer.exit !== undefined && errorOf(peer, 'the peer').code === 'data_dir_locked') continue;
      this.#address = addressOf() ?? '';
      await this.#until(`the peer to be ready at ${this.#address}`, async () => {
        if (peer.exit !== undefined) throw errorOf(peer, 'the peer');
        return (await statusOf(this.#address, '/readyz')) === 200;
      });
      this.#watch(peer, 'the peer');
      return this.#address;
    }
  }

  async mount({ path, mountpoint, isWritten }: Folder): Promise<void> {
    const { plan, workspace } = this.#options;
    const name = `the FUSE mount ${mountpoint}`;
    const words = ['fuse', 'mount', path, mountpoint, '--foreground', '--state-dir', workspace];
    const pause = plan.logPauseMaxMs ? [`--max-log-pause=${plan.logPauseMaxMs}ms`] : [];
    const flags = isWritten
      ? ['--write', '--spool-dir', plan.cacheDir ?? workspace, ...pause]
      : ['--needs-files'];
    const keeper = this.#processes.start([...words, ...flags, '--json'], {
      tether: TETHER,
      settings: this.#access,
    });
    await this.#until(name, () => keeper.stdout.length > 0 || keeper.exit !== undefined);
    if (keeper.exit !== undefined) throw await this.#withReason(errorOf(keeper, name));
    this.#mounts.set(mountpoint, keeper);
    this.#watch(keeper, name);
  }

  /** Waits until the ring has all hosts, so that no data has to move later. */
  async load(): Promise<void> {
    const { plan } = this.#options;
    await using client = this.#connect();
    await this.#until('all peers to be on the ring', async () => {
      const { members } = await client.cluster();
      return members.filter(({ share }) => share > 0).length >= plan.place.hostCount;
    });
    const { paths, ...options } = plan.load;
    // A snapshot is of one path.
    const requests =
      options.snapshot && paths ? paths.map((path) => ({ ...options, path })) : [plan.load];
    for (const request of requests) await this.#load(client, request);
  }

  async #load(client: RingloadClient, request: SubmitRequest): Promise<void> {
    const { plan, signal, check, terminal } = this.#options;
    const { jobId, followUpJobId, warnings } = await client.submit(request);
    printWarnings(terminal, warnings);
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
      const lines = [`the load has failed: ${failureLine(status)}`, ...(advice ? [advice] : [])];
      throw new RingloadError(commonCause(status) ?? 'partially_failed', lines.join('\n'));
    } catch (thrown) {
      throw failed.signal.aborted ? failed.signal.reason : thrown;
    } finally {
      failed.abort();
      reporter.clear();
    }
  }

  /**
   * A folder stores a log some time after its `close`. This waits for that, and reports the files
   * whose changes the mount has dropped.
   * @param hurry shortens the wait
   * @throws deadline_exceeded with the files that the store lacks; partially_failed if changes are lost
   */
  async untilStored(hurry: AbortSignal): Promise<void> {
    const { plan, terminal } = this.#options;
    const { folders, startMaxMs } = plan;
    const { mountpointOf, statusOfFuseMounts } = await import('../../fuse/control.ts');
    let lostCount = 0;
    for (const { mountpoint } of folders.filter(({ isWritten }) => isWritten)) {
      let unstored: readonly string[] = [];
      let dropped: readonly string[] = [];
      let unclosed: readonly string[] = [];
      const isStored = async (): Promise<boolean> => {
        const [status] = await statusOfFuseMounts(mountpointOf(mountpoint));
        if (status?.state === 'unresponsive') return false;
        ({
          unstored = [],
          dropped = [],
          unclosed = [],
        } = status && 'counters' in status ? status : {});
        return unstored.length === 0;
      };
      const what = (): string =>
        `the store to take ${unstored.join(', ') || `the output in ${mountpoint}`}`;
      await poll(isStored, new AbortController().signal, {
        get maxMs() {
          return hurry.aborted ? Math.min(HURRIED_MAX_MS, startMaxMs) : startMaxMs;
        },
        what,
      }).finally(() => {
        for (const path of new Set([...dropped, ...unclosed])) {
          lostCount++;
          const reason = dropped.includes(path)
            ? 'its writer was killed, or has failed, before it closed the file'
            : 'a process that the command has left behind still has the file open';
          terminal.error(printable(`ringload: the last changes to ${path} are lost: ${reason}`));
        }
      });
    }
    if (lostCount > 0)
      throw new RingloadError('partially_failed', "the store lacks some of the job's output");
  }

  /** What the mounts do from here on counts for the last line. */
  async beginCommand(): Promise<void> {
    this.#before = await reportsOf(this.#options.plan.folders).catch(() => []);
  }

  /** Never rejects, and does not hold up the end of the job for long. */
  async lastLine(runMs: number): Promise<string> {
    const signal = AbortSignal.timeout(LAST_LINE_MAX_MS);
    await using client = this.#connect(signal);
    return await unlessAborted(
      lastLineOf(client, this.#options.plan.folders, this.#before, runMs),
      signal,
    ).catch(() => 'it is not known whether the command waited for data');
  }

  /** The folders go first, so that no read waits for a peer that has gone. */
  async end(): Promise<void> {
    this.#isEnding = true;
    for (const [mountpoint, keeper] of this.#mounts) {
      const { child } = keeper;
      if (child.exitCode === null && child.signalCode === null) {
        await Promise.race([once(child, 'exit'), this.#processes.end(keeper)]);
      }
      if (child.signalCode === null) continue;
      // The daemon of a keeper that was killed goes on until the folder is unmounted.
      const { mountpointOf, statusOfFuseMounts, unmount } = await import('../../fuse/control.ts');
      for (const there of await statusOfFuseMounts(mountpointOf(mountpoint))) {
        unmount(there.mountpoint, { isLazy: true, isForced: false });
        // A process that the command has left behind may keep a file open, and so the daemon alive.
        if ('daemonPid' in there && there.pid === undefined) kill(there.daemonPid);
      }
    }
    await this.#processes.endAll();
  }

  async #serve(cache: Cache, founder: string | undefined): Promise<Started> {
    const { plan, workspace, secrets } = this.#options;
    const { host } = plan.place;
    const [dataDir, config] = [join(workspace, 'peer'), join(workspace, 'peer.yaml')];
    const [secretFile, accessFile] = [join(workspace, 'secret'), join(workspace, 'access.yaml')];
    const principal = { name: 'job', role: 'load', tokens: [`sha256:${hashOf(secrets.token)}`] };
    const regionBytes = regionSizeFor(cache.capacityBytes);
    // With a file of its own, the peer reads none of a standing cluster on this host.
    const settings = {
      peer: {
        dataDir,
        host: await listenHostOf(host),
        advertiseHost: host,
        restPort: 0,
        join: founder === undefined ? [] : [founder],
        stopTimeoutMs: plan.load.snapshot && plan.place.hostCount > 1 ? 2 * HAND_OVER_MAX_MS : 0,
      },
      cluster: { secretFile },
      access: { file: accessFile, metrics: 'token' },
      s3: { enabled: false },
      cache: { regionSizeBytes: Math.min(REGION_MAX_BYTES, regionBytes) },
    };
    await writeFile(config, JSON.stringify(settings), { mode: 0o600 });
    await writeFile(secretFile, secrets.secret, { mode: 0o600 });
    await writeFile(accessFile, JSON.stringify([principal]), { mode: 0o600 });
    await (await import('../../node/data-dir.ts')).resetDataDir(dataDir, cache.peerId);
    const words = [
      ...['serve', '--json', '--config', config],
      ...['--cache-dir', `${cache.path}=${cache.capacityBytes}`],
      ...plan.stores.flatMap((store) => ['--mount', store]),
    ];
    return this.#processes.start(words, { tether: TETHER, settings: threadPoolVariables() });
  }

  #connect(signal = this.#options.signal): RingloadClient {
    const { secrets } = this.#options;
    const peers = [`http://${this.#address}`];
    return new RingloadClient({ token: secrets.token, peers, signal, timeoutMs: CALL_MAX_MS });
  }

  /** A folder only hears that its store is away. The peer knows why, and is about to end. */
  async #withReason(error: RingloadError): Promise<RingloadError> {
    if (error.code !== 'ufs_unavailable') return error;
    await using client = this.#connect();
    const { mounts } = await client.mounts.list();
    const reasons = mounts.flatMap(({ path, peers }) =>
      peers.flatMap(({ reason }) => (reason === undefined ? [] : [`${path}: ${reason}`])),
    );
    return reasons.length === 0
      ? error
      : new RingloadError(error.code, [...new Set(reasons)].join('\n'));
  }

  #until<Result>(what: string, probe: () => Promise<Result> | Result): Promise<unknown> {
    const { plan, signal, check } = this.#options;
    const checked = async (): Promise<Result> => {
      await check();
      return probe();
    };
    return poll(checked, signal, { maxMs: plan.startMaxMs, what: () => what });
  }

  #watch(started: Started, name: string): void {
    started.child.once('close', () => {
      if (!this.#isEnding) warn(this.#options.terminal, errorOf(started, name));
    });
  }
}

function kill(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL');
  } catch {
    // It has ended.
  }
}

export function warn(terminal: Terminal, thrown: unknown): void {
  const lines = toRingloadError(thrown).message.split('\n').map(printable);
  terminal.error(`ringload: ${lines.join('\n')}`);
}

/** A command with `--json` ends with a line that has its error. */
function errorOf({ exit, stderr }: Started, name: string): RingloadError {
  const lines = textOf(stderr).trimEnd().split('\n');
  const last = lines.at(-1) ?? '';
  if (last.startsWith('{"error":'))
    return fromWireError((JSON.parse(last) as { error: WireError }).error);
  const troubles = lines.filter((line) => !line.startsWith('{"level":"info"')).slice(-10);
  return new RingloadError(
    'internal',
    [`${name} has ended with ${exit}`, ...troubles].join('\n').trim(),
  );
}
