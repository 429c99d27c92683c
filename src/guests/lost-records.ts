/**
 * Lists the records that only guests still have, so that the leader's checks cover them too. Guests go on
 * serving these files when the ring has lost a member or a part of a catalogue.
 */
import type { PeerId } from '../base/ids.ts';
import type { Owners } from '../base/model/placement.ts';
import type { ScanRequest } from '../cache/file-catalog.ts';
import type { FilePage } from '../read/engine/door.ts';
import { comparePaths } from '../stores/path.ts';
import type { CopyCalls, OfferRequest } from './copy-calls.ts';
import { findOffers, GUEST_MAX_COUNT } from './other-guests.ts';

export interface LostRecordsOptions {
  readonly self: PeerId;
  readonly calls: CopyCalls;
  readonly state: { readonly lastEntry: number };
  readonly placement: () => Owners;
}

/** Never rejects: a guest that does not respond has no records. */
export async function listLostRecords(
  options: LostRecordsOptions,
  { root: path, after, limit }: ScanRequest,
): Promise<FilePage> {
  const { self: by, calls, state } = options;
  const request: OfferRequest = { path, by, index: state.lastEntry, limit: 1 };
  const found = await findOffers(options, request, ({ next }) => next !== undefined);
  // Guests that keep as many bytes have the same files.
  const guests = [...new Map(found.map((guest) => [guest.keptBytes, guest])).values()];
  const pages = await Promise.all(
    guests
      .slice(0, GUEST_MAX_COUNT)
      .map(({ host, id }) =>
        calls.offers.ask(host, { ...request, of: id, after, limit, isLost: true }).catch(() => []),
      ),
  );
  const offers = pages.flat();
  const [next] = offers.flatMap((offer) => offer.next ?? []).sort(comparePaths);
  const records = offers
    .flatMap((offer) => offer.records)
    .filter((record) => comparePaths(record.path, next ?? record.path) <= 0)
    .sort((a, b) => comparePaths(a.path, b.path));
  const files = [...new Map(records.map((record) => [record.path, record])).values()];
  return { files, ...(next !== undefined && { next }) };
}
