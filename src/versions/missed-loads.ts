/**
 * The loads that have ended without reaching a member. That member may have records which they have
 * replaced, so none of its records at their paths counts alone until it has taken the newer ones.
 */
import type { JobId, PeerId } from '../base/ids.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import type { OwedRemoval } from '../cluster/state/records/changes.ts';
import { reachOf } from '../cluster/state/records/guests.ts';
import { RootSet } from '../cluster/state/root-set.ts';

interface MissedLoad {
  readonly name: string;
  readonly waitsFor: readonly PeerId[];
  /** Empty text: any path. */
  readonly roots: readonly string[];
}

const NOBODY: readonly PeerId[] = [];

/** A job that runs again can be missed again. */
export function nameOfOwed({ job, number }: { job: JobId; number: number }): string {
  return `${job} ${String(number)}`;
}

export class MissedLoads {
  readonly #self: PeerId;
  #loads: readonly MissedLoad[] = [];
  /** Those whose records this peer has taken, whether or not the log knows that. */
  readonly #taken = new Set<string>();

  constructor(self: PeerId) {
    this.#self = self;
  }

  /** The members whose record of the file may be older than that of another one. */
  peersBehind(path: string): readonly PeerId[] {
    if (this.#loads.length === 0) return NOBODY;
    return this.#loads
      .filter(({ roots }) => roots.includes('') || RootSet.of(roots).covers(path))
      .flatMap(({ name, waitsFor }) =>
        this.#taken.has(name) ? waitsFor.filter((peer) => peer !== this.#self) : waitsFor,
      );
  }

  /** @returns the paths at which this peer has begun or ceased to be behind */
  follow(owed: readonly OwedRemoval[], jobs: ClusterState['jobs'] | undefined): string[] {
    const before = this.#own();
    this.#loads = owed.flatMap((each) => {
      const spec = jobs?.get(each.job)?.spec;
      return spec ? { name: nameOfOwed(each), waitsFor: each.waitsFor, roots: reachOf(spec) } : [];
    });
    const now = this.#own();
    return [...before, ...now].flatMap(([name, roots]) =>
      before.has(name) && now.has(name) ? [] : roots,
    );
  }

  /** This peer has the records of the load. @returns the paths at which it was behind */
  take(owed: OwedRemoval): readonly string[] {
    const roots = this.rootsToTake(owed);
    this.#taken.add(nameOfOwed(owed));
    return roots;
  }

  /** None once it has taken them. */
  rootsToTake(owed: OwedRemoval): readonly string[] {
    return this.#own().get(nameOfOwed(owed)) ?? [];
  }

  #own(): Map<string, readonly string[]> {
    const own = this.#loads.filter(
      ({ name, waitsFor }) => waitsFor.includes(this.#self) && !this.#taken.has(name),
    );
    return new Map(own.map(({ name, roots }) => [name, roots]));
  }
}
