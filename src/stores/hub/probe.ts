/**
 * Whether the hub responds, accepts the token, and has the mounted repository. Every peer probes every
 * minute, and more often while the console is open. The hub's API has a small quota, so a probe requests
 * a static file, and the API only if it has not confirmed the mount for a while.
 */
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { HttpStore } from '../kit/http-store.ts';
import { parseHubPath } from './hub-path.ts';
import type { HubProtocol } from './hub-protocol.ts';
import { HUB } from './kind.ts';

/** One window of the hub's quotas. */
const CONFIRMED_MS = 5 * 60_000;

export function hubProbe(
  store: HttpStore,
  protocol: HubProtocol,
  { path, nowMs }: { readonly path: string; readonly nowMs: () => number },
): (signal: AbortSignal) => Promise<void> {
  let confirmedMs = -Infinity;
  const request = (target: string, signal: AbortSignal): Promise<void> =>
    store.document(`reach ${path}`, protocol.at(target), signal, () => undefined);
  return async (signal) => {
    if (nowMs() - confirmedMs < CONFIRMED_MS)
      return request('/robots.txt', signal).catch(ifMissing);
    if (HUB.hasNoListing?.(path) === true) {
      await request(protocol.hasToken ? '/api/whoami-v2' : '/robots.txt', signal).catch(ifMissing);
    } else {
      const { kind, id, revision } = parseHubPath(path).repository;
      await request(
        `/api/${kind}/${id}/revision/${encodeURIComponent(revision)}?expand=sha`,
        signal,
      ).catch((thrown: unknown) => {
        const { code, message } = toRingloadError(thrown);
        // Nothing of the mount can be read, as with a missing bucket.
        throw code === 'ufs_not_found'
          ? new RingloadError(code, message, { details: { bucket: true } })
          : thrown;
      });
    }
    confirmedMs = nowMs();
  };
}

/** A mirror need not have the route: its refusal is a response, too. */
function ifMissing(thrown: unknown): void {
  const { code } = toRingloadError(thrown);
  if (code !== 'ufs_not_found' && code !== 'ufs_forbidden') throw thrown;
}
