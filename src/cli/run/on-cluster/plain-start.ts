/**
 * The start of a job that was not told to publish. It takes the current snapshot, or waits for a publisher's load.
 * Otherwise it loads the path, so that the job begins on what the store has now.
 *
 * The job can do without that load if the path was loaded before, or if its token may only read.
 */
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { RingloadClient } from '../../../client/client.ts';
import type { JobStatus } from '../../../load/job/report/job-status.ts';
import {
  follow,
  OUTCOME_WORDS,
  type WaitContext,
  WaitEnded,
} from '../../commands/loads/job-end.ts';
import { type Start, submitIfMissing } from '../../commands/loads/load-missing.ts';
import { printable } from '../../text/format.ts';
import { printWarnings } from '../../text/warn.ts';
import { loadFailure } from '../services.ts';

/** For a load of a path that was loaded before. */
const UPDATE_MAX_MS = 60_000;

/** @returns the id of the path's snapshot; undefined: it has none */
export async function startPlainly(
  context: WaitContext,
  client: RingloadClient,
  { path, submit, waitMaxMs = Infinity }: Start,
): Promise<string | undefined> {
  const { terminal } = context;
  const untilMs = performance.now() + waitMaxMs;
  const leftMs = (): number => untilMs - performance.now();
  const wasLoaded = async (): Promise<boolean> =>
    (await client.loadsOf(path)).some(({ state }) => state === 'SUCCEEDED');
  /** @throws the error, unless the job can start all the same */
  const doWithout = async (thrown: unknown, isOptional: boolean): Promise<undefined> => {
    const { code, message } = toRingloadError(thrown);
    if (code === 'forbidden') await client.snapshots.list(path);
    else if (!isOptional || code === 'cancelled' || code.endsWith('not_found')) throw thrown;
    else printWarnings(terminal, `the job starts on what the cluster has: ${message}`);
  };
  for (;;) {
    const start = { path, submit: { ...submit, ifMissing: true }, wait: true, waitMaxMs: leftMs() };
    const found = await submitIfMissing(context, client, start).catch(async (thrown: unknown) =>
      doWithout(thrown, toRingloadError(thrown).code.startsWith('ufs_') && (await wasLoaded())),
    );
    if (!found) return undefined;
    const { outcome, snapshot, update, warnings: said } = found;
    printWarnings(terminal, said);
    if (snapshot !== undefined) {
      terminal.message(`${OUTCOME_WORDS[outcome]} ${printable(path)}, snapshot ${snapshot}`);
      return snapshot;
    }
    if (outcome === 'present' && !update) return undefined;
    const isPublished =
      outcome === 'already-running' && (await client.job(found.jobId)).spec.snapshot;
    const isOptional = !isPublished && (outcome === 'present' || (await wasLoaded()));
    const endMs = Math.min(untilMs, isOptional ? performance.now() + UPDATE_MAX_MS : Infinity);
    try {
      const answer = update ? await client.submit({ ...submit, ...update }) : found;
      const jobId = answer.followUpJobId ?? answer.jobId;
      terminal.message(`${OUTCOME_WORDS[answer.outcome]} ${printable(path)}, job ${jobId}`);
      const waiting = {
        waitMaxMs: endMs - performance.now(),
        said,
        isJoined: answer.outcome === 'already-running',
      };
      const until = ({ storeFails }: JobStatus): boolean => isOptional && storeFails === true;
      const status = await follow(context, client, jobId, { ...waiting, until });
      if (until(status)) throw new RingloadError('ufs_unavailable', 'the store does not respond');
      if (status.state !== 'SUCCEEDED') throw loadFailure(status);
      if (status.warning && !said?.includes(status.warning))
        printWarnings(terminal, status.warning);
    } catch (thrown) {
      if (isOptional && thrown instanceof WaitEnded && performance.now() >= endMs)
        terminal.message('the job starts, and the load goes on');
      else await doWithout(thrown, isOptional);
    }
    // The path may have been published meanwhile.
    if (!isPublished && !(await client.snapshots.named(path, 'current'))) return undefined;
  }
}
