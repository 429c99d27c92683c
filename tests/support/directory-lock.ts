/** The lock of a cache directory, seen from outside. A try to take it could take it away from its peer. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { waitFor } from './wait-for.ts';

/** LevelDB writes this file once it has the lock. */
export function untilLocked(directory: string): Promise<unknown> {
  return waitFor(() => existsSync(join(directory, 'lock', 'CURRENT')), {
    what: `a peer to lock ${directory}`,
    deadlineMs: 60_000,
  });
}
