/** Carries tasks and results between the leader and the owners, which may be the same peer. */
import { type Call, type Message } from '../../base/calls/peer-call.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { Coordinator } from './leader/coordinator.ts';
import type { Executor } from './owner/executor.ts';
import type {
  BatchAck,
  ComparedRecord,
  DiscardedFile,
  HashReply,
  HashRequest,
  InventoryReply,
  InventoryRequest,
  LeaderTransport,
  OwnerTransport,
  PassRef,
  ResultFrame,
  TaskBatch,
  TaskRecall,
} from './protocol.ts';

interface TaskCalls {
  readonly taskBatch: Call<TaskBatch, BatchAck>;
  readonly taskResults: Call<ResultFrame>;
  readonly taskInventory: Call<InventoryRequest, InventoryReply>;
  readonly taskDiscard: Call<DiscardedFile>;
  readonly taskHash: Call<HashRequest, HashReply>;
  readonly taskRecord: Call<ComparedRecord>;
  readonly taskCancel: Message<PassRef>;
  readonly taskRecall: Message<TaskRecall>;
}

export interface OwnerLink extends OwnerTransport, LeaderTransport {
  /** Starts accepting orders and results. */
  attach(executor: Executor, coordinator: Coordinator): void;
}

/**
 * @param lastFree returns the number of the newest free that this peer knows.
 * @param spaceOf returns the space of a pass that makes a snapshot.
 */
export function ownerLink(
  calls: TaskCalls,
  lastFree: () => number,
  spaceOf?: (pass: PassRef) => string | undefined,
): OwnerLink {
  const stamped = (record: FileRecord): FileRecord =>
    lastFree() > 0 ? { ...record, afterFree: lastFree() } : record;
  return {
    sendBatch: (to, batch) =>
      calls.taskBatch.ask(to, { ...batch, afterFree: lastFree(), space: spaceOf?.(batch) }),
    sendResults: calls.taskResults.ask,
    inventory: (to, request) =>
      calls.taskInventory.ask(to, { ...request, space: spaceOf?.(request) }),
    discard: (to, file) =>
      calls.taskDiscard.ask(to, file.mark ? { ...file, mark: stamped(file.mark) } : file),
    hash: calls.taskHash.ask,
    record: (to, compared) =>
      calls.taskRecord.ask(to, { ...compared, record: stamped(compared.record) }),
    cancel: calls.taskCancel.send,
    recall: calls.taskRecall.send,
    attach: (executor, coordinator) => {
      calls.taskBatch.handle((batch, from) => executor.accept(from, batch));
      calls.taskResults.handle((frame, from) => coordinator.takeResults(from, frame));
      calls.taskInventory.handle((request) => executor.inventory(request));
      calls.taskDiscard.handle((file) => executor.discard(file));
      calls.taskHash.handle((request) => executor.hash(request));
      calls.taskRecord.handle((compared) => executor.record(compared));
      calls.taskCancel.handle((pass) => executor.cancel(pass));
      calls.taskRecall.handle((recall, from) => executor.recall(from, recall));
    },
  };
}
