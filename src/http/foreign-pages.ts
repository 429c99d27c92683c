/** Refuses requests that a page of another web site caused: see `access/foreign-page.ts`. */
import type { Middleware } from 'koa';
import { foreignNameIn, isFromForeignPage, unknownNameMessage } from '../access/foreign-page.ts';
import { RingloadError } from '../base/errors.ts';
import type { HttpState } from './context.ts';

/** They tell nothing but whether this peer works, and orchestrators ask them under any name. */
const PROBES = new Set(['/healthz', '/livez', '/readyz', '/health']);
const LOOPBACK = /^(?:127\.|::1$|::ffff:127\.)/;

/** @param hosts names that clients on this machine may use for this peer, in lower case. */
export function refuseForeignPages(hosts: readonly string[]): Middleware<HttpState> {
  return async (ctx, next) => {
    if (!PROBES.has(ctx.state.path))
      refuseForeignPage(ctx, ctx.req.socket.localAddress ?? '', hosts);
    await next();
  };
}

/** @throws forbidden */
export function refuseForeignPage(
  headers: { get(name: string): string },
  localAddress: string,
  hosts: readonly string[],
): void {
  const host = headers.get('host');
  if (
    isFromForeignPage({ host, origin: headers.get('origin'), site: headers.get('sec-fetch-site') })
  ) {
    throw new RingloadError('forbidden', 'a page of another web site caused this request');
  }
  const name = LOOPBACK.test(localAddress) ? foreignNameIn(host, hosts) : undefined;
  if (name !== undefined) throw new RingloadError('forbidden', unknownNameMessage(name));
}
