/** How a guest finds a member that takes it, and waits for the state of the cluster. */
import { type Clock, sleep, backoff } from '../../../base/clock.ts';
import { toRingloadError, RingloadError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import { type Random, jitter, randomInt } from '../../../base/random.ts';
import { isLastingRefusal } from '../entering/prober.ts';
import type { GuestCalls, Welcome } from './guest-calls.ts';
import type { LogFollower } from './log-follower.ts';
import { refusalOf } from '../../refusal.ts';

const RETRY_MIN_MS = 250;
const RETRY_MAX_MS = 4000;
const POLL_MS = 5;

export interface WelcomeOptions {
  readonly joinAddresses: readonly string[];
  readonly addressesBehind: (addresses: readonly string[]) => Promise<readonly string[]>;
  readonly local: { readonly clock: Clock; readonly random: () => Random };
  readonly onWait: (text: string) => void;
  readonly giveUp: AbortSignal;
  readonly logger: Logger;
}

export async function untilWelcome(options: WelcomeOptions, calls: GuestCalls): Promise<Welcome> {
  const { local, giveUp, onWait, logger } = options;
  const random = local.random();
  for (let count = 1, said = ''; ; count++) {
    try {
      return await askForWelcome(options, calls);
    } catch (thrown) {
      const error = toRingloadError(thrown);
      if (isLastingRefusal(error)) throw error;
      const reason = `no address of peer.join leads to a member that takes this guest: ${error.message}`;
      if (reason !== said) logger.info('waiting for a cluster', { reason });
      onWait((said = reason));
    }
    await sleep(local.clock, jitter(random, backoff(count, RETRY_MIN_MS, RETRY_MAX_MS)), giveUp);
  }
}

export async function addressesToJoin({
  joinAddresses,
  addressesBehind,
}: WelcomeOptions): Promise<string[]> {
  return [...joinAddresses, ...(await addressesBehind(joinAddresses))];
}

/** Asks the addresses in turn, from any of them on. @throws the last error, or a lasting refusal */
export async function askForWelcome(options: WelcomeOptions, calls: GuestCalls): Promise<Welcome> {
  const { local, giveUp } = options;
  const all = await addressesToJoin(options);
  const start = randomInt(local.random(), all.length);
  const errors: RingloadError[] = [];
  for (const address of [...all.slice(start), ...all.slice(0, start)]) {
    giveUp.throwIfAborted();
    try {
      return await calls.join.askAt(address, null);
    } catch (thrown) {
      errors.push(explainedRefusal(toRingloadError(thrown), address));
    }
  }
  throw errors.find(isLastingRefusal) ?? errors.at(-1) ?? new Error('peer.join is empty');
}

export function explainedRefusal(error: RingloadError, address: string): RingloadError {
  if (refusalOf(error) === 'own_id')
    return new RingloadError('peer_unreachable', `${address} is this guest`);
  if (error.code === 'method_not_allowed')
    return new RingloadError('peer_unreachable', `the peer at ${address} is still starting`);
  if (error.code !== 'forbidden') return error;
  const message = `join as a guest: the peer at ${address} is a guest itself; name members in peer.join`;
  return new RingloadError('conflict', message);
}

export async function untilCaughtUp(
  { local, giveUp, onWait }: WelcomeOptions,
  follower: LogFollower,
  maxMs: number,
): Promise<void> {
  let failure: Error | undefined;
  void follower.failed.then((error) => (failure = error));
  onWait('this guest is getting the cluster state from a member');
  const untilMs = local.clock.nowMs() + maxMs;
  while (!follower.hasCaughtUp && local.clock.nowMs() < untilMs) {
    if (failure) throw failure;
    await sleep(local.clock, POLL_MS, giveUp);
  }
}
