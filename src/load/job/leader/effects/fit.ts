/** The part that a load with `fit` caches. */
import { sleep } from '../../../../base/clock.ts';
import { choosePart } from '../../room/choose-part.ts';
import type { EffectContext } from './effect-context.ts';

/** Chooses the part. The owners then make room for it among the rest of its files. */
export async function fitPart(context: EffectContext): Promise<void> {
  const { rooms, start, clock } = context.options;
  const { spec } = start;
  const { calls } = rooms;
  const insist = <T>(ask: () => Promise<T>): Promise<T> =>
    context.signals.runAbortable((signal) => context.attempts.insist(ask, signal));
  const list = context.lister.next.bind(context.lister);
  const rest = (): Promise<void> => sleep(clock, 0);
  const { fit, owners } = await choosePart({
    spec,
    placement: context.placement(),
    calls,
    list,
    rest,
    insist,
  });
  context.signals.throwIfAborted();
  const trim = ([peer, demand]: (typeof owners)[number]) =>
    insist(() => calls.roomTrim.ask(peer, { spec, demand, part: fit.part }));
  if (fit.bytes < fit.totalBytes) await Promise.all(owners.map(trim));
  context.dispatch({ kind: 'fitted', fit });
}
