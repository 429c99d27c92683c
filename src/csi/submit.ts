/**
 * Asks the cluster for the load of a volume. With `load: missing` the peers decide whether there is one. In a
 * published directory, every volume takes the snapshot.
 *
 * A volume needs less than they do to start its pod: any snapshot, also one that is short or lacks the path, and a
 * token that may only read. So after a refusal the driver looks by itself.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { RingloadError, toRingloadError } from '../base/errors.ts';
import type { RingloadClient } from '../client/client.ts';
import type { SubmitAnswer } from '../client/responses.ts';
import type { PodEvent } from './kubernetes.ts';
import type { Volume } from './volume.ts';

/** Peers that do not know `wait` respond at once. */
export const ASK_MIN_MS = 250;
const PENDING_PAUSE_MS = 1000;
/** The count of a large path takes longer than one request. */
const COUNT_ASK_COUNT = 10;

export interface LoadCall {
  readonly target: string;
  readonly load: NonNullable<Volume['load']>;
  /** An earlier load is enough unless bytes of it are missing. Default false. */
  readonly ifMissing?: boolean;
  /** With the volume's token. */
  readonly client: Pick<RingloadClient, 'submit' | 'job' | 'jobOf' | 'loadsOf' | 'snapshots'>;
  /** By `performance.now()`. */
  readonly untilMs: number;
  readonly report: (event: PodEvent) => void;
}

/** Undefined: the cluster has the path. @throws a retryable error while it is on its way */
export async function submit(call: LoadCall): Promise<SubmitAnswer | undefined> {
  const { load, client, report } = call;
  const send = async (ifMissing?: true): Promise<SubmitAnswer> => {
    const answer = await client.submit({ ...load, ...(ifMissing && { ifMissing }) });
    const message = answer.warnings?.join('; ');
    if (message) report({ type: 'Warning', reason: 'LoadWarning', message });
    return answer;
  };
  const fail = (cause: unknown): never => {
    const { code, message } = toRingloadError(cause);
    // For kubelet, a conflict is one of targets.
    const kind = code === 'conflict' ? 'overloaded' : code;
    throw new RingloadError(kind, `load ${load.path}: ${message}`, { cause });
  };
  if (!call.ifMissing) {
    return send().catch(async (thrown: unknown) =>
      toRingloadError(thrown).code === 'conflict' && (await isPublished(call))
        ? undefined
        : fail(thrown),
    );
  }
  for (;;) {
    const answer = await send(true).catch(toRingloadError);
    if (!(answer instanceof RingloadError))
      return answer.outcome === 'present' ? undefined : answer;
    if (await isCached(call)) return undefined;
    if (answer.code !== 'pending') return fail(answer);
    await pause(call, `waiting for ${load.path}: ${answer.message}`);
  }
}

async function isPublished({ load, client }: LoadCall): Promise<boolean> {
  return (await client.snapshots.list(load.path)).snapshots.some(({ current }) => current);
}

/** A path that cannot be counted passes, because its readers get what is missing from the store. */
async function isCached(call: LoadCall): Promise<boolean> {
  const { load, client, untilMs } = call;
  if (await isPublished(call)) return true;
  for (let count = 1; ; count++) {
    const loads = (await client.loadsOf(load.path)).filter(({ isWhole }) => isWhole);
    const { pathState = 'short' } = loads[0] ?? {};
    if (loads.some(({ hasAllBytes }) => hasAllBytes)) return true;
    if (pathState === 'short') return false;
    if (count >= COUNT_ASK_COUNT || performance.now() + ASK_MIN_MS >= untilMs) return true;
    await delay(ASK_MIN_MS);
  }
}

/** @throws a retryable error if the call has no time left */
async function pause({ untilMs, report }: LoadCall, message: string): Promise<void> {
  report({ type: 'Normal', reason: 'Loading', message });
  if (performance.now() + PENDING_PAUSE_MS >= untilMs)
    throw new RingloadError('deadline_exceeded', message);
  await delay(PENDING_PAUSE_MS);
}
