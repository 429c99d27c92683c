/** Begins the attempt of a request that changes something: see `src/write/once`. */
import { invalidArgument } from '../../base/errors.ts';
import { KEY_HEADER } from '../../base/http/write-headers.ts';
import { quoted } from '../../load/job/spec/canonical-path.ts';
import { NO_CLIENT, type Attempt } from '../../write/once/attempt.ts';
import { asksForProgress } from '../alluxio/load-request.ts';
import { readBody } from './body.ts';
import type { HttpContext, HttpDeps } from './context.ts';
import type { Operation, Route } from './route.ts';

/** @throws peer_paused, key_reused, invalid_argument, and as {@link readBody} */
export async function attemptOf(ctx: HttpContext, route: Route, deps: HttpDeps): Promise<Attempt> {
  const { attempts } = deps.services;
  const { arrivedMs, caller } = ctx.state;
  const change = changeOf(ctx, route);
  if (!change) return NO_CLIENT;
  const key = change === 'keyed' ? keyOf(ctx) : undefined;
  if (key === undefined) return attempts.begin(undefined, arrivedMs);
  const body = await readBody(ctx, deps);
  const content = `${ctx.method} ${ctx.originalUrl} ${body.toString('latin1')}`;
  return attempts.begin({ by: caller?.name ?? '', key, content }, arrivedMs);
}

/** What needs the role `load` in Alluxio's protocols is a load, a stop or a free, even with GET. */
function changeOf(ctx: HttpContext, { operation, role, progressRole }: Route): Operation['change'] {
  if (operation) return operation.change;
  const isProgress = progressRole !== undefined && asksForProgress(ctx.state.query);
  return role === 'load' && !isProgress ? 'keyed' : undefined;
}

/** The IETF's draft puts the key in quotes, and most clients do not. */
function keyOf({ req }: HttpContext): string | undefined {
  const given = req.headers[KEY_HEADER.toLowerCase()]?.toString();
  const key = given?.replace(/^"(.*)"$/, '$1');
  if (key === undefined || /^[!-~]{1,255}$/.test(key)) return key;
  const rule = 'must be 1 to 255 visible characters of ASCII';
  throw invalidArgument(`${KEY_HEADER} ${quoted(key)} ${rule}`);
}
