/** Decides what follows a failed task: another attempt, or the failure of its file or job. */
import { announcedWaitMs, type WireError } from '../../../../base/errors.ts';
import type { PeerId, JobId } from '../../../../base/ids.ts';
import { isDiskFull } from '../../../../base/model/reports/disk-shortage.ts';
import type { Assigner } from './assigner.ts';
import type { PassFile } from '../pass/file-window.ts';
import type { IncidentLog } from '../progress/incident-log.ts';
import type { PassAccount } from '../pass/pass-account.ts';
import { beyondPatience, classify, renewalPatienceMs } from '../../retry-policy.ts';
import type { RunLimits } from '../run/run-contract.ts';
import type { PassTask } from './unit.ts';
import type { RoomRivals } from '../../protocol.ts';

export interface TaskFailuresOptions {
  readonly limits: Pick<RunLimits, 'taskRetryMaxCount' | 'throttlePatienceMs' | 'silentAfterMs'>;
  readonly assigner: Assigner;
  readonly account: PassAccount;
  readonly incidents: Pick<IncidentLog, 'taskFailed' | 'taskRetried'>;
  /** Gets the owners for which others stand in because their disks are full. */
  readonly fullPeers: Set<PeerId>;
  readonly failJob: (error: WireError) => void;
  readonly failFile: (file: PassFile, error: WireError) => void;
  /** Called first when the owner's cache is full. True: spare copies give their room back. */
  readonly endsSpares: () => boolean;
  /** Called when the owner's cache is full. True: the unit waits for room. */
  readonly waitsForRoom: (task: PassTask, error: WireError) => boolean;
  /** Called when other jobs hold the room that a task lacks. */
  readonly contend: (rivals: RoomRivals) => void;
  /** Called when the object has changed or is gone. */
  readonly restat: (task: PassTask, error: WireError) => void;
}

export class TaskFailures {
  readonly #options: TaskFailuresOptions;
  /** No task is sent before this time, because the under store has asked for that. */
  pausedUntilMs = -Infinity;
  /** Why the store has refused the credentials since the last successful fetch. */
  refusal: WireError | undefined;
  /** The first announced wait since the last successful fetch. */
  #pausedSinceMs: number | undefined;

  constructor(options: TaskFailuresOptions) {
    this.#options = options;
  }

