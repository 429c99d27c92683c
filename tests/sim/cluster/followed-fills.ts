/**
 * Fills that others follow, as far as streams can: whoever asks for a segment that is being fetched
 * waits until that was judged good and stored, and gets it then, or nothing.
 */
import { sleep, type Clock } from '../../../src/base/clock.ts';
import { segmentName } from '../../../src/cache/segment-cache.ts';
import type { StreamFiller } from '../../../src/transfer/data-plane.ts';
import type { Following } from '../../../src/transfer/fill-trail.ts';
import type { SimDataClient } from './data-network.ts';

const LOOK_MS = 5;

type Peers = Pick<SimDataClient, 'open' | 'close'>;

/** Tells of every fill that it has begun, and tells its source whether it follows, as lanes do. */
export function tellingOfFills(
  client: Peers,
  planeWith: (peers: Peers) => StreamFiller,
): StreamFiller {
  const following = new Set<string>();
  const plane = planeWith({
    open: (endpoint, request, signal) =>
      client.open(
        endpoint,
        { ...request, follows: following.has(segmentName(request.key)) },
        signal,
      ),
    close: () => client.close(),
  });
  return {
    fill: (command, signal) => {
      const { source, trail } = command;
      if (source.kind === 'peer' && source.follows) following.add(segmentName(source.key));
      else if (source.kind === 'peer') following.delete(segmentName(source.key));
      trail?.begin({ path: '', offset: 0 }, () => undefined);
      return plane.fill(command, signal);
    },
    close: () => plane.close(),
  };
}

/** @throws not_found when the fill that was followed comes to nothing. */
export async function whenStored(
  following: Following,
  isLoading: () => boolean,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<void> {
  try {
    await Promise.race([following.judged, aborted(signal)]);
    while (isLoading()) await sleep(clock, LOOK_MS, signal);
  } finally {
    following.close();
  }
}

function aborted(signal: AbortSignal): Promise<never> {
  return new Promise((_resolve, reject) => {
    signal.addEventListener('abort', () => {
      reject(signal.reason as Error);
    });
  });
}
