/**
 * Lets the owners freeze a proved pass (`snapshots/pass-freeze.ts`).
 *
 * The checkpoint of the settled pass is committed first. A new leader might otherwise list some files again
 * under the same pass, and an owner that it cannot reach would keep other versions in that snapshot.
 */
import { toRingloadError, toWireError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import { copiesOf } from '../../../base/model/copies.ts';
import { isFinal } from '../leader/effects/commits.ts';
import type { EffectContext, EffectOf } from '../leader/effects/effect-context.ts';
import { DigestSum } from '../../../cache/digest.ts';

const REST_ATTEMPT = 3;

export async function freeze(
  context: EffectContext,
  { checkpoint, expected }: EffectOf<'freeze'>,
  signal: AbortSignal,
): Promise<void> {
  const { commit, owners, start } = context.options;
  const pass = context.run.passRef;
  const order = { ...pass, root: start.spec.path, copies: copiesOf(start.spec) };
  try {
    await commit({ kind: 'job.checkpoint', ...start.ref, state: 'VERIFYING', checkpoint });
    await Promise.all(
      Object.entries(expected).map(async ([to, held]) => {
        const {
          segmentCount,
          recordCount = 0,
          recordDigest: digest = String(new DigestSum()),
        } = held;
        if (segmentCount + recordCount > 0)
          await owners.freeze(to as PeerId, { ...order, sum: { recordCount, digest } });
      }),
    );
  } catch (thrown) {
    const error = toRingloadError(thrown);
    if (isFinal(error)) throw thrown;
    await context.attempts.rest(REST_ATTEMPT, signal);
    context.dispatch({ kind: 'frozen', expected, error: toWireError(error) });
    return;
  }
  // Guests copy from the snapshot, which has no records before this.
  if (!signal.aborted && context.run.pass === pass.pass) await context.guests?.during(pass);
  context.dispatch({ kind: 'frozen', expected });
}
