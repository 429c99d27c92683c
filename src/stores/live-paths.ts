/** Which paths are in a store with `writes=live`. The innermost store of a path decides. */
import { livePathOf } from '../base/model/snapshots/snapshot-path.ts';
import { compareUtf8 } from '../base/text/utf8-order.ts';
import { canonicalRoot, isAtOrBelow, mountOf } from './path.ts';

export interface WrittenMount {
  readonly path: string;
  readonly writes?: string;
}

export class LivePaths {
  readonly #live: ReadonlySet<string>;
  /** The live stores, and the stores inside them. */
  readonly borders: readonly string[];

  constructor(mounts: Iterable<WrittenMount>) {
    const all = [...mounts].map(({ path, writes }) => ({ path: canonicalRoot(path), writes }));
    const live = all.filter(({ writes }) => writes === 'live').map(({ path }) => path);
    this.#live = new Set(live);
    this.borders = all.map(({ path }) => path).filter((path) => mountOf(path, live) !== undefined);
  }

  /** Whether this is an ordinary path of a live store. */
  has(path: string): boolean {
    return this.storeOf(path) !== undefined && livePathOf(path) === path;
  }

  /** Undefined: the store of the path is not live. */
  storeOf(path: string): string | undefined {
    const store = this.borders.length > 0 ? mountOf(path, this.borders) : undefined;
    return store !== undefined && this.#live.has(store) ? store : undefined;
  }

  /** A live store below a directory that is not live itself. */
  inside(directory: string): string | undefined {
    if (this.has(directory)) return undefined;
    return [...this.#live].find((store) => isAtOrBelow(directory, store));
  }

  /** As the constructor takes them: the stores that decide which paths at and below the root are live. */
  around(root: string): Required<WrittenMount>[] {
    return this.borders
      .filter((path) => isAtOrBelow(root, path) || isAtOrBelow(path, root))
      .map((path) => ({ path, writes: this.#live.has(path) ? 'live' : 'other' }));
  }

  /** As {@link around}, for a reader who may use only this path: a live store above it begins there. */
  within(path: string): Required<WrittenMount>[] {
    const inner = this.around(path).filter((store) => !isAtOrBelow(store.path, path));
    return this.has(path) ? [{ path, writes: 'live' }, ...inner] : inner;
  }

  /** The fewest directories that have all live paths below the root, in the order of their files. */
  directoriesAt(root: string): string[] {
    if (this.has(root)) return [root];
    const inner = [...this.#live].filter((store) => isAtOrBelow(root, store));
    return inner
      .filter((store) => !inner.some((other) => other !== store && isAtOrBelow(other, store)))
      .sort((a, b) => compareUtf8(`${a}/`, `${b}/`));
  }

  /** How many of the paths that begin with this text are live. */
  among(prefix: string): 'all' | 'some' | 'none' {
    const inner = this.borders.filter((store) => store.startsWith(prefix));
    const outer = this.has(prefix.slice(0, prefix.lastIndexOf('/')));
    if (inner.some((store) => this.#live.has(store) !== outer)) return 'some';
    return outer ? 'all' : 'none';
  }
}
