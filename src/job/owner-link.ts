/** Carries tasks and results between the leader and the owners, which may be the same peer. */
import type { Call, Message } from '../base/peer-call.ts';
import type { Coordinator } from './leader/coordinator.ts';
import type { Executor } from './owner/executor.ts';
import type {
  BatchAck,
  DiscardedFile,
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
  readonly taskCancel: Message<PassRef>;
  readonly taskRecall: Message<TaskRecall>;
}

export interface OwnerLink extends OwnerTransport, LeaderTransport {
  /** Starts accepting orders and results. */
  attach(executor: Executor, coordinator: Coordinator): void;
}

/** @param lastFree returns the number of the newest free that this peer knows. */
export function ownerLink(calls: TaskCalls, lastFree: () => number): OwnerLink {
  return {
    sendBatch: (to, batch) => calls.taskBatch.ask(to, { ...batch, afterFree: lastFree() }),
    sendResults: calls.taskResults.ask,
    inventory: calls.taskInventory.ask,
    discard: calls.taskDiscard.ask,
    cancel: calls.taskCancel.send,
    recall: calls.taskRecall.send,
    attach: (executor, coordinator) => {
      calls.taskBatch.handle((batch, from) => executor.accept(from, batch));
      calls.taskResults.handle((frame, from) => coordinator.takeResults(from, frame));
      calls.taskInventory.handle((request) => executor.inventory(request));
      calls.taskDiscard.handle((file) => executor.discard(file));
      calls.taskCancel.handle((pass) => executor.cancel(pass));
      calls.taskRecall.handle((recall, from) => executor.recall(from, recall));
    },
  };
}
