/**
 * The two steps of every fill: its bytes are received into a reserved extent, and the extent is
 * committed. Both take a run of fills, and a fill that runs alone is a run of one. The limits of
 * bandwidth, the crash points, the metering and the metrics of fills are here.
 */
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { failpoint, pausePoint } from '../../base/failpoint.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import type { Reservation } from '../../cache/segment-cache.ts';
import type { Bandwidth } from './limits/bandwidth.ts';
import { fillEach, type DataPlane, type FillCommand, type FillResult } from './data-plane.ts';
import type { Filled, OnFilled } from './data-plane.ts';
import type { FillObserver, LoadOutcome, LoadRequest } from './load-request.ts';
import { givesWay } from './urgency.ts';

/** One attempt to fill a reservation from one source. */
export interface Attempt<Request extends LoadRequest = LoadRequest> extends FillCommand {
  readonly request: Request;
  readonly reservation: Reservation;
}

/** An attempt that has brought all bytes. */
export interface Received<Kind extends Attempt = Attempt> {
  readonly command: Kind;
  readonly result: FillResult;
}

export interface FillRunsOptions {
  readonly plane: DataPlane;
  /** Absent: no limit applies. */
  readonly bandwidth: Bandwidth | undefined;
  readonly observe: FillObserver;
  readonly onCopied: (endpoint: string, bytes: number) => void;
}

export class FillRuns {
  readonly #options: FillRunsOptions;
  #commitCount = 0;

  constructor(options: FillRunsOptions) {
    this.#options = options;
  }

  /** Grows whenever segments were stored. */
  get commitCount(): number {
    return this.#commitCount;
  }

  /**
   * Each attempt goes to `onFilled` once, with those that end at the same time. Never rejects.
   * @param run one attempt of any kind, or several as {@link DataPlane.fillAll} takes them
   */
  async receive<Kind extends Attempt>(
    run: readonly Kind[],
    signal: StopSignal,
    onFilled: OnFilled<Kind>,
  ): Promise<void> {
    const ended: OnFilled<Kind> = (filled) => {
      filled.forEach(this.#countReceived);
      onFilled(filled);
    };
    try {
      const begins = pausePoint('fill.get.begin');
      if (begins) await begins;
      // After a stop nothing more is requested. Making room on the disk may have taken a while.
      if (signal.aborted)
        throw new RingloadError('cancelled', 'the fill was cancelled before its request was sent');
    } catch (thrown) {
      ended(run.map((command) => ({ command, result: toRingloadError(thrown) })));
      return;
    }
    const { plane, bandwidth } = this.#options;
    if (bandwidth && isLimited(run[0], bandwidth))
      fillEach(run, (attempt) => fillAdmitted(attempt, { plane, bandwidth }, signal), ended);
    else if (plane.fillAll && run.length > 1) plane.fillAll(run, signal, ended);
    else fillEach(run, (attempt) => plane.fill(attempt, signal), ended);
  }

  /**
   * Makes the segments durable and visible. Never rejects.
   * @param run from one kind of source
   * @returns how each of them has ended
   */
  async commit(run: readonly Received[]): Promise<(LoadOutcome | RingloadError)[]> {
    const commits = run.map(commitOf);
    const failures = new Map<Promise<void>, RingloadError>();
    await Promise.all(
      [...new Set(commits)].map((commit) =>
        commit.catch((thrown: unknown) => failures.set(commit, toRingloadError(thrown))),
      ),
    );
    this.#commitCount++;
    let storedBytes = 0;
    const outcomes = run.map(({ command, result }, position) => {
      const commit = commits[position];
      const error = commit && failures.get(commit);
      if (error) command.reservation.abort();
      else storedBytes += result.receivedBytes;
      this.#meter(command, result.receivedBytes, error);
      return error ?? outcomeOf(command, result);
    });
    const from = run[0]?.command.source.kind;
    const isAnyStored = outcomes.some((outcome) => !(outcome instanceof RingloadError));
    if (from && isAnyStored) this.#options.observe({ from, receivedBytes: storedBytes });
    return outcomes;
  }

  readonly #countReceived = ({ command, result }: Filled<Attempt>): void => {
    const { source } = command;
    const isFailure = result instanceof RingloadError;
    const bytes = isFailure ? Number(result.details['receivedBytes'] ?? 0) : result.receivedBytes;
    if (isFailure) this.#meter(command, bytes, result);
    if (source.kind === 'peer') this.#options.onCopied(source.endpoint, bytes);
  };

  #meter({ request, source }: Attempt, receivedBytes: number, error?: RingloadError): void {
    request.meter?.(source.kind, receivedBytes);
    if (error) this.#options.observe({ from: source.kind, receivedBytes, error });
  }
}

/** Only an attempt that runs alone has a limit of its job, so the first of a run speaks for all. */
function isLimited(first: Attempt | undefined, { limitsUfs }: Bandwidth): boolean {
  return first?.request.bandwidthBps !== undefined || (limitsUfs && first?.source.kind === 'ufs');
}

async function fillAdmitted(
  attempt: Attempt,
  { plane, bandwidth }: { readonly plane: DataPlane; readonly bandwidth: Bandwidth },
  signal: StopSignal,
): Promise<FillResult> {
  const { source, request, urgency } = attempt;
  const fill = {
    lengthBytes: attempt.extent.lengthBytes,
    isFromUfs: source.kind === 'ufs',
    isPrefetch: givesWay(urgency),
    share: urgency?.share,
    group: request.bandwidthGroup,
    rateBps: request.bandwidthBps,
  };
  const admission = await bandwidth.admit(fill, signal);
  try {
    return await plane.fill(admission ? { ...attempt, admission } : attempt, signal);
  } finally {
    admission?.done();
  }
}

function commitOf({ command, result }: Received): Promise<void> {
  try {
    failpoint('fill.body.complete');
    command.trail?.judge(result);
    return command.reservation.commit(result, command.urgency);
  } catch (thrown) {
    return Promise.reject(toRingloadError(thrown));
  }
}

function outcomeOf(
  { request: { key, lengthBytes, job }, reservation: { digest } }: Attempt,
  { crc32c, sum, isChecked, attributes }: FillResult,
): LoadOutcome {
  const segment =
    job === undefined ? { key, lengthBytes, crc32c } : { key, lengthBytes, crc32c, loadedBy: job };
  return { segment, filled: true, own: true, digest, sum, isChecked, attributes };
}
