/** Looks at the size of a load before it is submitted, for as long as its user may wait. */
import { fromWireError, type WireError } from '../../../base/errors.ts';
import { directoriesOf } from '../listing/roots.ts';
import type { Placement } from '../../../base/model/placement.ts';
import { CountedListing, type ListingOptions } from '../plan/counted-listing.ts';
import type { JobSpec } from '../spec/spec.ts';
import { RoomCheck } from './room-check.ts';
import type { Rooms } from './rooms.ts';

const LISTING_MAX_MS = 3000;
const PAGE_MAX_COUNT = 1000;

/** A store that fails or is slow refuses nothing: the job looks again. @throws cache_full */
export async function refuseOversized(
  spec: JobSpec,
  placement: Placement,
  options: ListingOptions & { readonly rooms: Rooms },
): Promise<void> {
  if (spec.metadataOnly || spec.fit !== undefined) return;
  const listing = new CountedListing(spec, options);
  const { lister } = listing;
  const paths = async () => directoriesOf(await lister.roots(), options.stores);
  const check = new RoomCheck(spec, options.rooms, paths);
  const stop = (): void => listing.stop(new Error('the look at the size of the load has ended'));
  const timer = options.clock.setTimer(LISTING_MAX_MS, stop);
  let lack: WireError | undefined;
  for (let after: string | undefined, isDone = false; !isDone && !lack;) {
    const page = await lister.next(after, PAGE_MAX_COUNT).catch(() => undefined);
    lack = page && (await check.take(page.objects, placement));
    after = page?.cursor ?? after;
    isDone = page?.done ?? true;
  }
  timer.cancel();
  stop();
  if (lack) throw fromWireError(lack);
}