  take(task: PassTask, error: WireError, nowMs: number): void {
    const { assigner, failJob, restat } = this.#options;
    const { unit } = task;
    if (unit.closed || unit.file.failure) return;
    if (error.code === 'cache_full' && this.#options.endsSpares()) {
      this.#waitForStore(task, error, nowMs);
      return;
    }
    if (isDiskFull(error) && unit.index >= 0 && task.kind !== 'relay' && assigner.standIn(task)) {
      this.#options.fullPeers.add(task.owner);
      return;
    }
    // A failed `follow` task costs nothing: the owner copies the unit when a peer holds it.
    if (task.kind === 'follow') {
      assigner.again(unit);
      return;
    }
    if (task.kind === 'relay') unit.mayHaveHelper = false;
    if (task.recalledMs !== undefined && error.code === 'cancelled') {
      assigner.again(unit);
      return;
    }
    // All copies from a dead source fail together, and that is one attempt of the unit.
    if (error.code === 'peer_unreachable' && task.attempt < unit.attempts) {
      this.#note(task, error);
      assigner.again(unit);
      return;
    }
    const action = classify(error);
    // Errors such as a full cache concern the helper only, not the owner.
    if (task.kind === 'relay' && action === 'fail-file') {
      assigner.again(unit);
      return;
    }
    const isFull = error.code === 'cache_full' && action !== 'wait';
    if (isFull && this.#options.waitsForRoom(task, error)) return;
    if (action === 'restat') restat(task, error);
    else if (action === 'fail-job') failJob(error);
    else if (action === 'fail-file') this.fail(task, error, nowMs);
    else if (action === 'refetch') this.#refetch(task, error, nowMs);
    else if (action === 'wait') this.#waitForStore(task, error, nowMs);
    else if (action === 'renew') this.#waitForRenewal(task, error, nowMs);
    else this.retry(task, error, nowMs, action === 'elsewhere');
  }

  /** The under store has sent a segment: a load that gets on between its waits has patience again. */
  takeProgress(): void {
    this.#pausedSinceMs = undefined;
    this.refusal = undefined;
  }

  /** The owner of the task fell silent. */
  takeSilence(task: PassTask, nowMs: number): void {
    const seconds = String(Math.round(this.#options.limits.silentAfterMs / 1000));
    const message = `peer ${task.owner} sent nothing about the job for ${seconds} s`;
    this.take(task, { code: 'deadline_exceeded', message }, nowMs);
  }

  /** Tries the unit again if it has attempts left. Otherwise its file fails. */
  retry(task: PassTask, error: WireError, nowMs: number, elsewhere = false): void {
    const { limits, assigner } = this.#options;
    const { unit } = task;
    if (unit.attempts >= limits.taskRetryMaxCount) {
      this.fail(task, error, nowMs);
      return;
    }
    this.#note(task, error);
    assigner.retryLater(unit, nowMs, elsewhere);
  }

  /** The task and its file fail, unless other jobs hold the room that it lacks. */
  fail(task: PassTask, error: WireError, nowMs: number): void {
    const { contend, assigner } = this.#options;
    const { rivals, hasSurplus } = error.details ?? {};
    if (typeof rivals === 'string') {
      contend({ rivals: rivals.split(',') as JobId[], hasSurplus: hasSurplus === true });
      this.#note(task, error);
      assigner.waitForStore(task.unit, nowMs);
      return;
    }
    this.#options.incidents.taskFailed(task, error);
    this.#options.failFile(task.unit.file, error);
  }

  /** The under store is busy, or room will come: waits without using up an attempt. */
  #waitForStore(task: PassTask, error: WireError, nowMs: number): void {
    const { limits, assigner } = this.#options;
    const { unit } = task;
    const waitMs = announcedWaitMs(error);
    if (waitMs !== undefined) {
      this.#pause(task, error, nowMs, nowMs + waitMs);
      return;
    }
    const isUnlimited = error.details?.['roomWait'] === 'unlimited';
    if (isUnlimited) unit.throttledSinceMs = nowMs;
    unit.throttledSinceMs ??= nowMs;
    if (!isUnlimited && nowMs - unit.throttledSinceMs >= limits.throttlePatienceMs) {
      this.retry(task, error, nowMs);
      return;
    }
    this.#note(task, error);
    assigner.waitForStore(unit, nowMs);
  }

  /** The whole pass waits, because a quota holds for all peers. */
  #pause(task: PassTask, error: WireError, nowMs: number, endMs: number): void {
    const { limits, assigner, failJob } = this.#options;
    const refusal = beyondPatience(error, endMs - (this.#pausedSinceMs ??= nowMs), limits);
    if (refusal) {
      failJob(refusal);
      return;
    }
    this.pausedUntilMs = Math.max(this.pausedUntilMs, endMs);
    this.#note(task, error);
    assigner.again(task.unit);
  }

  /** The store refuses the credentials: the job fails if they are not renewed in time. */
  #waitForRenewal(task: PassTask, error: WireError, nowMs: number): void {
    const { assigner, failJob, limits } = this.#options;
    const { unit } = task;
    this.refusal = error;
    unit.refusedSinceMs ??= nowMs;
    if (nowMs - unit.refusedSinceMs >= renewalPatienceMs(limits)) {
      failJob(error);
      return;
    }
    this.#note(task, error);
    assigner.waitForStore(unit, nowMs);
  }

  /**
   * Bytes that do not match their checksum may have been damaged on the way, so they are fetched
   * once more. A second mismatch is a failure.
   */
  #refetch(task: PassTask, error: WireError, nowMs: number): void {
    if (task.unit.refetched) this.fail(task, error, nowMs);
    else this.retry(task, error, nowMs);
    task.unit.refetched = true;
  }

  #note(task: PassTask, error: WireError): void {
    this.#options.incidents.taskRetried(task, error);
    this.#options.account.countRetry(task.unit.file);
  }
}
