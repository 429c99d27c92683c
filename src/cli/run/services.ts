/** The processes that serve a job on this host: its mounts, and its own peer if it has one. */
import { RingloadError, toRingloadError, type WireError } from '../../base/errors.ts';
import type { RingloadClient } from '../../client/client.ts';
import type { JobStatus } from '../../load/job/report/job-status.ts';
import { commonCause, failureLine, importFailureLine } from '../commands/loads/job-end.ts';
import { Processes, type Started, textOf } from '../processes.ts';
import type { Terminal } from '../terminal.ts';
import { errorOfRun } from './line.ts';
import type { Plan } from './plan.ts';
import { poll } from './poll.ts';
import { TETHER } from './signals.ts';
import { failureLines } from '../text/job-report.ts';

/** The settings that tune a peer. All others could open it, or are meant for a standing cluster. */
const TUNING = /^RINGLOAD_(?:(?:CACHE|LANES|UFS|LOAD|RAFT|LIVENESS|FUSE|HF_XET)_|PRESET$)/;
export const CALL_MAX_MS = 30_000;

export interface ServiceOptions {
  readonly plan: Plan;
  readonly workspace: string;
  /** Ends every wait of the start. */
  readonly signal: AbortSignal;
  /** Throws if the start has failed on another host. */
  readonly check: () => Promise<void> | undefined;
  readonly terminal: Terminal;
}

/** Those from which the job reads: its own, or a standing cluster. */
export interface Peers {
  /** With these, a command of Ringload reaches them. */
  readonly accessVariables: Readonly<Record<string, string>>;
  readonly accessFlags: readonly string[];
  connect(signal: AbortSignal): RingloadClient;
}

export class Services {
  readonly options: ServiceOptions;
  readonly #processes: Processes;
  #isEnding = false;

  constructor(options: ServiceOptions) {
    this.options = options;
    const env = Object.entries(process.env).filter(
      ([name]) => !name.startsWith('RINGLOAD_') || TUNING.test(name),
    );
    this.#processes = new Processes(options.workspace, Object.fromEntries(env), options.signal);
  }

  start(words: readonly string[], settings: NodeJS.ProcessEnv): Started {
    return this.#processes.start(words, { tether: TETHER, settings });
  }

  until<Result>(what: string, probe: () => Promise<Result> | Result): Promise<unknown> {
    const { plan, signal, check } = this.options;
    const checked = async (): Promise<Result> => {
      await check();
      return probe();
    };
    return poll(checked, signal, { maxMs: plan.startMaxMs, what: () => what });
  }

  /** Tells if it ends before the job does. */
  watch(started: Started, name: string): void {
    started.child.once('close', () => {
      if (!this.#isEnding) warn(this.options.terminal, errorOf(started, name));
    });
  }

  end(started: Started): Promise<void> {
    return this.#processes.end(started);
  }

  /** @param mounts they go first, so that no read waits for a peer that has gone */
  async endAll(mounts: { end(): Promise<void> } | undefined): Promise<void> {
    this.#isEnding = true;
    await mounts?.end();
    await this.#processes.endAll();
  }
}

export function loadFailure(status: JobStatus, advice?: string): RingloadError {
  // The leader's list of the files may go with the job.
  const { spec, failedFiles, counters } = status;
  const files = spec.from ? failureLines(failedFiles, counters.failedFiles, Infinity) : [];
  const lines = [
    `the load has failed: ${spec.from ? importFailureLine(status) : failureLine(status)}`,
    ...files,
    ...(advice ? [advice] : []),
  ];
  return new RingloadError(commonCause(status) ?? 'partially_failed', lines);
}

export function warn(terminal: Terminal, thrown: unknown): void {
  terminal.error(`ringload: ${toRingloadError(thrown).message}`);
}

/** A command with `--json` ends with a line that has its error. */
export function errorOf({ exit, stderr }: Started, name: string): RingloadError {
  const lines = textOf(stderr).trimEnd().split('\n');
  const last = lines.at(-1) ?? '';
  if (last.startsWith('{"error":'))
    return errorOfRun((JSON.parse(last) as { error: WireError }).error);
  const troubles = lines.filter((line) => !line.startsWith('{"level":"info"')).slice(-10);
  return new RingloadError(
    'internal',
    [`${name} has ended with ${exit}`, ...troubles].filter(Boolean),
  );
}
