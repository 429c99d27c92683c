/** Opens the writes of clients, and their renames. */
import { mayOpenS3, isLoopback } from '../../../admin/config/trust.ts';
import { RingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import { isInBucket } from '../../../contract/buckets.ts';
import type { WriteService } from '../../../http/rest/services.ts';
import { Authenticator } from '../../../http/s3/authenticator.ts';
import { guardedWrites } from '../../../write/hidden/guarded-writes.ts';
import { withShares } from '../../../write/objects/shared-writes.ts';
import type { Writes } from '../../../write/objects/writes.ts';
import { s3Clients } from '../access-parts.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';
import type { ReadParts } from '../read-parts.ts';
import type { ChangeParts } from './change-parts.ts';
import { type HiddenParts, openHiddenParts } from './hidden-parts.ts';
import { openKeptWrites } from './kept-parts.ts';
import { openOnceParts } from './once-parts.ts';
import { type RenameParts, openRenameParts } from './rename-parts.ts';
import type { Attempts } from '../../../write/once/attempt.ts';
import { meteredWrites } from '../metered-sources.ts';

interface Context extends Wiring {
  readonly order: ChangeParts;
  readonly reads: ReadParts;
}

export interface WritingParts extends RenameParts {
  readonly attempts: Attempts;
  readonly hidden: HiddenParts;
  /** For the S3 port. */
  readonly writes: Writes;
  /** For the REST port. */
  readonly write: WriteService;
  /** Who may use the S3 port. */
  readonly authenticator: Authenticator;
}

export function openWriteParts(context: Context): WritingParts {
  const { platform, local, access, loaded, reads } = context;
  const { stores, clock } = local;
  const { files } = reads;
  const { pauses, attempts } = openOnceParts(context);
  const kept = openKeptWrites(context);
  const hidden = openHiddenParts(context);
  const { renamer, notices } = openRenameParts({ ...context, pauses, kept, guard: hidden.guard });
  const atStores = local.movers.openWrites({
    stores,
    notices,
    kept,
    files,
    endpointsOf: (peers, bytes) => nearestFirst(context, peers, bytes),
  });
  const connectionCount = Math.min(
    loaded.config.ufs.connectionMaxCount,
    platform.stores.socketMaxCount,
  );
  const writes = meteredWrites(
    withShares(guardedWrites(atStores, hidden), connectionCount, clock),
    reads.waitBook.meter,
  );
  const authenticator = new Authenticator({
    ...s3Clients(loaded, access.list),
    wallMs: () => clock.wallMs(),
  });
  access.onChange(() => authenticator.replace(s3Clients(loaded, access.list)));
  const write = restWrites(context, authenticator, writes);
  return { renamer, notices, attempts, hidden, writes, write, authenticator };
}

/** Without tokens, a client may write at the REST port only if it could at the S3 port without signing. */
function restWrites(
  { local, access, loaded: { config, secrets } }: Context,
  authenticator: Authenticator,
  writes: Writes,
): WriteService {
  const isPublic = mayOpenS3(config, secrets) && !isLoopback(config.s3.host);
  return (paths, isOverLoopback) => {
    const reachesS3 = isPublic || isOverLoopback;
    if (!access.list && !(reachesS3 && authenticator.allowsUnsignedWrites)) {
      const message =
        'this client may not write at the S3 port without a key pair, so it needs a token here: give the peers an access.file';
      throw new RingloadError('forbidden', message);
    }
    const outside = paths.find((path) => !isInBucket(local.stores, path));
    if (outside === undefined) return writes;
    const message = `${outside.slice(0, 200)} is not in a store that is a bucket of the S3 port`;
    throw new RingloadError('path_not_mounted', message);
  };
}

/** The data endpoints of these peers. @param bytes will be read from the first one */
function nearestFirst(
  { cluster: { ring, self, endpointOf }, metrics }: Context,
  peers: readonly PeerId[],
  bytes: number,
): string[] {
  const rankOf = (endpoint: string): number =>
    endpoint === endpointOf(self) ? -1 : Number(ring.isFarEndpoint(endpoint));
  const endpoints = peers.flatMap((peer) => endpointOf(peer) ?? []);
  const [first] = endpoints.sort((a, b) => rankOf(a) - rankOf(b));
  if (first && rankOf(first) > 0) metrics.count('cross_zone_bytes_total', { kind: 'read' }, bytes);
  return endpoints;
}
