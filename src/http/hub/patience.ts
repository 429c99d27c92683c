/** When the caches respond in place of the hub: while it is away, and before the hub's clients give up. */
import { within, type Clock } from '../../base/clock.ts';
import { isAnswer, type StoreReach } from '../../stores/reach.ts';

/** Below the 10 s that the hub's clients wait. */
const CLIENT_PATIENCE_MS = 8_000;
/** For an answer that needs no hub, such as a loaded file or the refusal of a caller. */
const LOCAL_MS = 100;

/**
 * What `asked` gives, or what is `cached`. @throws as `asked`, and ufs_unavailable
 * @param path a mounted path of the hub
 * @param quality whether the cached result is as good as the hub's, or may be older
 */
export async function orCached<T, Cached>(
  { clock, reach }: { readonly clock: Clock; readonly reach: StoreReach },
  path: string,
  asked: Promise<T>,
  {
    cached,
    quality,
  }: { readonly cached: () => Promise<Cached | undefined>; readonly quality: 'same' | 'older' },
): Promise<T | Cached> {
  if (await within(clock, LOCAL_MS, isAnswer(asked))) return asked;
  if (quality === 'same') return (await cached()) ?? asked;
  const answer = reach.ask<T | Cached>(path, () => asked, cached);
  if (await within(clock, CLIENT_PATIENCE_MS, Promise.allSettled([answer]))) return answer;
  const known = await cached();
  return known === undefined ? answer : known;
}
