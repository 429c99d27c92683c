/** How the leader commits the commands of jobs, so that readers and writes see them in the right order. */
import type { Command } from '../cluster/state/commands.ts';
import type { StepParts } from '../write/snapshots/steps.ts';
import type { ChangeQueue } from '../versions/change-queue.ts';

export interface JobCommitsOptions {
  /** A name that no other start of any peer has. */
  readonly start: string;
  readonly append: (command: Command) => Promise<unknown>;
  readonly steps: Pick<StepParts, 'take'>;
  readonly queue: Pick<ChangeQueue, 'untilApplied'>;
  readonly onFinished: (counters: Readonly<Record<string, number>>) => void;
}

export function jobCommits(options: JobCommitsOptions): (command: Command) => Promise<void> {
  const { start, append, steps, queue, onFinished } = options;
  let stepCount = 0;
  return async (command) => {
    // The end of a snapshot load changes what its directory shows.
    if (command.kind === 'job.finish' && command.listed)
      await steps.take(append, `${start} ${++stepCount}`, command);
    else await append(command);
    if (command.kind === 'job.missed') await queue.untilApplied();
    if (command.kind === 'job.finish') onFinished(command.checkpoint.counters);
  };
}
