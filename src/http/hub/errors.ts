/** Errors as the hub's clients expect them, from its routes and from the serving threads. */
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { Field } from '../../base/http/header-map.ts';
import { errorFor, type Principal } from '../../read/rights/principal.ts';
import type { HttpContext } from '../rest/context.ts';
import { isUnreachable } from '../../stores/reach.ts';

const MESSAGE_FIELD = 'X-Error-Message';
const ONLY_READS =
  'HF_ENDPOINT is a Ringload peer, which only serves reads of repositories: use the hub itself for this call';

/** For a request that no route has matched, such as an upload. Clients show this field to their user. */
export function explainUnrouted(ctx: HttpContext, next: () => Promise<void>): Promise<void> {
  if (ctx.state.path.startsWith('/hf/')) ctx.set(MESSAGE_FIELD, ONLY_READS);
  return next();
}

export function hubErrorFields(caller: Principal, thrown: unknown): Field[] {
  const { code, message } = toRingloadError(errorFor(caller, thrown));
  const fields: Field[] = message.includes('GatedRepo') ? [['X-Error-Code', 'GatedRepo']] : [];
  // A response to HEAD has no other place for it.
  const text = message.replace(/[^ -~]/g, '?').slice(0, 1000);
  return code === 'internal' ? fields : [...fields, [MESSAGE_FIELD, text]];
}

/**
 * Clients repeat a request for half a minute after 5xx, and take 404 for a file that is optional. The routes
 * of xet keep their 5xx, because there one 409 ends the download of a whole file.
 * @param path of a file of a hub. Undefined for any other file, whose error stays as it is.
 */
export function whileUnreachable(thrown: unknown, path: string | undefined): unknown {
  const { code, message } = toRingloadError(thrown);
  if (path === undefined || !isUnreachable(thrown) || code === 'ufs_throttled') return thrown;
  const reason = `${path} is not cached (left out by its load, never read, or evicted), and the hub is unreachable: ${message}`;
  return new RingloadError('conflict', reason, { cause: thrown });
}
