/**
 * Searches other guests for files that the ring has lost or evicted. Guests have no links to each other, so
 * each member passes the question on to those of its guests that are selected for the path.
 */
import type { PeerId } from '../base/ids.ts';
import { isSelected } from '../base/model/copies.ts';
import { isInPart } from '../base/model/part.ts';
import type { Owners } from '../base/model/placement.ts';
import { gather } from '../base/calls/peer-call.ts';
import { nameOf, type FileCatalog, type FileRecord } from '../cache/file-catalog.ts';
import { segmentKeysOf, type SegmentCache } from '../cache/segment-cache.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { selectionsOf, touches } from '../cluster/state/records/loaded-paths.ts';
import type { ChangesInForce } from '../versions/changes-in-force.ts';
import type { CopyCalls, Offer, OfferRequest } from './copy-calls.ts';
import type { KeptNames } from './kept-names.ts';
import { isInForce } from '../versions/decide.ts';

/** The most guests that one member asks, and the most offers that a guest uses. */
const GUEST_MAX_COUNT = 4;
const PAGE_MAX_COUNT = 500;

type Name = Pick<FileRecord, 'path' | 'space'>;

interface Hosted {
  readonly id: PeerId;
  readonly labels: readonly string[];
  readonly keptBytes: number;
}

/** The member's side: it passes the question on, and prefers the guests that keep the most bytes. */
export function relayOffers(
  calls: CopyCalls,
  state: { readonly current: ClusterState },
  hosted: () => readonly Hosted[],
): void {
  calls.offers.handle(async (request) => {
    const selections = selectionsOf(state.current).filter(({ paths }) =>
      touches(paths, request.path),
    );
    const guests = hosted()
      .filter(({ id }) => id !== request.by && id === (request.of ?? id))
      .filter(({ labels }) => selections.some(({ on }) => isSelected(labels, on)))
      .sort((a, b) => b.keptBytes - a.keptBytes)
      .slice(0, GUEST_MAX_COUNT);
    const { responses } = await gather(
      guests.map(({ id }) => id),
      (id) => calls.offer.ask(id, request),
    );
    return guests.flatMap(({ id, keptBytes }) => {
      const offer = responses.get(id);
      return offer ? { ...offer, id, keptBytes } : [];
    });
  });
}

/** The guests that keep the most bytes come first. Never rejects. */
async function findOffers(
  { calls, placement }: Pick<OtherGuestsOptions, 'calls' | 'placement'>,
  request: OfferRequest,
  isOfUse: (offer: Offer) => boolean,
): Promise<(Offer & { id: PeerId; keptBytes: number; host: PeerId })[]> {
  const { members, isReachable } = placement();
  const { responses } = await calls.offers.askAll(members.filter(isReachable), request);
  return [...responses]
    .flatMap(([host, offers]) => offers.filter(isOfUse).map((offer) => ({ ...offer, host })))
    .sort((a, b) => b.keptBytes - a.keptBytes);
}

export interface OtherGuestsOptions {
  readonly self: PeerId;
  readonly calls: CopyCalls;
  readonly state: { readonly lastEntry: number };
  readonly placement: () => Owners;
  readonly catalog: Pick<FileCatalog, 'scan'>;
  readonly cache: Pick<SegmentCache, 'lacks'>;
  readonly names: Pick<KeptNames, 'isChecked'>;
  readonly changes: Pick<ChangesInForce, 'standingOf'>;
  /** The data endpoint of this guest. */
  readonly endpoint: string;
}

export class OtherGuests {
  readonly #options: OtherGuestsOptions;

  constructor(options: OtherGuestsOptions) {
    this.#options = options;
    options.calls.offer.handle((request) => this.#offer(request));
  }

  /** The data endpoints of guests that have all of this version. Never rejects. */
  async holdersOf(record: FileRecord): Promise<string[]> {
    const has = ({ records }: Offer): boolean => records[0]?.version === record.version;
    return (await this.#find({ ...this.#requestFor(record), index: 0 }, has)).map(
      ({ endpoint }) => endpoint,
    );
  }

  /** The records that a few guests have at and below a name, guest by guest. @throws when a member fails */
  async *recordsBelow(name: Name): AsyncGenerator<readonly FileRecord[]> {
    const request = this.#requestFor(name);
    for (const { host, id } of await this.#find(request, ({ next }) => next !== undefined)) {
      let offer: Offer | undefined;
      do {
        const page: OfferRequest = {
          ...request,
          of: id,
          after: offer?.next,
          limit: PAGE_MAX_COUNT,
        };
        [offer] = await this.#options.calls.offers.ask(host, page);
        yield offer?.records ?? [];
      } while (offer?.next !== undefined);
    }
  }

  #requestFor({ path, space }: Name): OfferRequest {
    const { self, state } = this.#options;
    return { path, ...(space && { space }), by: self, index: state.lastEntry, limit: 1 };
  }

  async #find(request: OfferRequest, isOfUse: (offer: Offer) => boolean) {
    return (await findOffers(this.#options, request, isOfUse)).slice(0, GUEST_MAX_COUNT);
  }

  async #offer({ after, limit, index, ...name }: OfferRequest): Promise<Offer | null> {
    const { state, catalog, names, changes, endpoint } = this.#options;
    // This guest lags, so it may still have records that the asking guest has already found outdated.
    if (state.lastEntry < index) return null;
    const page = await catalog.scan({ root: nameOf(name), after, limit });
    const valid = page.filter((record) => names.isChecked(record) && isInForce(record, changes));
    const records = valid.filter((it) => this.#isWhole(it));
    const last = page[limit - 1];
    return { endpoint, records, ...(last && { next: nameOf(last) }) };
  }

  #isWhole(record: FileRecord): boolean {
    return [...segmentKeysOf(record)].every(
      (key) => !isInPart(record, key.index) || !this.#options.cache.lacks(key),
    );
  }
}
