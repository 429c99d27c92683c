/** Measures sources: the data plane receives them as it does for a load, and drops the bytes. */
import type { Clock } from '../../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { StopController, type StopSignal } from '../../../base/stop-signal.ts';
import { inOneTurn } from '../../../base/threads/in-groups.ts';
import type {
  DataPlane,
  FillResult,
  FillSource,
  StoppableCommand,
} from '../../../transfer/data-plane.ts';
import type { Bandwidth } from '../../../transfer/limits/bandwidth.ts';
import { extentNowhere } from '../../../transfer/nowhere.ts';
import { Urgency } from '../../../transfer/urgency.ts';
import type { Received } from './bench-calls.ts';

export interface ReceiverParts {
  readonly plane: Pick<DataPlane, 'fillAll'>;
  readonly bandwidth: Pick<Bandwidth, 'limitsUfs' | 'admit' | 'holds' | 'settingOf'>;
  /** How many requests the stores may have under way. */
  readonly requestCount: () => number;
  readonly onFetched: (bytes: number) => void;
  readonly clock: Clock;
}

type Command = StoppableCommand & { readonly signal: StopController };

const WINDOW_MIN_COUNT = 64;
const FAILURE_MAX_COUNT = 32;
/** After this many windows, the fills that are under way hardly change a rate. */
const STEADY_WINDOW_COUNT = 8;
/** Together they fit into the grace of a step. */
const REPEAT_MS = [1000, 3000, 6000];

/** As {@link receive}. A time in which no byte has arrived gives no rate, so longer ones follow it. */
export async function receiveSome(
  parts: ReceiverParts,
  sources: () => Iterator<FillSource>,
  maxMs: number,
  signal: StopSignal,
): Promise<Received> {
  let received = await receive(parts, sources(), maxMs, signal);
  for (const ms of REPEAT_MS.filter((each) => each > maxMs)) {
    if (received.bytes > 0 || received.failure !== undefined) break;
    received = await receive(parts, sources(), ms, signal);
  }
  return received;
}

/**
 * Ends with the sources, after `maxMs`, or with the signal. The rate leaves out the first half of the time,
 * in which connections open and pools grow, if enough fills have ended in the second.
 */
export function receive(
  parts: ReceiverParts,
  sources: Iterator<FillSource>,
  maxMs: number,
  signal: StopSignal,
): Promise<Received> {
  const { plane, bandwidth, clock } = parts;
  const startedMs = clock.nowMs();
  const running = new Set<StopController>();
  const ends: End[] = [];
  const failures: string[] = [];
  let [bytes, windowCount, isHeld] = [0, 0, false];
  let stoppedMs: number | undefined;

  return new Promise((resolve) => {
    const stop = (): void => {
      stoppedMs ??= clock.nowMs();
      for (const each of running) each.abort(new RingloadError('cancelled', 'the step is over'));
    };
    const onFilled = (command: Command, result: FillResult | RingloadError): void => {
      const isFailure = result instanceof RingloadError;
      const count = isFailure ? Number(result.details['receivedBytes'] ?? 0) : result.receivedBytes;
      bytes += count;
      if (command.source.kind === 'ufs') parts.onFetched(count);
      isHeld ||= command.admission !== undefined && bandwidth.holds('');
      command.admission?.done();
      running.delete(command.signal);
      if (stoppedMs === undefined) {
        ends.push({ afterMs: clock.nowMs() - startedMs, bytes: count });
        if (isFailure && failures.push(result.message) >= FAILURE_MAX_COUNT) stop();
      }
      goOn(undefined);
    };
    const send = inOneTurn<Command>((commands) => plane.fillAll(commands, onFilled));
    const begin = (source: FillSource): void => {
      const lengthBytes = source.kind === 'ufs' ? source.range.length : source.lengthBytes;
      const command = {
        source,
        extent: extentNowhere(lengthBytes),
        urgency: new Urgency(false),
        signal: new StopController(),
      };
      running.add(command.signal);
      if (source.kind === 'peer' || !bandwidth.limitsUfs) send(command);
      else
        bandwidth.admit({ lengthBytes, isFromUfs: true, isPrefetch: true }, command.signal).then(
          (admission) => send({ admission, ...command }),
          (thrown: unknown) => onFilled(command, toRingloadError(thrown)),
        );
    };
    const goOn = inOneTurn<undefined>(() => {
      windowCount = Math.max(windowCount, WINDOW_MIN_COUNT, 2 * parts.requestCount());
      while (stoppedMs === undefined && !signal.aborted && running.size < windowCount) {
        const next = sources.next();
        if (next.done) break;
        begin(next.value);
      }
      if (running.size > 0) return;
      timer.cancel();
      signal.removeEventListener('abort', stop);
      const elapsedMs = Math.max(0.01, (stoppedMs ?? clock.nowMs()) - startedMs);
      const steady = steadyBytes(ends, elapsedMs, windowCount);
      resolve({
        bytes,
        elapsedMs,
        bytesPerSecond: (1000 * (steady ?? bytes)) / elapsedMs,
        ...(isHeld && { setting: bandwidth.settingOf('') }),
        ...(failures[0] !== undefined && { failure: failures[0] }),
      });
    });
    const timer = clock.setTimer(maxMs, stop);
    signal.addEventListener('abort', stop);
    goOn(undefined);
  });
}

interface End {
  readonly afterMs: number;
  readonly bytes: number;
}

/** What the whole time would have brought at the rate of its second half. */
function steadyBytes(
  ends: readonly End[],
  elapsedMs: number,
  windowCount: number,
): number | undefined {
  const late = ends.filter(({ afterMs }) => afterMs > elapsedMs / 2);
  if (late.length < STEADY_WINDOW_COUNT * windowCount) return undefined;
  return 2 * late.reduce((sum, { bytes }) => sum + bytes, 0);
}
