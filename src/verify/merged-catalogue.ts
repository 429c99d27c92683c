/**
 * Merges the catalogues of all peers, in order of paths. For each file it gives the record of every
 * peer that knows the file. Memory is bounded: one page of each catalogue.
 */
import type { PeerId } from '../base/ids.ts';
import type { FileRecord } from '../cache/file-catalog.ts';
import { compareUtf8 } from '../base/text/utf8-order.ts';
import type { VerifyNetwork, VerifyPlacement } from './verify-network.ts';

const PAGE_MAX_COUNT = 500;

export type CatalogueNetwork = Pick<VerifyNetwork, 'scan'>;
export type CataloguePlacement = Pick<VerifyPlacement, 'members' | 'isReachable'>;

export interface KnownFile {
  readonly path: string;
  readonly records: ReadonlyMap<PeerId, FileRecord>;
}

export class MergedCatalogue {
  /** Peers whose catalogue could not be read completely. */
  readonly unread = new Set<PeerId>();
  readonly #roots: readonly string[];
  readonly #network: CatalogueNetwork;
  readonly #placement: CataloguePlacement;

  constructor(roots: readonly string[], network: CatalogueNetwork, placement: CataloguePlacement) {
    this.#roots = roots;
    this.#network = network;
    this.#placement = placement;
  }

  async *files(): AsyncGenerator<KnownFile> {
    for (const root of this.#roots) yield* this.#filesBelow(root);
  }

  async *#filesBelow(root: string): AsyncGenerator<KnownFile> {
    const heads = this.#placement.members.map((peer): Head => ({
      peer,
      rest: this.#recordsOf(peer, root),
      record: undefined,
    }));
    for (let taken = heads; ;) {
      await Promise.all(taken.map(async (head) => (head.record = (await head.rest.next()).value)));
      let path: string | undefined;
      for (const { record } of heads) {
        if (record && (path === undefined || compareUtf8(record.path, path) < 0)) {
          path = record.path;
        }
      }
      if (path === undefined) return;
      const records = new Map<PeerId, FileRecord>();
      for (const { peer, record } of heads) if (record?.path === path) records.set(peer, record);
      taken = heads.filter(({ peer }) => records.has(peer));
      yield { path, records };
    }
  }

  /** Ends early, and notes the peer as unread, if the peer is unreachable. */
  async *#recordsOf(peer: PeerId, root: string): Head['rest'] {
    const request = { root, limit: PAGE_MAX_COUNT };
    let after: string | undefined;
    try {
      do {
        if (!this.#placement.isReachable(peer)) throw new Error('not linked');
        const page = await this.#network.scan(
          peer,
          after === undefined ? request : { ...request, after },
        );
        yield* page;
        after = page.at(-1)?.path;
      } while (after !== undefined);
    } catch {
      this.unread.add(peer);
    }
  }
}

/** The current position in one peer's catalogue. */
interface Head {
  readonly peer: PeerId;
  readonly rest: AsyncGenerator<FileRecord, undefined>;
  /** Undefined at the end. */
  record: FileRecord | undefined;
}
