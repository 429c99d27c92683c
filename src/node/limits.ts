/** Converts the configuration to the limits of each part. */
import type { LoadJobConfig, UfsConfig } from '../config/schema/schema.ts';
import type { ExecutorLimits } from '../job/owner/executor.ts';
import type { RunLimits } from '../job/leader/run-contract.ts';
import { MIB } from '../base/units.ts';

/**
 * Many small segments are loaded at the same time, because their speed depends on round trips, not
 * on bytes.
 */
const SMALL_TASK_FACTOR = 24;
/** Smaller segments are complete before another owner could follow their fetch. */
const FOLLOW_MIN_BYTES = MIB;
/** The segment length for which `load.concurrency` is defined. */
const FULL_SEGMENT_BYTES = 8 * MIB;

export function ownerLimits(load: LoadJobConfig): ExecutorLimits {
  return {
    windowTasks: load.windowTasks,
    windowBytes: load.windowBytes,
    parallelTasks: load.concurrency * SMALL_TASK_FACTOR,
    parallelBytes: load.concurrency * FULL_SEGMENT_BYTES,
    resultDelayMs: 10,
    resultBatchMaxCount: 256,
  };
}

export function runLimits(load: LoadJobConfig): RunLimits {
  return {
    ...load,
    silentAfterMs: 30_000,
    answerTimeoutMs: 120_000,
    windowFiles: 4000,
    windowUnits: 16_384,
    followMinBytes: FOLLOW_MIN_BYTES,
    readSegmentBytes: load.segmentSizeBytes,
    restartMaxCount: 3,
    passMaxCount: 8,
    inventoryRetryMs: 500,
    replicaWaitMs: 300_000,
  };
}

/**
 * The rate at which this peer may read from under stores before it has a lease; undefined: no
 * limit.
 */
export function ufsLimitBps({ bandwidthBps, clusterBandwidthBps }: UfsConfig): number | undefined {
  if (clusterBandwidthBps > 0) return 0;
  return bandwidthBps > 0 ? bandwidthBps : undefined;
}
