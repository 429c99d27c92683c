/** When the caches respond in place of the hub: while it is away, or if they know the same. */
import { within, type Clock } from '../../base/clock.ts';
import { isAnswer, type StoreReach } from '../../stores/reach.ts';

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
  return reach.ask<T | Cached>(path, () => asked, cached);
}
