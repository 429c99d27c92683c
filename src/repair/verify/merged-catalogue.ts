/**
 * Merges the catalogues of all peers, in order of paths. For each file it gives the record of every
 * peer that knows the file. Memory is bounded: one page of each catalogue.
 */
import type { PeerId } from '../../base/ids.ts';
import { nameOf, type FileRecord, type Span } from '../../cache/file-catalog.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import type { VerifyNetwork, VerifyPlacement } from './verify-network.ts';
import { cursorBefore, isBefore } from '../../cache/sums/spans.ts';
import type { UfsObject } from '../../stores/under-store.ts';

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

  /** Each path that the catalogues or a sorted listing of the store have, with what both know of it. */
  async *beside(
    listing: AsyncIterable<UfsObject>,
  ): AsyncGenerator<{ readonly known?: KnownFile; readonly object?: UfsObject }> {
    const files = this.files();
    let next = await files.next();
    for await (const object of listing) {
      for (; !next.done && compareUtf8(next.value.path, object.path) < 0; next = await files.next())
        yield { known: next.value };
      if (next.done || next.value.path !== object.path) yield { object };
      else {
        yield { known: next.value, object };
        next = await files.next();
      }
    }
    for (; !next.done; next = await files.next()) yield { known: next.value };
  }

  async *filesIn(root: string, span: Span): AsyncGenerator<KnownFile> {
    for await (const file of this.#filesBelow(root, span)) {
      const [record = file] = file.records.values();
      if (!isBefore(nameOf(record), span.to)) return;
      if (!isBefore(nameOf(record), span.from)) yield file;
    }
  }

  async *#filesBelow(root: string, span?: Span): AsyncGenerator<KnownFile> {
    const heads = this.#placement.members.map((peer, rank): Head => ({
      peer,
      rank,
      rest: this.#recordsOf(peer, root, span),
    }));
    /** By path, the last one first. So a file costs a search for each of its records, not each peer. */
    const waiting: { readonly record: FileRecord; readonly head: Head }[] = [];
    for (let taken = heads; ;) {
      const nexts = await Promise.all(taken.map(({ rest }) => rest.next()));
      for (const [at, head] of taken.entries()) {
        const record = nexts[at]?.value;
        if (!record) continue;
        let [low, high] = [0, waiting.length];
        while (low < high) {
          const middle = (low + high) >> 1;
          const other = waiting[middle];
          const order =
            other && (compareUtf8(other.record.path, record.path) || other.head.rank - head.rank);
          if (order !== undefined && order > 0) low = middle + 1;
          else high = middle;
        }
        waiting.splice(low, 0, { record, head });
      }
      const path = waiting.at(-1)?.record.path;
      if (path === undefined) return;
      const first = waiting.findLastIndex(({ record }) => record.path !== path) + 1;
      const found = waiting.splice(first).reverse();
      taken = found.map(({ head }) => head);
      yield { path, records: new Map(found.map(({ head, record }) => [head.peer, record])) };
    }
  }

  /** Ends early, and notes the peer as unread, if the peer is unreachable. */
  async *#recordsOf(peer: PeerId, root: string, span?: Span): Head['rest'] {
    const request = { root, limit: PAGE_MAX_COUNT, ...(span && { before: span.to }) };
    let after = span && cursorBefore(root, span);
    try {
      do {
        if (!this.#placement.isReachable(peer)) throw new Error('not linked');
        const page = await this.#network.scan(
          peer,
          after === undefined ? request : { ...request, after },
        );
        yield* page;
        // Later pages are requests of their own, each over a link to that peer.
        after = page.length < PAGE_MAX_COUNT ? undefined : page.map(nameOf).at(-1);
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
  /** Its place among the members: the records of a file keep that order. */
  readonly rank: number;
}
