/** Asks the peers how much room they have for a load, and responds to these questions on each peer. */
import { withTimeout, type Clock } from '../../../base/clock.ts';
import type { JobId, PeerId } from '../../../base/ids.ts';
import type { Call } from '../../../base/calls/peer-call.ts';
import type { ListedSample } from '../../../cache/plan/listed-sample.ts';
import type { LargestParts, PartDemand } from '../../../cache/plan/part-room.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import type { UnderStores } from '../../../stores/under-store.ts';
import { weightAdvice } from '../leader/feasibility.ts';
import { directoriesOf, rootOf, rootsOf } from '../listing/roots.ts';
import { advisesFit } from '../report/partial-warnings.ts';
import { compileFilters } from '../spec/file-filter.ts';
import type { JobSpec } from '../spec/spec.ts';

/** The most bytes of a load that a peer can hold, whatever it evicts. */
export interface RoomLimit {
  readonly bytes: number;
  readonly reason: string;
}

export interface ExtraRequest {
  readonly spec: JobSpec;
  readonly demand: PartDemand;
  readonly part: number;
  readonly sample?: ListedSample;
}

export interface RoomCalls {
  readonly roomLimit: Call<{ paths: readonly string[] }, RoomLimit>;
  readonly roomParts: Call<{ spec: JobSpec; demand: PartDemand }, LargestParts>;
  readonly roomExtra: Call<ExtraRequest, PartDemand['steps']>;
  readonly roomTrim: Call<{ spec: JobSpec; demand: PartDemand; part: number }>;
}

type IsOwn = (path: string) => boolean;

/** See `cache/io/file-cache-room.ts`. */
interface CacheRoom {
  limit(
    paths: readonly string[],
    mayBeOwn: IsOwn,
    isLasting: (lease: JobId) => boolean,
  ): Promise<RoomLimit>;
  largestParts(paths: readonly string[], isOwn: IsOwn, demand: PartDemand): Promise<LargestParts>;
  extraSteps(
    paths: readonly string[],
    isOwn: IsOwn,
    demand: PartDemand,
    part: number,
    sample: ListedSample | undefined,
  ): Promise<PartDemand['steps']>;
  trim(paths: readonly string[], isOwn: IsOwn, demand: PartDemand, part: number): Promise<void>;
}

export interface RoomsOptions {
  readonly calls: RoomCalls;
  readonly cache: { room(): CacheRoom };
  readonly stores: UnderStores;
  readonly state: () => ClusterState;
  readonly isOfSnapshot: (lease: JobId) => boolean;
  readonly clock: Clock;
}

const INDEX_TIMEOUT_MS = 30_000;

export class Rooms {
  readonly calls: RoomCalls;
  readonly #options: RoomsOptions;

  constructor(options: RoomsOptions) {
    const { calls, cache, state, isOfSnapshot } = options;
    this.#options = options;
    this.calls = calls;
    calls.roomLimit.handle(({ paths }) => {
      const mayBeOwn = (group: string): boolean =>
        paths.some((path) => isAtOrBelow(group, path) || isAtOrBelow(path, group));
      const hasSnapshots = paths.some((path) => state().snapshots.touching(path).length > 0);
      return cache.room().limit(paths, mayBeOwn, hasSnapshots ? () => false : isOfSnapshot);
    });
    calls.roomParts.handle(async ({ spec, demand }) => {
      const { paths, isOwn } = await this.#filesOf(spec);
      return cache.room().largestParts(paths, isOwn, demand);
    });
    calls.roomExtra.handle(async ({ spec, demand, part, sample }) => {
      const { paths, isOwn } = await this.#filesOf(spec);
      return cache.room().extraSteps(paths, isOwn, demand, part, sample);
    });
    calls.roomTrim.handle(async ({ spec, demand, part }) => {
      const { paths, isOwn } = await this.#filesOf(spec);
      await cache.room().trim(paths, isOwn, demand, part);
    });
  }

  /** Whether a peer may have less room for a load than its caches hold. */
  get areNarrowed(): boolean {
    const { rules, snapshots } = this.#options.state();
    return rules.size > 0 || snapshots.size > 0;
  }

  /** Whether a load of a part is a way out for a load that has no room. */
  advisesFit(spec: JobSpec): boolean {
    return advisesFit(this.#options.state(), spec);
  }

  get members(): readonly PeerId[] {
    return [...this.#options.state().members.keys()];
  }

  weightAdviceFor(peer: PeerId): string {
    return weightAdvice(this.addressOf(peer), this.#options.state().members.values());
  }

  addressOf(peer: PeerId): string {
    return this.#options.state().members.get(peer)?.address ?? peer;
  }

  /** The cache knows neither size nor date of a file, so only the filters of names apply. */
  async #filesOf(spec: JobSpec): Promise<{ paths: readonly string[]; isOwn: IsOwn }> {
    const { stores, clock } = this.#options;
    const roots = await withTimeout(clock, INDEX_TIMEOUT_MS, (signal) =>
      rootsOf(spec, stores, { signal }),
    );
    const {
      minSizeBytes: _a,
      maxSizeBytes: _b,
      modifiedAfterMs: _c,
      modifiedBeforeMs: _d,
      ...names
    } = spec;
    const accepts = compileFilters(names);
    return {
      paths: directoriesOf(roots, stores),
      isOwn: (path) =>
        rootOf(roots, path) !== undefined && accepts({ path, sizeBytes: 0, mtimeMs: 0 }),
    };
  }
}
