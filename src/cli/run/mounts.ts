/** The FUSE mounts of a job on this host. */
import { once } from 'node:events';
import { RingloadError } from '../../base/errors.ts';
import { unlessAborted } from '../../base/stop-signal.ts';
import type { FuseReport } from '../../contract/requests.ts';
import type { FuseMountStatus } from '../../fuse/control.ts';
import type { DaemonStatus } from '../../fuse/settings.ts';
import { isAtOrBelow } from '../../stores/path.ts';
import type { Started } from '../processes.ts';
import { printable } from '../text/format.ts';
import { requireFilesAt } from './empty-path.ts';
import { lastLineOf, reportsOf } from './last-line.ts';
import { untilStored } from './output.ts';
import type { Folder } from './plan.ts';
import { errorOf, type Peers, type Services } from './services.ts';

const LAST_LINE_MAX_MS = 5000;

export class Mounts {
  readonly #services: Services;
  readonly #peers: Peers;
  readonly #keepers = new Map<string, Started>();
  readonly #loss = Promise.withResolvers<unknown>();
  /** Resolves with an error when a mount ends before its time. */
  readonly loss: Promise<unknown> = this.#loss.promise;
  #isEnding = false;
  #before: readonly FuseReport[] = [];

  constructor(services: Services, peers: Peers) {
    this.#services = services;
    this.#peers = peers;
  }

  /** @param snapshot the id of the one that it shows */
  async mount({ path, mountpoint, isWritten }: Folder, snapshot?: string): Promise<void> {
    const services = this.#services;
    const { plan, workspace } = services.options;
    const name = `the FUSE mount ${mountpoint}`;
    const words = ['fuse', 'mount', path, mountpoint, '--foreground', '--state-dir', workspace];
    const pause = plan.logPauseMaxMs ? [`--max-log-pause=${plan.logPauseMaxMs}ms`] : [];
    // The store may have deleted all files of a lock file.
    const needs = plan.locks.some((lock) => lock.path === path) ? [] : ['--needs-files'];
    const keep = plan.cluster?.keepsWritten ? ['--keep-written'] : [];
    const flags = isWritten
      ? ['--write', '--spool-dir', plan.cacheDir ?? workspace, ...pause, ...keep]
      : [...needs, ...(snapshot === undefined ? [] : ['--snapshot', snapshot])];
    const { accessFlags, accessVariables } = this.#peers;
    const keeper = services.start([...words, ...flags, ...accessFlags, '--json'], accessVariables);
    await services.until(name, () => keeper.stdout.length > 0 || keeper.exit !== undefined);
    if (keeper.exit !== undefined)
      throw await this.#withReason(path, isWritten, errorOf(keeper, name));
    this.#keepers.set(mountpoint, keeper);
    // The daemon of a keeper that was killed goes on.
    keeper.child.once('exit', () => {
      if (!this.#isEnding) this.#statusOf(mountpoint).catch(this.#loss.resolve);
    });
  }

  /**
   * A FUSE mount refuses a mistyped path by itself. This does so for a job without one.
   * @throws ufs_not_found only if the path is known to have no files
   */
  async requireFiles(paths: readonly string[]): Promise<void> {
    const { plan, signal } = this.#services.options;
    if (plan.folders.some(({ isWritten }) => !isWritten)) return;
    await using client = this.#peers.connect(signal);
    const mayBeEmpty = [...plan.folders, ...plan.locks].map(({ path }) => path);
    for (const path of paths.filter((it) => !mayBeEmpty.some((root) => isAtOrBelow(root, it))))
      await requireFilesAt(client, path);
  }

  /**
   * After the command: waits until the store has the output.
   * @param hurry shortens the wait
   * @throws partially_failed if a mount has ended; see {@link untilStored}
   */
  async finish(hurry: AbortSignal): Promise<void> {
    const { options } = this.#services;
    const written = options.plan.folders.filter(({ isWritten }) => isWritten);
    await untilStored(written, ({ mountpoint }) => this.#statusOf(mountpoint), options, hurry);
    for (const { mountpoint, isWritten } of options.plan.folders)
      if (!isWritten) await this.#statusOf(mountpoint);
  }

  /** Undefined: it does not respond. @throws partially_failed if it has ended */
  async #statusOf(mountpoint: string): Promise<DaemonStatus | undefined> {
    const there = await this.#ownMountAt(mountpoint);
    if (there && there.state !== 'dead') return 'counters' in there ? there : undefined;
    const signal = this.#keepers.get(mountpoint)?.child.signalCode;
    const cause =
      there || signal
        ? 'its processes were killed, or have crashed'
        : 'it was unmounted, or another host has removed its directory';
    const message = `the job has failed, because its FUSE mount ${mountpoint} has ended: ${cause}. The command may have missed files there, or saved to the local disk. Start the job again.`;
    throw new RingloadError('partially_failed', printable(message));
  }

  async #ownMountAt(mountpoint: string): Promise<FuseMountStatus | undefined> {
    const { mountpointOf, statusOfFuseMounts } = await import('../../fuse/control.ts');
    const { workspace } = this.#services.options;
    const all = await statusOfFuseMounts(mountpointOf(mountpoint));
    return all.find((it) => !('settings' in it) || it.settings.stateDir === workspace);
  }

