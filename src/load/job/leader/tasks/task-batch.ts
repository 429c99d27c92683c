/** Builds the message that carries a batch of tasks to an owner. */
import { copiesOf, hasSeveralCopies } from '../../../../base/model/copies.ts';
import type { Epoch, PeerId } from '../../../../base/ids.ts';
import { withAttributes } from '../../../../base/model/object-attributes.ts';
import { WHOLE_PART } from '../../../../base/model/part.ts';
import type { OwnerBatch } from './assigner.ts';
import type { PassFile } from '../pass/file-window.ts';
import type {
  LackingRequest,
  MoveOptions,
  PassRef,
  Task,
  TaskBatch,
  TaskFile,
} from '../../protocol.ts';
import type { JobSpec } from '../../spec/spec.ts';
import { carriesRecord, hasChain, isFirstCopy, type Unit } from './unit.ts';

/** In so many attempts an owner waits for a source and does not read the under store again. */
const PATIENT_ATTEMPT_COUNT = 2;

export interface BatchContext {
  readonly pass: PassRef;
  readonly epoch: Epoch;
  readonly spec: JobSpec;
  readonly taskRetryMaxCount: number;
  readonly followMinBytes: number;
  readonly isSparing?: boolean;
  readonly hasSpares?: boolean;
}

function taskFileOf({ object, check, isRefetched, partial }: PassFile): TaskFile {
  const { path, version, sizeBytes, mtimeMs, linkTarget } = object;
  const file: { -readonly [Key in keyof TaskFile]: TaskFile[Key] } = {
    path,
    version,
    sizeBytes,
    mtimeMs,
  };
  if (linkTarget !== undefined) file.linkTarget = linkTarget;
  if (partial && partial.part < WHOLE_PART) file.part = partial.part;
  if (check) file.sum = check.algorithm;
  if (object.hash) file.hasHash = true;
  if (isRefetched) file.isRefetched = true;
  return file;
}

/** While no owner holds the unit, only this peer knows the attributes of its object. */
function fetcherOf(unit: Unit): PeerId | undefined {
  return unit.tasks.find(isFirstCopy)?.owner;
}

/** Each file is listed once, even if the batch has several of its segments. */
export function buildBatch(context: BatchContext, { tasks }: OwnerBatch): TaskBatch {
  const { pass, epoch, spec } = context;
  const files: TaskFile[] = [];
  const positions = new Map<PassFile, number>();
  const positionOf = (file: PassFile): number => {
    const known = positions.get(file);
    if (known !== undefined) return known;
    const position = files.push(taskFileOf(file)) - 1;
    positions.set(file, position);
    return position;
  };
  return {
    epoch,
    ...pass,
    tasks: tasks.map(({ id, attempt, kind, unit, owner, sources }): Task => {
      const { index, length } = unit;
      const record = carriesRecord(unit, owner);
      const follows = kind === 'follow';
      const copy = kind === 'copy' || follows;
      const file = positionOf(unit.file);
      const known = files[file];
      const { attributes } = unit.file.object;
      if (record && known && attributes) files[file] = withAttributes(known, attributes);
      const task = { id, attempt, file, index, length, record, sources, copy };
      if (!hasChain(unit) || spec.reload || length < context.followMinBytes)
        return follows ? { ...task, follows } : task;
      const fetcher = follows && record ? fetcherOf(unit) : undefined;
      return { ...task, isChained: true, ...(follows && { follows }), ...(fetcher && { fetcher }) };
    }),
    files,
    options: {
      ...contentOptionsOf(spec, pass.pass),
      ...moveOptionsOf(spec, context.isSparing),
      ...(context.hasSpares && { hasSpares: true }),
      metadataOnly: spec.metadataOnly,
      ...(spec.from && { importer: spec.from.role }),
      // The last attempt must be free to use the under store, so the smaller number counts.
      patientAttemptCount: Math.min(PATIENT_ATTEMPT_COUNT, context.taskRetryMaxCount),
      // Fetches of a reload are not followed: a follower would copy the old segment that the source
      // still has.
      ...(hasSeveralCopies(spec) && !spec.reload && { followMinBytes: context.followMinBytes }),
    },
  };
}

/** The options that say which cached segments and records a pass accepts. */
export function contentOptionsOf(spec: JobSpec, pass: number): LackingRequest['options'] {
  const { segmentSizeBytes, segmented, reload, verify } = spec;
  return { segmentSizeBytes, segmented, reload, deepVerify: verify && pass > 1, ...copiesOf(spec) };
}

/** The options that tasks and moves have in common. */
export function moveOptionsOf(spec: JobSpec, isSparing = false): MoveOptions {
  return {
    segmented: spec.segmented,
    ...copiesOf(spec),
    reload: spec.reload,
    ...(isSparing && { isSparing: true }),
    ...(spec.bandwidthBps !== undefined && { bandwidthBps: spec.bandwidthBps }),
    ...(spec.priority !== undefined && { priority: spec.priority }),
    ...(spec.owner !== undefined && { principal: spec.owner }),
  };
}
