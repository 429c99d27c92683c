/** A task as its owner runs it: the request for its segment, and the record of its file. */
import type { Share } from '../../../base/collections/fair-queue.ts';
import { invalidArgument, RingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { StopSignal } from '../../../base/stop-signal.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import { segmentKeyOf } from '../../../cache/segment-cache.ts';
import type {
  Loaded,
  LoadOutcome,
  LoadRequest,
  StoppableRequest,
} from '../../../transfer/load-request.ts';
import {
  METADATA_ONLY_INDEX,
  type PassRef,
  type Task,
  type TaskBatch,
  type TaskOptions,
  type TaskResult,
} from '../protocol.ts';

/** Tasks of one batch that start together. */
export interface StartedTasks {
  readonly pass: PassRef;
  readonly batch: TaskBatch;
  /** Each with the signal that stops it. */
  readonly tasks: ReadonlyMap<Task, StopSignal>;
  /** Called when the bytes of the segment begin to arrive, so that owners can follow. */
  readonly onBegun: (task: Task) => void;
  /** Each task comes here once, together with those that end at the same time. */
  readonly onEnded: (ended: readonly EndedTask[]) => void;
}

export interface EndedTask {
  readonly task: Task;
  readonly result: TaskResult | RingloadError;
  /** With an error: as in {@link TaskResult}. */
  readonly isReplacing?: true;
}

/** A task while it runs, and its request for its segment. */
export interface Work extends StoppableRequest {
  readonly task: Task;
  /** What the task wants to store. It gets what the load finds out. */
  readonly record: Mutable<FileRecord>;
  /** What the catalogue has made of it. */
  stored: FileRecord | undefined;
  /** Why the record was not stored, although those of other tasks were. */
  refusal?: RingloadError;
  /** The catalogue keeps the record of another version instead. */
  isReplacing: boolean;
  loadCount: number;
  /** Of the copy that a reload replaces. */
  earlierCrc32c?: number | undefined;
}

export interface Stored extends Loaded<Work> {
  readonly outcome: LoadOutcome;
}

export type Meter = NonNullable<LoadRequest['meter']>;
export type Mutable<T> = { -readonly [K in keyof T]: T[K] };

export interface WorkOptions {
  readonly meter: Meter;
  readonly share: Share;
  /** Data endpoint of a member. Undefined when it is unknown. */
  readonly endpointOf: (peer: PeerId) => string | undefined;
}

/** @throws invalid_argument; peer_unreachable while the addresses of the sources are not known */
export function workOf(
  { batch, onBegun }: StartedTasks,
  task: Task,
  signal: StopSignal,
  { meter, share, endpointOf }: WorkOptions,
): Work {
  const record = recordOf(batch, task);
  const { options, jobId } = batch;
  const { followMinBytes = Infinity, bandwidthBps } = options;
  const wanted = batch.files[task.file]?.sum;
  const isPatient = task.attempt < options.patientAttemptCount;
  const isFollowed = task.length >= followMinBytes && (!task.copy || task.isChained === true);
  const sources = task.index === METADATA_ONLY_INDEX ? [] : sourcesOf(task, options);
  const peerEndpoints: string[] = [];
  for (const peer of sources) {
    const endpoint = endpointOf(peer);
    if (endpoint !== undefined) peerEndpoints.push(endpoint);
  }
  if (isPatient && peerEndpoints.length === 0 && sources.length > 0) {
    // The source may be a new member that this peer will know soon.
    throw new RingloadError(
      'peer_unreachable',
      'this peer does not know the address of any source yet',
    );
  }
  return {
    key: segmentKeyOf(record, task.index),
    lengthBytes: task.length,
    fileSizeBytes: record.sizeBytes,
    peerEndpoints,
    allowUfs: task.follows !== true,
    waitForPeers: isPatient,
    job: jobId,
    isSparing: options.isSparing,
    reload: options.reload,
    importer: options.importer,
    isRefetched: batch.files[task.file]?.isRefetched,
    deepVerify: options.deepVerify,
    meter,
    // No checksum is computed for a copy: its source has reported the checksum already, and copies
    // are compared by CRC32C.
    sum: wanted === 'crc32c' || task.copy ? undefined : wanted,
    follows: task.follows,
    isChained: task.isChained,
    onBegun: isFollowed ? onBegun.bind(undefined, task) : undefined,
    share,
    bandwidthBps,
    signal,
    task,
    record,
    stored: undefined,
    isReplacing: false,
    loadCount: 0,
  };
}

export function hasSegment({ task }: Work): boolean {
  return task.index !== METADATA_ONLY_INDEX;
}

export function isStored(loaded: Loaded<Work>): loaded is Stored {
  return !(loaded.outcome instanceof RingloadError);
}

/**
 * The peers that are asked for the segment before the under store. A reload copies only what a source
 * has acknowledged for this job: other peers may hold the old bytes.
 */
export function sourcesOf(
  { copy, sources }: Task,
  { reload }: Pick<TaskOptions, 'reload'>,
): readonly PeerId[] {
  return reload && !copy ? [] : sources;
}

/** The record of the file that the task belongs to. @throws invalid_argument */
export function recordOf(batch: TaskBatch, task: Task): FileRecord {
  const file = batch.files[task.file];
  if (!file) {
    throw invalidArgument(
      `task ${String(task.id)} names file ${String(task.file)} of ${String(batch.files.length)}`,
    );
  }
  const { segmentSizeBytes, segmented, replicaCount, on } = batch.options;
  const { afterFree = 0, jobId } = batch;
  const { path, version, sizeBytes, mtimeMs, linkTarget, attributes } = file;
  const record: Mutable<FileRecord> = {
    segmentSizeBytes,
    segmented,
    replicaCount,
    loadedBy: jobId,
    path,
    version,
    sizeBytes,
    mtimeMs,
  };
  if (on) record.on = on;
  if (file.part !== undefined) record.part = file.part;
  if (linkTarget !== undefined) record.linkTarget = linkTarget;
  if (attributes) record.attributes = attributes;
  if (afterFree > 0) record.afterFree = afterFree;
  if (batch.afterChange) record.afterChange = batch.afterChange;
  if (batch.number) record.loadNumber = batch.number.own;
  return record;
}