  /** What the mounts do from here on counts for the last line. */
  async beginCommand(): Promise<void> {
    this.#before = await reportsOf(this.#services.options.plan.folders).catch(() => []);
  }

  /** Never rejects, and does not hold up the end of the job for long. */
  async lastLine(runMs: number): Promise<string | undefined> {
    const signal = AbortSignal.timeout(LAST_LINE_MAX_MS);
    await using client = this.#peers.connect(signal);
    return await unlessAborted(
      lastLineOf(client, this.#services.options.plan, this.#before, runMs),
      signal,
    ).catch(() => 'it is not known whether the command waited for data');
  }

  async end(): Promise<void> {
    this.#isEnding = true;
    for (const [mountpoint, keeper] of this.#keepers) {
      const { child } = keeper;
      if (child.exitCode === null && child.signalCode === null) {
        await Promise.race([once(child, 'exit'), this.#services.end(keeper)]);
      }
      if (child.signalCode === null) continue;
      // The daemon of a keeper that was killed goes on until the folder is unmounted.
      const there = await this.#ownMountAt(mountpoint);
      if (!there) continue;
      const { unmount } = await import('../../fuse/control.ts');
      unmount(there.mountpoint, { isLazy: true, isForced: false });
      // A process that the command has left behind may keep a file open, and so the daemon alive.
      if ('daemonPid' in there && there.pid === undefined) kill(there.daemonPid);
    }
  }

  /** A folder only hears that its store is away. The peers know why. */
  async #withReason(
    path: string,
    isWritten: boolean,
    error: RingloadError,
  ): Promise<RingloadError> {
    if (error.code !== 'ufs_unavailable') return error;
    await using client = this.#peers.connect(this.#services.options.signal);
    const { mounts } = await client.mounts.list().catch(() => ({ mounts: [] }));
    const [store] = mounts
      .filter((it) => isAtOrBelow(it.path, path))
      .sort((one, other) => other.path.length - one.path.length);
    // A reason begins with the last request that has failed, which may be that of another job.
    const reasons = (store?.peers ?? []).flatMap(({ reason }) =>
      reason === undefined
        ? []
        : `cannot mount ${path}, because its store ${store?.path ?? ''} fails: ${reason.replace(/^cannot .*?:\/\/.*?: /, '')}`,
    );
    const [reason = error.message] = reasons;
    const flag = isWritten ? '--write' : '--load';
    return new RingloadError(error.code, `${reason}; ${flag} needs that store at the start`);
  }
}

function kill(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL');
  } catch {
    // It has ended.
  }
}
