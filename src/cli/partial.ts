/** How a command ends that has printed only a part of its result. */
import { RingloadError, toRingloadError } from '../base/errors.ts';
import type { PeerId } from '../base/ids.ts';
import type { RingloadClient } from '../client/client.ts';
import { peerNames, type NameOf } from './text/format.ts';

/** Peers are named by their ids when the cluster does not respond. */
export async function namesOf(client: RingloadClient): Promise<NameOf> {
  try {
    return peerNames(await client.cluster());
  } catch (thrown) {
    if (toRingloadError(thrown).code === 'cancelled') throw thrown;
    return (id) => id;
  }
}

/** @param lack what is missing in the result @throws peer_unreachable if there are silent members */
export async function requireAllMembers(
  client: RingloadClient,
  silent: readonly string[],
  lack: string,
): Promise<void> {
  if (silent.length === 0) return;
  const nameOf = await namesOf(client);
  const names = silent.map((peer) => nameOf(peer as PeerId)).join(', ');
  throw new RingloadError('peer_unreachable', `${names} could not be asked: ${lack}`);
}

/** @throws no_leader if the result is only what one peer knows */
export function requireCurrent(isStale: boolean | undefined): void {
  if (isStale !== true) return;
  const message = 'no leader could be asked: this is what one peer knows, and may lack changes';
  throw new RingloadError('no_leader', message);
}
