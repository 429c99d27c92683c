/**
 * While this peer leads, it measures the pins of principals that have a limit, and commits what has
 * changed: see `cluster/state/records/pin-record.ts`. Each peer responds from sums in its memory.
 */
import { repeat, type Clock, type Timer } from '../../base/clock.ts';
import { errorFields } from '../../base/errors.ts';
import type { PeerId, JobId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import { UsagePaths } from '../../base/model/reports/read-tally.ts';
import { measurePins } from '../../cluster/state/apply/apply-pin.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { isActiveState } from '../../cluster/state/records/job-record.ts';
import { presentIds } from '../../cluster/state/records/member.ts';
import { KEPT_PATHS_FORMAT } from '../../cluster/state/records/pin-record.ts';
import type { ReplicatedState } from '../../cluster/membership/consensus/replicated-state.ts';
import type { Proposer } from '../../cluster/membership/consensus/proposer.ts';
import type { Call } from '../../base/calls/peer-call.ts';
import type { Coordinator } from '../../load/job/leader/coordinator.ts';

/**
 * The bytes in one cache, by the innermost rule of their paths. A row with an owner has the bytes that this
 * owner's pin would keep if it were narrowed to the owner's own data.
 */
export type BytesByRule = readonly (readonly [path: string, bytes: number, owner?: string])[];

export interface PinMeterOptions {
  readonly state: ReplicatedState;
  readonly coordinator: Coordinator;
  readonly proposer: Proposer;
  readonly calls: { readonly bytesByRule: Call<null, BytesByRule> };
  readonly clock: Clock;
  readonly logger: Logger;
}

const ROUND_MS = 2000;
/** A cluster with more members is measured less often, so that the leader gets no more responses in a second. */
const ROUND_MEMBER_COUNT = 50;

export class PinMeter {
  readonly #options: PinMeterOptions;
  readonly #unsubscribe: () => void;
  /** The last response of each member. It keeps counting while the member is unreachable. */
  readonly #responses = new Map<PeerId, BytesByRule>();
  #timer: Timer | undefined;
  #tickCount = 0;
  #isMeasuring = false;

  constructor(options: PinMeterOptions) {
    this.#options = options;
    const follow = (): void => {
      const { pins, claims } = options.state.current;
      if (pins.length + claims.length === 0) return;
      this.#timer ??= repeat(options.clock, ROUND_MS, () => this.#tick());
    };
    this.#unsubscribe = options.state.onChange(follow);
    follow();
  }

  close(): void {
    this.#unsubscribe();
    this.#timer?.cancel();
  }

  async #tick(): Promise<void> {
    const { state, logger, coordinator } = this.#options;
    const stretch = Math.ceil(state.current.members.size / ROUND_MEMBER_COUNT);
    if (!coordinator.isLeading || this.#isMeasuring || ++this.#tickCount % stretch !== 0) return;
    this.#isMeasuring = true;
    try {
      await this.#measure(state.current);
    } catch (thrown) {
      logger.debug('the sizes of pins were not committed', errorFields(thrown));
    } finally {
      this.#isMeasuring = false;
    }
  }

  async #measure({ pins, claims, jobs, members }: ClusterState): Promise<void> {
    const { state, logger, calls, proposer } = this.#options;
    const limitOf = (owner: string): number | undefined =>
      owner === '' ? undefined : proposer.limitsOf(owner)?.maxKept;
    const owners = new Set([...pins, ...claims].map(({ owner }) => owner));
    const present = presentIds(members);
    if (pins.some(({ owner }) => limitOf(owner) !== undefined)) {
      const { responses } = await calls.bytesByRule.askAll(present, null);
      for (const [peer, response] of responses) this.#responses.set(peer, response);
    }
    const isUp = (peer: PeerId): boolean => members.get(peer)?.state !== 'down';
    const padded = present.filter(isUp).flatMap((peer) => this.#responses.get(peer) ?? []);
    const bytesOf = (owner?: string): BytesByRule => padded.filter((it) => it[2] === owner);
    const settled = claims
      .map(({ jobId }) => jobId)
      .filter((jobId) => !isActiveState(jobs.get(jobId)?.state ?? 'STOPPED'));
    for (const owner of owners) {
      const maxKept = limitOf(owner);
      const paths = pins.flatMap((pin) => (pin.owner === owner ? pin.path : []));
      const command = {
        kind: 'pin.measure',
        owner,
        sizes: sizesOf(paths, maxKept === undefined ? [] : bytesOf(undefined)),
        ...(maxKept !== undefined &&
          bytesOf(owner).length > 0 && { ownSizes: sizesOf(paths, bytesOf(owner)) }),
        settled: settled.filter((id) => (jobs.get(id)?.spec.owner ?? owner) === owner),
        ...(maxKept !== undefined && { maxKept }),
      } as const;
      const before = state.current;
      const after = measurePins(before, command).state;
      if (textOf(before) === textOf(after)) continue;
      await proposer.commitAsLeader(command);
      for (const [at, { path, isLifted }] of after.pins.entries()) {
        if (!isLifted || before.pins[at]?.isLifted) continue;
        logger.warn('a pin exceeds the limit of its principal, and is suspended', { path, owner });
      }
    }
  }
}

/** The response of one peer. */
export function bytesByRuleOf(
  { pins, format }: ClusterState,
  cache: {
    spaceByGroup(): ReadonlyMap<string, number>;
    ownSpaceByGroup(othersOf: (group: string) => readonly JobId[]): BytesByRule;
  },
): BytesByRule {
  const byOwner = Map.groupBy(format < KEPT_PATHS_FORMAT ? [] : pins, ({ owner }) => owner);
  const narrowed = [...byOwner].flatMap(([owner, own]): BytesByRule => {
    const jobs = new Map(own.map(({ path, others }) => [path, others?.ids]));
    const named = [...jobs.keys()];
    const innermost = new UsagePaths({ named, mounts: [] });
    const padded = cache.ownSpaceByGroup((group) => jobs.get(innermost.of(group)) ?? []);
    return sizesOf(named, padded).map(([path, bytes]) => [path, bytes, owner]);
  });
  return [...cache.spaceByGroup(), ...narrowed];
}

/** Adds the bytes up by path. Each byte counts only for the innermost path that contains it. */
function sizesOf(paths: readonly string[], padded: BytesByRule): [string, number][] {
  const innermost = new UsagePaths({ named: paths, mounts: [] });
  const sizes = new Map(paths.map((path) => [path, 0]));
  for (const [rule, bytes] of padded) {
    const path = innermost.of(rule);
    const known = sizes.get(path);
    if (known !== undefined) sizes.set(path, known + bytes);
  }
  return [...sizes];
}

function textOf({ pins, claims }: ClusterState): string {
  return JSON.stringify([pins, claims]);
}
