/** A load, a schedule or a pin belongs to the principal that has made it. */
import { isPrincipal } from '../../../cluster/state/shares.ts';
import { RingloadError } from '../../../base/errors.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import type { HttpServices } from '../services.ts';
import type { Use } from './use.ts';

interface Made {
  /** What was made without a token belongs to nobody. */
  readonly owner?: string | undefined;
  readonly path: string;
  readonly paths?: readonly string[] | undefined;
}

/**
 * @param what such as `stop the load`
 * @throws forbidden unless the caller is its maker, an admin, or the owner of the published directories that it is in
 */
export function requireMayEnd(
  { caller }: Use,
  snapshots: Pick<HttpServices['snapshots'], 'known'>,
  { owner, path, paths = [path] }: Made,
  what: string,
): void {
  if (caller.role === 'admin' || !isPrincipal(owner) || owner === caller.name) return;
  const isOwn = (each: string): boolean =>
    snapshots.known(each).some((it) => it.owner === caller.name && isAtOrBelow(it.root, each));
  if (isPrincipal(caller.name) && paths.every(isOwn)) return;
  const message = `${caller.name} may not ${what} of ${path}, which ${owner} has made: only ${owner}, the owner of its published directory or an admin may`;
  throw new RingloadError('forbidden', message);
}
