/** The FUSE mounts of a job on this host. */
import { once } from 'node:events';
import { RingloadError } from '../../base/errors.ts';
import { unlessAborted } from '../../base/stop-signal.ts';
import type { FuseReport } from '../../contract/requests.ts';
import type { Started } from '../processes.ts';
import { printable } from '../text/format.ts';
import { lastLineOf, reportsOf } from './last-line.ts';
import type { Folder } from './plan.ts';
import { poll } from './poll.ts';
import { errorOf, type Peers, type Services } from './services.ts';

const HURRIED_MAX_MS = 10_000;
const LAST_LINE_MAX_MS = 5000;

export class Mounts {
  readonly #services: Services;
  readonly #peers: Peers;
  readonly #keepers = new Map<string, Started>();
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
    if (keeper.exit !== undefined) throw await this.#withReason(errorOf(keeper, name));
    this.#keepers.set(mountpoint, keeper);
    services.watch(keeper, name);
  }

  /**
   * A folder stores a log some time after its `close`. This waits for that, and reports the files
   * whose changes the mount has dropped.
   * @param hurry shortens the wait
   * @throws deadline_exceeded with the files that the store lacks; partially_failed if changes are lost
   */
  async untilStored(hurry: AbortSignal): Promise<void> {
    const { plan, terminal } = this.#services.options;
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
    for (const [mountpoint, keeper] of this.#keepers) {
      const { child } = keeper;
      if (child.exitCode === null && child.signalCode === null) {
        await Promise.race([once(child, 'exit'), this.#services.end(keeper)]);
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
  }

  /** A folder only hears that its store is away. The peers know why. */
  async #withReason(error: RingloadError): Promise<RingloadError> {
    if (error.code !== 'ufs_unavailable') return error;
    await using client = this.#peers.connect(this.#services.options.signal);
    const { mounts } = await client.mounts.list().catch(() => ({ mounts: [] }));
    const reasons = mounts.flatMap(({ path, peers }) =>
      peers.flatMap(({ reason }) => (reason === undefined ? [] : [`${path}: ${reason}`])),
    );
    return reasons.length === 0 ? error : new RingloadError(error.code, [...new Set(reasons)]);
  }
}

function kill(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL');
  } catch {
    // It has ended.
  }
}
