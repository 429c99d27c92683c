/** Interface of the service for snapshots. `src/admin/services` implements it. */
import type { ValueOf } from '../../base/model/json-schema.ts';
import type * as schemas from './schemas/snapshots.ts';
import type { Attempt } from '../../write/once/attempt.ts';

export type SnapshotStatus = ValueOf<typeof schemas.snapshot>;

type Holder = Pick<SnapshotStatus['holders'][number], 'name' | 'by'>;

export interface SnapshotService {
  /**
   * The snapshots of the root at or above the path, oldest first. Works without a quorum, and is stale then.
   * @param path undefined: of all roots
   */
  list(
    path: string | undefined,
  ): Promise<{ readonly snapshots: readonly SnapshotStatus[]; readonly stale: boolean }>;
  /** All snapshots, as this peer knows them. */
  known(): readonly SnapshotStatus[];
  /** Looks for every file of the snapshot on the reachable peers. */
  missing(snapshot: SnapshotStatus): Promise<NonNullable<SnapshotStatus['missing']>>;
  rollBack(root: string, id: string, attempt?: Attempt): Promise<void>;
  /** @param id undefined: all, with the loads and the schedule that would make more @throws conflict */
  remove(root: string, id: string | undefined, force: boolean, attempt?: Attempt): Promise<void>;
  hold(
    snapshot: SnapshotStatus,
    holder: Holder & { readonly leaseMs: number },
    attempt?: Attempt,
  ): Promise<void>;
  release(snapshot: SnapshotStatus, holder: Holder, attempt?: Attempt): Promise<void>;
}
