/**
 * Applies limits to another data plane: the bandwidth of jobs and of under stores, and fewer
 * prefetches after an under store asked to slow down.
 */
import type { StopSignal } from '../base/stop-signal.ts';
import type { Bandwidth } from './bandwidth.ts';
import type { SlowDown } from './slow-down.ts';
import {
  fillAll,
  fillEach,
  type DataPlane,
  type FillCommand,
  type FillResult,
  type OnFilled,
} from './data-plane.ts';

export class LimitedDataPlane implements DataPlane {
  readonly #plane: DataPlane;
  readonly #bandwidth: Bandwidth;
  readonly #slowDown: SlowDown;

  constructor(plane: DataPlane, bandwidth: Bandwidth, slowDown: SlowDown) {
    this.#plane = plane;
    this.#bandwidth = bandwidth;
    this.#slowDown = slowDown;
  }

  fill(command: FillCommand, signal: StopSignal): Promise<FillResult> {
    const fill = (): Promise<FillResult> => this.#fillInLimits(command, signal);
    const waitsForOthers = command.urgency?.isUrgent === false && command.source.kind === 'ufs';
    return waitsForOthers ? this.#slowDown.run(fill, signal, command.urgency) : fill();
  }

  fillAll<Command extends FillCommand>(
    commands: readonly Command[],
    signal: StopSignal,
    onFilled: OnFilled<Command>,
  ): void {
    if (commands[0]?.source.kind === 'peer') {
      fillAll(this.#plane, commands, signal, onFilled);
    } else if (this.#bandwidth.limitsUfs || !this.#slowDown.beginAll(commands.length)) {
      fillEach(commands, (command) => this.fill(command, signal), onFilled);
    } else {
      fillAll(this.#plane, commands, signal, (filled) => {
        this.#slowDown.ended(filled.length);
        onFilled(filled);
      });
    }
  }

  #fillInLimits(command: FillCommand, signal: StopSignal): Promise<FillResult> {
    const isFromUfs = command.source.kind === 'ufs';
    const isLimited =
      command.bandwidthBps !== undefined || (isFromUfs && this.#bandwidth.limitsUfs);
    return isLimited ? this.#fillAdmitted(command, signal) : this.#plane.fill(command, signal);
  }

  async #fillAdmitted(command: FillCommand, signal: StopSignal): Promise<FillResult> {
    const { bandwidthBps, bandwidthGroup } = command;
    const isFromUfs = command.source.kind === 'ufs';
    const fill = {
      lengthBytes: command.extent.lengthBytes,
      isFromUfs,
      isPrefetch: command.urgency?.isUrgent === false,
      ...(bandwidthGroup !== undefined && { group: bandwidthGroup }),
      ...(bandwidthBps !== undefined && { rateBps: bandwidthBps }),
    };
    const admission = await this.#bandwidth.admit(fill, signal);
    if (!admission) return this.#plane.fill(command, signal);
    try {
      return await this.#plane.fill({ ...command, admission }, signal);
    } finally {
      admission.done();
    }
  }

  close(): Promise<void> {
    return this.#plane.close();
  }
}
