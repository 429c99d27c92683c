/** Applies the limits of bandwidth, those of jobs and of under stores, to another data plane. */
import type { StopSignal } from '../../base/stop-signal.ts';
import type { Bandwidth } from './bandwidth.ts';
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

  constructor(plane: DataPlane, bandwidth: Bandwidth) {
    this.#plane = plane;
    this.#bandwidth = bandwidth;
  }

  fill(command: FillCommand, signal: StopSignal): Promise<FillResult> {
    const isFromUfs = command.source.kind === 'ufs';
    const isLimited =
      command.bandwidthBps !== undefined || (isFromUfs && this.#bandwidth.limitsUfs);
    return isLimited ? this.#fillAdmitted(command, signal) : this.#plane.fill(command, signal);
  }

  fillAll<Command extends FillCommand>(
    commands: readonly Command[],
    signal: StopSignal,
    onFilled: OnFilled<Command>,
  ): void {
    if (commands[0]?.source.kind === 'ufs' && this.#bandwidth.limitsUfs)
      fillEach(commands, (command) => this.fill(command, signal), onFilled);
    else fillAll(this.#plane, commands, signal, onFilled);
  }

  async #fillAdmitted(command: FillCommand, signal: StopSignal): Promise<FillResult> {
    const { bandwidthBps, bandwidthGroup } = command;
    const isFromUfs = command.source.kind === 'ufs';
    const fill = {
      lengthBytes: command.extent.lengthBytes,
      isFromUfs,
      isPrefetch: command.urgency?.isUrgent === false,
      share: command.urgency?.share,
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
