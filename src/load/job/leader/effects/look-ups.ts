/** Asks the under store about one object of a run. */
import {
  announcedWaitMs,
  errorFields,
  toRingloadError,
  toWireError,
} from '../../../../base/errors.ts';
import type { UfsObject } from '../../../../stores/under-store.ts';
import { listFailed, type EffectContext, type EffectOf } from './effect-context.ts';

export async function stat(
  context: EffectContext,
  { path, wantsHash }: EffectOf<'stat'>,
  signal: AbortSignal,
): Promise<void> {
  const lookUp = async (): Promise<UfsObject> => {
    const store = context.options.stores.storeOf(path);
    const found = await store.stat(path, signal);
    if (!wantsHash || found.hash) return found;
    const [listed] = (await store.list({ root: path, limit: 1 }, signal)).objects;
    return listed?.path === path ? listed : found;
  };
  const found = await context.attempts.insist(lookUp, signal).catch(toWireError);
  context.dispatch({ kind: 'stat', path, found });
}

/** Asks the under store for the checksum of an object. The load also goes on without one. */
export async function askChecksum(
  context: EffectContext,
  { path, version }: UfsObject,
  signal: AbortSignal,
): Promise<void> {
  try {
    const { stores, start } = context.options;
    const object = { path, version, importer: start.spec.from?.role };
    const ask = () => stores.storeOf(path).checksum(object, signal);
    const found = await context.attempts.obeyWaits(ask, signal);
    context.dispatch({ kind: 'checksum', path, version, found });
  } catch (thrown) {
    if (announcedWaitMs(toRingloadError(thrown)) !== undefined) listFailed(context, thrown);
    const fields = { path, ...errorFields(thrown) };
    context.options.logger.debug('checksum of an object not received', fields);
    context.dispatch({ kind: 'checksum', path, version, found: undefined, hasFailed: true });
  }
}
