/** Finds out who sent a request, and refuses it if the caller's role is too small for the route. */
import { isDeepStrictEqual } from 'node:util';
import {
  includesRole,
  NOBODY,
  type Principal,
  type Role,
  withSnapshots,
} from '../../../read/rights/principal.ts';
import { RingloadError } from '../../../base/errors.ts';
import { PermittedFiles } from '../../../read/engine/permitted-files.ts';
import type { GrantSigner } from '../../../auth/access-list.ts';
import { isSecretToken } from '../../../auth/credentials.ts';
import { splitJobToken } from '../../../auth/job-credentials.ts';
import { ONLY_OWN_USER, type Tokenless, tokenlessPrincipal } from '../../../auth/tokenless.ts';
import { isOfOwnUser } from '../../../base/net/own-user.ts';
import { asksForProgress } from '../../alluxio/load-request.ts';
import type { HttpContext, HttpDeps, HttpMiddleware } from '../context.ts';
import type { Route, RouteContext } from '../route.ts';
import { CallerJobs } from './caller-jobs.ts';
import { isUnsignedGrant } from './grants.ts';
import { presentedIn } from './presented.ts';
import type { HttpServices } from '../services.ts';

/** Who may use a port. It may change at any time. */
export interface Callers {
  /** False: there are no principals, and a token counts for nothing. */
  readonly wantsTokens: boolean;
  readonly tokenless: Tokenless;
  /** Whether `/metrics` wants a token too. */
  readonly guardsMetrics: boolean;
  /** The principal whose token it is. */
  find(token: string): Principal | undefined;
  /** The token that a grant names. */
  findSigner(id: string): GrantSigner | undefined;
}

const CHALLENGE = 'Bearer realm="ringload"';

/** Sets `caller`, `use` and `services` of `ctx.state`. */
type Admit = (ctx: HttpContext, caller: Principal | undefined) => void;

export function admission(services: HttpServices, { requestLimits, clock }: HttpDeps): Admit {
  return ({ state, req }, known) => {
    const caller = known ?? NOBODY;
    const from = req.socket.remoteAddress ?? '';
    const limited = requestLimits.limited(services.files, known?.name);
    const files = new PermittedFiles(limited, caller, services.resolveLinks);
    state.caller = known;
    state.use = {
      caller,
      links: files.links,
      get attempt() {
        return state.attempt;
      },
      note: (change) => {
        if (state.attempt.isRepeat) return;
        services.audit.note({ atMs: clock.wallMs(), who: caller.name, from, ...change });
      },
    };
    state.services = { files, jobs: new CallerJobs(services, state.use, requestLimits) };
  };
}

/** Admits the owner of the request's token, or a caller that needs none. It refuses nothing: some routes are open to everybody. */
export function findCaller(callers: Callers, admit: Admit): HttpMiddleware {
  return async (ctx, next) => {
    const { isTokenless, token, snapshots } = presentedIn(ctx);
    const find = (): Principal | undefined => {
      const isIgnored = !callers.wantsTokens && !isSecretToken(token);
      if (isIgnored || isTokenless || isUnsignedGrant(token))
        return tokenlessPrincipal(callers.tokenless, isOfOwnUser(ctx.req.socket));
      return token === undefined ? undefined : callers.find(token);
    };
    const caller = find();
    admit(ctx, caller && withSnapshots(caller, snapshots));
    ctx.state.hasOtherPaths = () =>
      !isDeepStrictEqual((find() ?? NOBODY).paths, (caller ?? NOBODY).paths);
    await next();
  };
}

/** For a route that takes grants. That of a job has the form of its token, and so its snapshots. */
export function admitGrantee(ctx: RouteContext, { grant }: Route, admit: Admit): void {
  if (!grant) return;
  const text = grant.textIn(ctx);
  const job = splitJobToken(text);
  const caller = ctx.state.caller ?? grant.granteeOf(job?.own ?? text, ctx);
  admit(ctx, caller && withSnapshots(caller, job?.snapshots ?? ''));
}

/** @throws as {@link requireCaller} */
export function guard(ctx: HttpContext, route: Route, callers: Callers): void {
  const role = asksForProgress(ctx.state.query) ? (route.progressRole ?? route.role) : route.role;
  if (role === 'open' || (role === 'metrics' && !callers.guardsMetrics)) return;
  requireCaller(ctx, callers, role === 'metrics' ? 'read' : role);
}

/** @throws as {@link requireRole}, and forbidden where no token could help */
export function requireCaller(
  ctx: HttpContext,
  { wantsTokens, tokenless }: Callers,
  role: Role,
): void {
  const canHelp = (): boolean =>
    wantsTokens || !tokenless.ownUser || isSecretToken(presentedIn(ctx).token);
  if (!ctx.state.caller && !canHelp()) throw new RingloadError('forbidden', ONLY_OWN_USER);
  requireRole(ctx, role);
}

/** @throws unauthenticated (401) with WWW-Authenticate; forbidden (403) */
export function requireRole(ctx: HttpContext, role: Role): void {
  const { caller } = ctx.state;
  if (caller === undefined) {
    const isMissing = presentedIn(ctx).isTokenless;
    ctx.set('WWW-Authenticate', isMissing ? CHALLENGE : `${CHALLENGE}, error="invalid_token"`);
    const message = isMissing
      ? 'this cluster wants a token: send Authorization: Bearer …, or set RINGLOAD_TOKEN'
      : isSecretToken(presentedIn(ctx).token)
        ? 'this peer has another secret, or the clocks differ by over 15 minutes'
        : 'this peer does not know the token: it is wrong, revoked or expired';
    throw new RingloadError('unauthenticated', message);
  }
  if (includesRole(caller.role, role)) return;
  ctx.set('WWW-Authenticate', `${CHALLENGE}, error="insufficient_scope", scope="${role}"`);
  throw new RingloadError(
    'forbidden',
    `${caller.name} has the role ${caller.role}${caller.paths ? ' on some paths' : ''}: this request needs the role ${role}`,
  );
}
