/** Collaborators of the cache that do nothing. */
import type { CacheUsers } from '../../../src/cache/io/cache-parts.ts';
import type { ScanSegment } from '../../../src/cache/segment-cache.ts';

/** The cache reads the bytes of checks and moves itself. */
export const NO_SCAN: ScanSegment = async () => undefined;

export const NO_USERS: CacheUsers = {
  expectedBy: () => undefined,
  beforeEviction: () => undefined,
  awaitDeleted: () => undefined,
  onDamaged: () => undefined,
};

/** No snapshot ever ends. */
export const LASTING_SNAPSHOTS = { isDead: () => false, onCopiedOut: () => undefined };
