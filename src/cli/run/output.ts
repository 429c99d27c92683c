/** Whether the store has all that a job has written to its mounts. */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { RingloadError } from '../../base/errors.ts';
import type { DaemonStatus } from '../../fuse/settings.ts';
import { printable } from '../text/format.ts';
import type { Folder } from './plan.ts';
import { poll } from './poll.ts';
import type { ServiceOptions } from './services.ts';

const HURRIED_MAX_MS = 10_000;
const REASONS = {
  died: "the mount's daemon has ended before the store had them",
  dropped: 'its writer did not close the file in time, or the store has refused it',
  unclosed: 'a process that the command has left behind still has the file open',
} as const;

/**
 * A mount stores a log some time after its `close`. This waits for that, and reports the files whose
 * changes are lost.
 * @param statusOf undefined: the mount does not respond
 * @param hurry shortens the wait
 * @throws deadline_exceeded with the files that the store lacks; partially_failed if changes are lost
 */
export async function untilStored(
  folders: readonly Folder[],
  statusOf: (folder: Folder) => Promise<DaemonStatus | undefined>,
  { plan: { startMaxMs }, terminal }: ServiceOptions,
  hurry: AbortSignal,
): Promise<void> {
  const lost = new Set<string>();
  for (const folder of folders) {
    let last: DaemonStatus | undefined;
    const syncs = new Syncs(folder.mountpoint);
    let lacking: readonly string[] = [];
    const isStored = async (): Promise<boolean> => {
      const status = await statusOf(folder);
      if (!status) return false;
      last = status;
      lacking = [...(status.unstored ?? []), ...syncs.lacking(status)];
      return lacking.length === 0;
    };
    await poll(isStored, new AbortController().signal, {
      get maxMs() {
        if (hurry.aborted) return Math.min(HURRIED_MAX_MS, startMaxMs);
        return Math.max(startMaxMs, last?.settings.write?.waitMs ?? 0);
      },
      what: () => `the store to take ${lacking.join(', ') || `the output in ${folder.mountpoint}`}`,
    }).finally(() => {
      for (const cause of ['died', 'dropped', 'unclosed'] as const) {
        for (const path of last?.[cause]?.filter((it) => !lost.has(it)) ?? []) {
          lost.add(path);
          const line = `ringload: the last changes to ${path} are lost: ${REASONS[cause]}`;
          terminal.error(printable(line));
        }
      }
    });
  }
  if (lost.size > 0)
    throw new RingloadError('partially_failed', "the store lacks some of the job's output");
}

/** Has the mount store each log that a process beyond the command still has open, once. */
class Syncs {
  readonly #mountpoint: string;
  readonly #isDone = new Map<string, boolean>();

  constructor(mountpoint: string) {
    this.#mountpoint = mountpoint;
  }

  lacking({ unsynced = [], settings }: DaemonStatus): string[] {
    for (const path of unsynced.filter((it) => !this.#isDone.has(it))) {
      this.#isDone.set(path, false);
      // Another process, since a thread that waits for a mount would keep this one from ending.
      const file = join(this.#mountpoint, path.slice(settings.path.length));
      spawn('sync', [file], { stdio: 'ignore' })
        .once('error', () => undefined)
        .once('exit', (code) => this.#isDone.set(path, code === 0))
        .unref();
    }
    return unsynced.filter((path) => this.#isDone.get(path) === false);
  }
}
