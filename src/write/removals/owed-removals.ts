/**
 * Carries out the removals that this peer owes, because a load has ended without reaching it. Only this
 * peer may have had the records of deleted files, so no other one could name them. It takes a new look at
 * the store, until that works. First it takes the records that the load has replaced without it.
 */
import { errorFields, toRingloadError } from '../../base/errors.ts';
import { newestJobOf, type ClusterState } from '../../cluster/state/cluster-state.ts';
import type { CommandOf } from '../../cluster/state/commands.ts';
import type { OwedRemoval } from '../../cluster/state/records/changes.ts';
import type { JobRecord } from '../../cluster/state/records/job-record.ts';
import { Attempts, type AttemptsOptions } from '../../load/job/leader/attempts.ts';
import { type Caches, DeletedFiles } from '../../load/job/leader/deleted-files.ts';
import { JobLister, type JobListerOptions } from '../../load/job/leader/job-lister.ts';
import { leaseOf } from '../../load/job/protocol.ts';
import type { JobSpec } from '../../load/job/spec/spec.ts';
import { TaskSignals } from '../../load/job/task-signals.ts';
import { OwedChanges, type Debtor } from '../../repair/owed-changes.ts';
import type { ChangesInForce } from '../../versions/changes-in-force.ts';
import { nameOfOwed } from '../../versions/missed-loads.ts';

export interface OwedRemovalsOptions
  extends Debtor, AttemptsOptions, Pick<JobListerOptions, 'stores' | 'logger'> {
  readonly state: () => ClusterState;
  readonly commit: (command: CommandOf<'changes.removed'>) => Promise<unknown>;
  readonly caches: Caches & { takeNewer(roots: readonly string[]): Promise<void> };
  readonly changes: Pick<ChangesInForce, 'catchUpOn'>;
}

const RETRY_DELAY_MS = 30_000;

export function owedRemovals(options: OwedRemovalsOptions): OwedChanges<OwedRemoval> {
  const { self, state, commit, caches, changes, logger } = options;
  const signals = new TaskSignals();
  /** Those that this process is done with, also where the log could not be told. */
  const ended = new Set<string>();
  const onFailure = (thrown: unknown): void => {
    logger.warn('deleted files are not removed yet', errorFields(thrown));
  };
  const takeNewer = (roots: readonly string[]): Promise<void> =>
    caches.takeNewer(roots.includes('') ? options.stores.mounts : roots);
  const carryOut = async ({ job: id, number }: OwedRemoval): Promise<void> => {
    const job = state().jobs.get(id);
    if (!job || newestJobOf(state(), job.spec)?.id !== id) return;
    if (job.checkpoint?.kept) await remove(job, options, signals);
    // Without this entry the next start looks at the store once more.
    await commit({ kind: 'changes.removed', job: id, number, peer: self }).catch(() => null);
  };
  const owed = new OwedChanges(options, {
    all: () => state().changes.owed.filter((each) => !ended.has(nameOfOwed(each))),
    carryOut: async (due) => {
      // This needs no store, so it waits for none.
      for (const each of due) await changes.catchUpOn(each, takeNewer);
      for (const each of due) {
        await carryOut(each).catch((thrown: unknown) => {
          if (signals.isAborted || toRingloadError(thrown).retryable) throw thrown;
          onFailure(thrown);
        });
        ended.add(nameOfOwed(each));
      }
    },
    onFailure,
    retryMs: RETRY_DELAY_MS,
  });
  owed.signal.addEventListener('abort', () => signals.abort(owed.signal.reason as Error));
  return owed;
}

async function remove(
  job: JobRecord,
  options: OwedRemovalsOptions,
  signals: TaskSignals,
): Promise<void> {
  const { id: jobId, run, term, checkpoint } = job;
  const parts = {
    ...options,
    spec: job.spec as JobSpec,
    attempts: new Attempts(options),
    signals,
  };
  const lister = new JobLister(parts);
  const deleted = new DeletedFiles({
    ...parts,
    roots: await lister.roots(),
    holder: leaseOf({ jobId, run, term, pass: checkpoint?.pass ?? 1 }),
    onRemoved: (count) => {
      parts.logger.info('removed files that the store has deleted', { job: jobId, count });
    },
  });
  await deleted.run((after, limit) => lister.next(after, limit));
  if (deleted.storeFailure) throw deleted.storeFailure;
}
