/** What an owner reports of a task that has succeeded. */
import { hasSeveralCopies } from '../../../base/model/copies.ts';
import { recordDigestText, segmentDigestText } from '../../../cache/digest.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import type { LoadOutcome } from '../../../transfer/load-request.ts';
import type { Task, TaskBatch, TaskResult } from '../protocol.ts';
import type { Mutable, Work } from './task-work.ts';

/** @param isOurs this job has stored it, now or earlier */
export function resultOf(task: Task, record: FileRecord, isOurs: boolean): Mutable<TaskResult> {
  const result: Mutable<TaskResult> = { id: task.id, status: isOurs ? 'loaded' : 'resident' };
  if (!task.record) return result;
  result.recordDigest = recordDigestText(record);
  if (record.comparison !== undefined) result.comparison = record.comparison;
  return result;
}

export function segmentResultOf(
  batch: TaskBatch,
  { task, record: wanted, stored, isReplacing }: Work,
  outcome: LoadOutcome,
): Mutable<TaskResult> {
  const record = stored ?? wanted;
  const done = isReplacing ? { ...task, record: false } : task;
  const result = resultOf(done, record, outcome.segment.loadedBy === batch.jobId);
  if (isReplacing) result.isReplacing = true;
  result.digest = digestOf(outcome);
  if (outcome.isChecked === true) result.isChecked = true;
  if (outcome.isCopied === true && !task.copy) result.isCopied = true;
  if (record.attributes && areAttributesNews(batch, done)) result.attributes = record.attributes;
  return result;
}

export function digestOf({ digest, segment: { key, lengthBytes, crc32c } }: LoadOutcome): string {
  return digest ?? segmentDigestText(key, lengthBytes, crc32c);
}

/** Whether the leader did not send the object's attributes, and other homes need them. */
function areAttributesNews(batch: TaskBatch, task: Task): boolean {
  if (task.index > 0 || batch.files[task.file]?.attributes) return false;
  return hasSeveralCopies(batch.options) || batch.options.hasSpares === true || !task.record;
}
