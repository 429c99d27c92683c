/** Sends the orders of a run to owners, and passes their responses back. */
import {
  errorFields,
  toRingloadError,
  toWireError,
  type WireError,
} from '../../../../base/errors.ts';
import { failpoint, pausePoint } from '../../../../base/failpoint.ts';
import type { PeerId } from '../../../../base/ids.ts';
import { commonRootOf } from '../../listing/roots.ts';
import type { EffectContext, EffectOf } from './effect-context.ts';
import type { FileRecord } from '../../../../cache/file-catalog.ts';

export async function send(context: EffectContext, { to, batch }: EffectOf<'send'>): Promise<void> {
  const [number, { keepsCopies }] = [context.numbers.current, context.options];
  try {
    const assigned = pausePoint('job.batch.assigned');
    if (assigned) await assigned;
    const acked = context.options.owners.sendBatch(
      to,
      stamped(context, { ...batch, number, keepsCopies }),
    );
    failpoint('job.batch.sent');
    const ack = await acked;
    failpoint('job.batch.acked');
    context.dispatch({ kind: 'batch-taken', to, ...ack });
  } catch (thrown) {
    const error = toRingloadError(thrown);
    if (error.code === 'stale_term') throw error;
    context.dispatch({ kind: 'batch-failed', to, taskIds: batch.tasks.map(({ id }) => id) });
  }
}

export async function askInventory(
  context: EffectContext,
  { to, afterFree, under }: EffectOf<'ask-inventory'>,
): Promise<void> {
  const { passRef } = context.run;
  const { pass } = passRef;
  try {
    const request = { ...passRef, ...pathOf(context), afterFree, ...(under && { under }) };
    const reply = await context.options.owners.inventory(to, request);
    context.dispatch({ kind: 'inventory', from: to, pass, afterFree, reply });
  } catch (thrown) {
    context.dispatch({ kind: 'inventory', from: to, pass, afterFree, reply: toWireError(thrown) });
  }
}

export async function askToMove(
  context: EffectContext,
  { to, request }: EffectOf<'ask-to-move'>,
): Promise<void> {
  const asked = context.options.owners.move(to, { ...request, ...pathOf(context) });
  const reply = await asked.catch(toWireError);
  context.dispatch({ kind: 'moved', from: to, round: request.round, reply });
}

/** Without a path, the owner looks at everything that it holds for the job. */
function pathOf({ options, lister }: EffectContext): { readonly path?: string } {
  const path = commonRootOf(options.start.spec, lister.indexWithin);
  return path === '' ? {} : { path };
}

export async function discard(context: EffectContext, effect: EffectOf<'discard'>): Promise<void> {
  const { mark } = effect.file;
  const file = { ...effect.file, ...(mark && { mark: numbered(context, mark) }) };
  await order(context, effect, () => context.options.owners.discard(effect.to, file));
  context.dispatch({ kind: 'discarded', path: effect.file.path });
}

export async function hash(
  context: EffectContext,
  { to, request }: EffectOf<'hash'>,
): Promise<void> {
  const reply = await context.options.owners.hash(to, request).catch(toWireError);
  context.dispatch({ kind: 'hashed', id: request.id, reply });
}

export async function record(context: EffectContext, effect: EffectOf<'record'>): Promise<void> {
  const compared = {
    ...context.run.passRef,
    record: stamped(context, numbered(context, effect.record)),
  };
  const error = await order(context, effect, () =>
    context.options.owners.record(effect.to, compared),
  );
  context.dispatch({ kind: 'recorded', path: effect.record.path, error });
}

/** Sends an order about a compared file. @returns the error, if all attempts have failed */
async function order(
  context: EffectContext,
  { kind, to }: { kind: string; to: PeerId },
  send: () => Promise<void>,
): Promise<WireError | undefined> {
  try {
    await context.signals.runAbortable((signal) => context.attempts.insist(send, signal));
    return undefined;
  } catch (thrown) {
    if (context.signals.isAborted) return undefined;
    const fields = { order: kind, to, ...errorFields(thrown) };
    context.options.logger.warn('peer did not carry out the result of a comparison', fields);
    return toWireError(thrown);
  }
}

function stamped<T extends object>({ options: { afterChange } }: EffectContext, value: T): T {
  return afterChange ? { ...value, afterChange } : value;
}

function numbered({ numbers: { current } }: EffectContext, record: FileRecord): FileRecord {
  return current ? { ...record, loadNumber: current.own } : record;
}
