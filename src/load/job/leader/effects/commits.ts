/** Commits the checkpoints and the verdict of a run to the log. */
import {
  toRingloadError,
  toWireError,
  type RingloadError,
  type WireError,
} from '../../../../base/errors.ts';
import { failpoint, pausePoint } from '../../../../base/failpoint.ts';
import type { EffectContext, EffectOf } from './effect-context.ts';
import { guestsOfVerdict, selectsNoMember } from './guest-wait.ts';

export async function commitCheckpoint(
  context: EffectContext,
  effect: EffectOf<'checkpoint'>,
): Promise<void> {
  const { jobId, run, term } = context.options.start.ref;
  const { state, checkpoint } = effect;
  try {
    const made = pausePoint('job.checkpoint.made');
    if (made) await made;
    await context.options.commit({ kind: 'job.checkpoint', jobId, run, term, state, checkpoint });
  } catch (thrown) {
    if (isFinal(toRingloadError(thrown))) throw thrown;
  }
  context.dispatch({ kind: 'checkpointed' });
}

/** Retries until the commit succeeds or this driver is deposed. @returns whether the run is over */
export async function commitVerdict(
  context: EffectContext,
  effect: EffectOf<'finish'>,
  signal: AbortSignal,
): Promise<boolean> {
  const { jobId, run, term } = context.options.start.ref;
  const { warning, indexWithin, caveats, commits, newFiles } = context.lister;
  const { spec } = context.options.start;
  const isForGuestsAlone = selectsNoMember(spec, context.placement(), effect.checkpoint.expected);
  const guests = guestsOfVerdict(context.guests?.tally, isForGuestsAlone);
  const { kept, counters } = effect.checkpoint;
  const mayBeMissed = !kept && !spec.from && (counters['loadedFiles'] ?? 0) > 0;
  const unreached = mayBeMissed ? context.options.caches.unreachable() : [];
  const checkpoint = {
    ...effect.checkpoint,
    ...(unreached.length > 0 && { unreached }),
    ...(guests && { guests }),
    ...(indexWithin && { indexWithin }),
    ...(warning !== undefined && { listWarning: warning }),
    ...(caveats.length > 0 && { caveats }),
    ...(newFiles?.leftOut.size && { newFileCount: newFiles.leftOut.size }),
    ...(commits.size > 0 && { commits: Object.fromEntries(commits) }),
  };
  const { kind: _, ...reached } = effect;
  let verdict: Verdict = { ...reached, checkpoint };
  const withheld = verdict.listed && context.options.whyWithheld(verdict.listed);
  if (withheld) verdict = failedWith(verdict, withheld);
  for (let attempt = 1; !context.signals.isAborted; attempt += 1) {
    try {
      const pause = pausePoint('job.verdict.reached');
      if (pause) await pause;
      const claiming = claimSnapshot(context, verdict);
      if (claiming) verdict = await claiming;
      const atMs = context.options.clock.wallMs();
      await context.options.commit({ kind: 'job.finish', jobId, run, term, atMs, ...verdict });
      failpoint('job.verdict.committed');
      logFailure(context, verdict);
      return true;
    } catch (thrown) {
      const error = toRingloadError(thrown);
      if (isFinal(error)) throw thrown;
      // A free was committed first. The run is told of it, too, and reaches a new verdict.
      if (error.code === 'conflict') return false;
      await context.attempts.rest(attempt, signal);
    }
  }
  return false;
}

type Verdict = Omit<EffectOf<'finish'>, 'kind'>;

function failedWith({ checkpoint, afterFree }: Verdict, failure: WireError): Verdict {
  return { state: 'FAILED', failure, checkpoint, afterFree };
}

/**
 * Only now do the caches know what a snapshot shares with the others, so this claim decides about the limit.
 * Undefined: the verdict publishes nothing, or its principal has no `maxKept`.
 */
function claimSnapshot({ options }: EffectContext, verdict: Verdict): Promise<Verdict> | undefined {
  const { listed, checkpoint } = verdict;
  const claim = listed && options.claim()?.(listed.bytes, 0);
  return (
    claim &&
    options
      .sharesOf(claim.jobId, checkpoint.pass, claim.bytes)
      .then((shared) => options.commit({ ...claim, shared }))
      .then(
        () => verdict,
        (thrown: unknown): Verdict => {
          const error = toRingloadError(thrown);
          if (error.code !== 'limit_exceeded') throw thrown;
          return failedWith(verdict, toWireError(error));
        },
      )
  );
}

function logFailure(context: EffectContext, { failure, checkpoint }: Verdict): void {
  if (!failure) return;
  const file = checkpoint.failures.at(-1);
  context.options.logger.warn('job failed', {
    path: context.options.start.spec.path,
    code: failure.code,
    reason: failure.message,
    failedFiles: checkpoint.counters['failedFiles'] ?? 0,
    ...(file && { example: `${file.path}: ${file.code}: ${file.message}` }),
  });
}

/** Whether this driver can never commit again: the run is over, or another term has begun. */
export function isFinal(error: RingloadError): boolean {
  return error.code === 'stale_term' || error.code === 'not_leader';
}
