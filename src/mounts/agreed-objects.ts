/** The version of one object, as two peers with different endpoints are told it. */
import { type Clock, sleep } from '../base/clock.ts';
import { RingloadError, toRingloadError } from '../base/errors.ts';
import type { PeerId } from '../base/ids.ts';
import type { PeerCalls } from '../member/peer-calls.ts';
import type { UfsObject, UnderStore, UnderStores } from '../ufs/under-store.ts';

/** An object may be replaced between two questions, so both peers are asked again after this time. */
export const AGAIN_MS = 200;
const ATTEMPT_COUNT = 3;

/** `version` is absent if the store has no such object. */
export interface Told {
  readonly version?: string;
}

export interface AskingOptions {
  readonly stores: UnderStores;
  readonly calls: PeerCalls;
  /** As `EndpointWatch` has it. */
  readonly othersOf: (path: string) => readonly PeerId[];
  readonly addressOf: (peer: PeerId) => string;
  readonly self: PeerId;
  readonly clock: Clock;
}

export function answerObjects({ calls, stores }: AskingOptions): void {
  calls.objectVersion.handle(({ path }) => {
    const signal = AbortSignal.timeout(calls.objectVersion.deadlineMs);
    return toldBy(() => stores.storeOf(path).stat(path, signal));
  });
}

/** @throws ufs_differs, and as `UnderStore.stat` */
export async function statAgreed(
  store: UnderStore,
  path: string,
  signal: AbortSignal,
  options: AskingOptions,
): Promise<UfsObject> {
  for (let attempt = 1; ; attempt += 1) {
    let object: UfsObject | undefined;
    const here = await toldBy(async () => (object = await store.stat(path, signal)));
    const difference = await differenceFrom(here, path, options);
    if (!difference) {
      if (object) return object;
      // The error of the store, with its words.
      return store.stat(path, signal);
    }
    if (attempt === ATTEMPT_COUNT) throw difference;
    await sleep(options.clock, AGAIN_MS, signal);
  }
}

async function differenceFrom(
  here: Told,
  path: string,
  { othersOf, calls, addressOf, self }: AskingOptions,
): Promise<RingloadError | undefined> {
  // A peer that does not answer, or cannot reach its store, says nothing about versions.
  const { responses } = await calls.objectVersion.askAll(othersOf(path), { path });
  for (const [peer, there] of responses) {
    if ((there.version ?? undefined) === here.version) continue;
    return differs(path, [addressOf(self), here], [addressOf(peer), there]);
  }
  return undefined;
}

type ToldTo = readonly [address: string, told: Told];

/** The error of an object that two peers are told in different versions. */
export function differs(path: string, ...peers: readonly [ToldTo, ToldTo]): RingloadError {
  const told = peers.map(([address, { version }]) => `${address} ${version ?? 'none'}`).join(', ');
  const message = `${path}: two peers are told different versions of this object: ${told}; their endpoints of the mount lead to different data`;
  return new RingloadError('ufs_differs', message);
}

/** @throws every error but that the object does not exist */
async function toldBy(stat: () => Promise<UfsObject>): Promise<Told> {
  try {
    return { version: (await stat()).version };
  } catch (thrown) {
    if (toRingloadError(thrown).code === 'ufs_not_found') return {};
    throw thrown;
  }
}
