/**
 * The one place at which `src/compat` is plugged in. Without it a peer runs beside peers of its own
 * version only, and opens only data of that version.
 */
import type { Clock } from '../base/clock.ts';
import type { Logger } from '../base/logger.ts';
import type { ClusterParts } from '../coordination/cluster-parts.ts';
import type { StateRules } from '../cluster/membership/consensus/replicated-state.ts';
import { COMPAT } from '../compat/io/open-compat.ts';
import type { LaterWrites } from '../read/snapshots/later-writes.ts';
import type { ChangeQueue } from '../versions/change-queue.ts';
import type { JobId } from '../base/ids.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import type { FileCatalog } from '../cache/file-catalog.ts';
import type { SharedRecords } from '../cache/index/shared-records.ts';

/** What the log of changes and the cached names leave to `src/compat/compat.ts`, which explains each. */
export interface Translations {
  orderUnsent(queue: ChangeQueue): void;
  laterWrites(): LaterWrites;
  learnNotes(): Promise<void>;
  isWrittenSince(submittedMs: number, path: string): boolean;
  close(): Promise<void>;
}

export interface EarlierParts {
  readonly catalog: FileCatalog;
  readonly shared: SharedRecords;
  readonly cluster: ClusterParts;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface EarlierReleases {
  readonly rules: StateRules;
  /** Orders the jobs whose passes have no numbers, from 0 on. */
  readonly jobPositions: (jobs: ClusterState['jobs']) => (job: JobId) => number | undefined;
  readonly open: (dataDir: string, parts: EarlierParts) => Translations;
}

export const EARLIER_RELEASES: EarlierReleases | undefined = COMPAT;
