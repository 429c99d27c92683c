/** The inputs, limits and readable state of a job run. */
import type { PeerId } from '../../../../base/ids.ts';
import type { Random } from '../../../../base/random.ts';
import type {
  Fit,
  JobCheckpoint,
  PeerTally,
} from '../../../../cluster/state/records/job-record.ts';
import type { AssignerLimits } from '../tasks/assigner.ts';
import type { FileFilter } from '../../spec/file-filter.ts';
import type { FailedFile, JobCounters, TaskIncident } from '../../report/job-status.ts';
import type { Placement } from '../../../../base/model/placement.ts';
import type { PassRef } from '../../protocol.ts';
import type { JobSpec } from '../../spec/spec.ts';

export interface RunLimits extends AssignerLimits {
  /** Listed files that may be waiting or in progress at once. Bounds the memory of the leader. */
  readonly windowFiles: number;
  /** Units that may be open at once. */
  readonly windowUnits: number;
  /** Both windows grow with those that the owners grant, up to this number. Absent: they are fixed. */
  readonly windowMaxCount?: number | undefined;
  readonly checkpointIntervalMs: number;
  /** Owners follow running fetches of at least this size. */
  readonly followMinBytes: number;
  /** Segment size of files that are read through. Default: that of the job. */
  readonly readSegmentBytes?: number;
  /** Failed attempts of one task before its file fails. */
  readonly taskRetryMaxCount: number;
  /** How long the under store may make one task wait before this counts as a failed attempt. */
  readonly throttlePatienceMs: number;
  /** How often one file may change before it fails. */
  readonly restartMaxCount: number;
  /** Number of comparisons with different inventories after which the job fails. */
  readonly passMaxCount: number;
  readonly inventoryRetryMs: number;
  /** How long a job waits for peers when fewer peers are up than it wants replicas. */
  readonly replicaWaitMs: number;
}

export interface RunStart {
  /** The run makes a snapshot that shares its records. Default false. */
  readonly freezes?: boolean;
  /** It does not wait for silent peers, because fewer copies would do. Default false. */
  readonly inheritsCount?: boolean;
  /** If it is too large, its error advises a load of a part. Default false. */
  readonly advisesFit?: boolean;
  readonly ref: Omit<PassRef, 'pass'>;
  readonly spec: JobSpec;
  readonly checkpoint: JobCheckpoint | undefined;
  /** Whether a file passes the job's filters. */
  readonly accepts: FileFilter;
  readonly placement: Placement;
  readonly limits: RunLimits;
  readonly random: Random;
  /** Whether files that the store has deleted are removed after a pass. Default false. */
  readonly removesDeleted?: boolean;
  /** An earlier load of the same files has left copies on stand-ins. Default false. */
  readonly hasStandIns?: boolean;
  /** Number of the newest free that affects the job. Default 0. */
  readonly lastFree?: number;
  /** Higher than the id of every earlier task in this run and term. Default 1. */
  readonly firstTaskId?: number;
}

/** The state of a run that can be read at any time. */
export interface RunView {
  readonly state: 'RUNNING' | 'VERIFYING';
  readonly pass: number;
  readonly listingDone: boolean;
  /** Of a load with `fit`, once it has chosen its part. */
  readonly fit?: Fit | undefined;
  readonly counters: JobCounters;
  readonly retryQueueLength: number;
  readonly tallies: ReadonlyMap<PeerId, PeerTally>;
  readonly failures: readonly FailedFile[];
  readonly failedTasks: readonly TaskIncident[];
  readonly retryingTasks: readonly TaskIncident[];
  /** Silent owners that the run waits for, or for which other peers stand in. */
  readonly missedPeers: readonly PeerId[];
  outCountOf(peer: PeerId): number;
}
