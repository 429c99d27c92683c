/** The FUSE mounts that follow the changes at this peer, and those that did. They serve what the kernel keeps. */
import type { Clock } from '../../base/clock.ts';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { livePathOf } from '../../base/model/snapshot-path.ts';
import { isAtOrBelow } from '../../stores/path.ts';

const GONE_MAX_COUNT = 1024;

interface Follower {
  readonly root: string;
  /** Undefined: it is of an earlier release. */
  readonly mount: string | undefined;
}

export class Followers {
  readonly #clock: Clock;
  readonly #present = new Set<Follower>();
  /** With the time at which each has gone. */
  readonly #gone = new BoundedMap<Follower, number>(GONE_MAX_COUNT, {
    onDrop: (_follower, atMs) => (this.#forgottenMs = atMs),
  });
  #forgottenMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** @returns what to call when it has gone */
  add(follower: Follower): () => void {
    this.#present.add(follower);
    return () => {
      if (this.#present.delete(follower)) this.#gone.set(follower, this.#clock.nowMs());
    };
  }

  /** The last time at which a mount other than that one had the file. -Infinity: none has. */
  lastMsOf(file: string, except: string | undefined): number {
    const has = ({ root, mount }: Follower): boolean =>
      (except === undefined || mount !== except) && isAtOrBelow(livePathOf(root), file);
    if ([...this.#present].some(has)) return this.#clock.nowMs();
    return [...this.#gone].findLast(([follower]) => has(follower))?.[1] ?? this.#forgottenMs;
  }
}
