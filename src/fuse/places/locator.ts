/** Finds the places of a file's bytes: among the kept ones, or at the peer on this host that has them. */
import type { PlacedFile } from '../../client/peer-choice.ts';
import { isSmallFile, type Node, type NodeTable } from '../nodes/node-table.ts';
import type { Piece } from './copies.ts';
import { KeptPlaces, type KeptPlacesOptions, keyOf } from './kept-places.ts';
import { isOneSmall, type Window, windowOf } from './shared-places.ts';
import type { Place, PlaceSource } from './place-source.ts';

export interface LocatorOptions extends KeptPlacesOptions {
  readonly table: Pick<NodeTable, 'after'>;
  /** Whether a change of the file would be reported now. Only then are its places kept and used. */
  readonly isWatched: (path: string) => boolean;
}

/** Undefined: the bytes have to come by the network. */
export type Found = readonly Piece[] | undefined;
type Places = readonly Place[];

/** A reader that needs one window gets the places of so many with it. */
const WINDOW_AHEAD_COUNT = 8;
/** A small file whose place has ended brings new ones for so many others. */
const RENEWED_MAX_COUNT = 128;

export class Locator {
  readonly #options: LocatorOptions;
  readonly #kept: KeptPlaces;
  /** The windows of large files that are being asked for. */
  readonly #asked = new Map<string, Promise<Places>>();

  constructor(options: LocatorOptions) {
    this.#options = options;
    this.#kept = new KeptPlaces(options);
  }

  /** Gets the places of the small files of a listing. */
  listed(nodes: readonly Node[]): void {
    const { neighbours, isWatched } = this.#options;
    if (neighbours.sources.size === 0) return;
    const changeCount = this.#options.changed.count;
    for (const node of nodes) {
      if (!isSmallFile(node) || !isWatched(node.path)) continue;
      const window = windowOf(node, 0);
      if (!isOneSmall(node, window) || this.#kept.get(node, window)) continue;
      const source = neighbours.sourceOf(node, 0);
      const done = (places: Places | undefined): void => {
        const isLacking = places?.length === 0 && source && neighbours.isGuest(source);
        if (places && !isLacking) this.#kept.set(node, window, places, changeCount);
      };
      source?.orderListed({ file: node, offset: 0, length: node.sizeBytes, done });
    }
  }

  /** Whether the places of that byte are kept or would be. */
  keeps(node: Node, offset: number): boolean {
    const { neighbours, isWatched } = this.#options;
    if (neighbours.sources.size === 0 || !isWatched(node.path)) return false;
    const places = this.#kept.get(node, windowOf(node, offset));
    return places ? places.length > 0 : neighbours.sourceOf(node, offset) !== undefined;
  }

  /** Not a promise if the places are kept, and their regions are open. Never rejects. */
  find(node: Node, offset: number, length: number): Found | Promise<Found> {
    if (!this.#options.isWatched(node.path)) return this.ask(node, offset, length);
    const found: (Places | Promise<Places>)[] = [];
    let isKnown = true;
    for (let at = offset; at < offset + length;) {
      const window = windowOf(node, at);
      let places: Places | Promise<Places> | undefined = this.#kept.get(node, window);
      if (places?.length === 0) return undefined;
      if (!places) {
        const source = this.#options.neighbours.sourceOf(node, at);
        if (!source) return undefined;
        places = this.#renew(source, node, window);
        isKnown = false;
      }
      found.push(places);
      at = window.offset + window.length;
    }
    const piecesIn = (all: readonly Places[]) => opened(piecesOf(node.path, all, offset, length));
    return isKnown
      ? piecesIn(found as Places[])
      : Promise.all(found.map(async (each) => each)).then(piecesIn);
  }

  /** As {@link find}, by a request to the peer. Nothing is kept. */
  ask(file: PlacedFile, offset: number, length: number): Promise<Found> | undefined {
    const source = this.#options.neighbours.sourceOf(file, offset);
    if (!source) return undefined;
    return order(source, file, { offset, length }).then((places) =>
      opened(piecesOf(file.path, [places], offset, length)),
    );
  }

  /** A read at these pieces has failed. */
  drop(node: Node, pieces: readonly Piece[]): void {
    for (const { from } of pieces) this.#kept.drop(node, windowOf(node, from));
  }

  #renew(source: PlaceSource, node: Node, window: Window): Promise<Places> {
    if (isOneSmall(node, window)) {
      if (this.#kept.drop(node, window)) this.#renewAfter(node);
      return this.#keep(source, node, window);
    }
    const places = this.#asked.get(keyOf(node, window));
    if (places) return places;
    const first = this.#askWindow(source, node, window);
    for (let count = 1, next = window; count < WINDOW_AHEAD_COUNT; count++) {
      if (next.offset + next.length >= node.sizeBytes) break;
      next = windowOf(node, next.offset + next.length);
      if (this.#asked.has(keyOf(node, next)) || this.#kept.get(node, next)) break;
      if (this.#options.neighbours.sourceOf(node, next.offset) === source)
        void this.#askWindow(source, node, next);
    }
    return first;
  }

  /** What has ended one place has mostly ended those of its whole directory. */
  #renewAfter(node: Node): void {
    const nodes: Node[] = [];
    for (let count = 0, next: Node | undefined = node; count < RENEWED_MAX_COUNT; count++) {
      next = this.#options.table.after(next);
      if (!next) break;
      if (!isSmallFile(next)) continue;
      const window = windowOf(next, 0);
      if (this.#kept.get(next, window)) break;
      if (this.#kept.drop(next, window)) nodes.push(next);
    }
    this.listed(nodes);
  }

  #askWindow(source: PlaceSource, node: Node, window: Window): Promise<Places> {
    const key = keyOf(node, window);
    const places = this.#keep(source, node, window).finally(() => this.#asked.delete(key));
    this.#asked.set(key, places);
    return places;
  }

  async #keep(source: PlaceSource, node: Node, window: Window): Promise<Places> {
    const changeCount = this.#options.changed.count;
    const places = await order(source, node, window);
    // A guest gets what it lacks with the read that follows.
    if (places.length > 0 || !this.#options.neighbours.isGuest(source))
      this.#kept.set(node, window, places, changeCount);
    return places;
  }
}

/** Empty: the peer gives none. */
function order(source: PlaceSource, file: PlacedFile, { offset, length }: Window): Promise<Places> {
  return new Promise((resolve) =>
    source.order({ file, offset, length, done: (places = []) => resolve(places) }),
  );
}

function piecesOf(path: string, found: readonly Places[], offset: number, length: number): Found {
  const pieces: Piece[] = [];
  let from = offset;
  for (const places of found) {
    for (const place of places) {
      const to = Math.min(offset + length, place.offset + place.lengthBytes);
      if (place.offset > from || to <= from) continue;
      pieces.push({ path, place, from, to });
      from = to;
    }
  }
  return from === offset + length ? pieces : undefined;
}

function opened(pieces: Found): Found | Promise<Found> {
  if (!pieces?.some(({ place }) => !place.region.files)) return pieces;
  return Promise.all(pieces.map(({ place }) => place.source.open(place.region))).then(() => pieces);
}
