/**
 * Keeps a mount from going back to an older state of a file. Each peer goes only forward, but another one may know
 * less, and answers may overtake each other.
 *
 * - After a change of peers, only what the store has confirmed since then counts.
 * - A page does not replace what a later lookup has brought.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';

const LOOKUP_MAX_COUNT = 16_384;

interface Lookup {
  /** Absent: there is no such file. */
  readonly nodeId: number | undefined;
  readonly arrivedMs: number;
}

export class NamesFrom {
  /** When another peer than before has last answered. */
  switchedMs = -Infinity;
  #origin: string | undefined;
  /** When the newest of the lookups arrived that are not remembered any more. */
  #forgottenMs = -Infinity;
  /** By path. */
  readonly #lookups = new BoundedMap<string, Lookup>(LOOKUP_MAX_COUNT, {
    onDrop: (_path, { arrivedMs }) => {
      this.#forgottenMs = Math.max(this.#forgottenMs, arrivedMs);
    },
  });

  answered(origin: string): void {
    if ((this.#origin ?? origin) !== origin) this.switchedMs = performance.now();
    this.#origin = origin;
  }

  /** For a lookup that leaves now. Undefined: the bound of the file is enough. */
  get maxAgeMs(): number | undefined {
    return this.switchedMs === -Infinity ? undefined : performance.now() - this.switchedMs;
  }

  lookedUp(path: string, nodeId: number | undefined): void {
    this.#lookups.set(path, { nodeId, arrivedMs: performance.now() });
  }

  /** Whether a lookup may have brought another state since this one was asked for. */
  isOvertaken(
    { path, id }: { readonly path: string; readonly id: number },
    askedMs: number,
  ): boolean {
    const later = this.#lookups.get(path);
    if (!later) return askedMs <= this.#forgottenMs;
    return later.nodeId !== id && askedMs <= later.arrivedMs;
  }
}
