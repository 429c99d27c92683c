/**
 * While this peer leads, it measures what the snapshots of a directory share, if a principal with `maxKept` keeps
 * some of them, and commits what has changed: see `cluster/state/snapshots/shared-bytes.ts`. The directories take turns.
 */
import { repeat, type Clock, type Timer } from '../../base/clock.ts';
import { errorFields } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { Proposer } from '../../cluster/membership/consensus/proposer.ts';
import type { ReplicatedState } from '../../cluster/membership/consensus/replicated-state.ts';
import { copyCountOf } from '../../cluster/state/kept-bytes.ts';
import type { SnapshotRecord, SnapshotSet } from '../../cluster/state/snapshots/snapshot-set.ts';
import type { Coordinator } from '../../load/job/leader/coordinator.ts';
import { keepersOf, SnapshotParts, type PartsSource } from './snapshot-parts.ts';

export interface ShareMeterOptions extends PartsSource {
  readonly state: ReplicatedState;
  readonly coordinator: Pick<Coordinator, 'isLeading'>;
  readonly proposer: Pick<Proposer, 'limitsOf' | 'commitAsLeader'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

const ROUND_MS = 2000;
const ROUND_SET_COUNT = 256;

export class ShareMeter {
  readonly #options: ShareMeterOptions;
  readonly #unsubscribe: () => void;
  /** By root: for which snapshots it was measured, and whether the caches had exactly their copies. */
  readonly #measured = new Map<string, { readonly key: string; readonly isExact: boolean }>();
  #lastRoot = '';
  #timer: Timer | undefined;
  #isMeasuring = false;

  constructor(options: ShareMeterOptions) {
    this.#options = options;
    const follow = (): void => {
      if (options.state.current.snapshots.size > 0)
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
    const { coordinator, logger } = this.#options;
    if (!coordinator.isLeading) this.#measured.clear();
    if (!coordinator.isLeading || this.#isMeasuring) return;
    const due = this.#nextSets().filter((set) => this.#isDue(set));
    if (due.length === 0) return;
    this.#isMeasuring = true;
    try {
      const spaces = due.flatMap(({ snapshots }) => snapshots.map(({ space }) => space));
      const parts = await SnapshotParts.ask(this.#options, spaces);
      if (parts.isWhole) await Promise.all(due.map((set) => this.#commit(set, parts)));
    } catch (thrown) {
      logger.debug('the shared bytes of snapshots were not committed', errorFields(thrown));
    } finally {
      this.#isMeasuring = false;
    }
  }

  #nextSets(): SnapshotSet[] {
    const { snapshots } = this.#options.state.current;
    const sets = snapshots.after(this.#lastRoot).take(ROUND_SET_COUNT).toArray();
    this.#lastRoot = sets[ROUND_SET_COUNT - 1]?.root ?? '';
    if (this.#measured.size > 2 * snapshots.size) this.#measured.clear();
    return sets;
  }

  #isDue(set: SnapshotSet): boolean {
    const { root, snapshots } = set;
    const isLimited = (name: string): boolean =>
      this.#options.proposer.limitsOf(name)?.maxKept !== undefined;
    const counts = (each: SnapshotRecord): boolean =>
      keepersOf(each).some(isLimited) || each.holders.some(({ by }) => isLimited(by));
    if (snapshots.length < 2 || !snapshots.some(counts)) return false;
    const known = this.#measured.get(root);
    return !known?.isExact || known.key !== keyOf(set);
  }

  /** While copies are lost or moving, the first estimate stays. */
  async #commit(set: SnapshotSet, parts: SnapshotParts): Promise<void> {
    const { state, proposer } = this.#options;
    const [{ root, snapshots }, key] = [set, keyOf(set)];
    const sizeOf = (each: SnapshotRecord): number => each.bytes * copyCountOf(state.current, each);
    const isExact = snapshots.every((each) => parts.bytesOf(each.space) === sizeOf(each));
    if (!isExact && this.#measured.get(root)?.key === key) return;
    const shares = snapshots.flatMap((each, at) => {
      const { space, shared: known = [] } = each;
      const shared = parts.sharesOf(
        { space, bytes: sizeOf(each) },
        snapshots.slice(0, at),
        keepersOf(each),
      );
      const isNews = JSON.stringify(shared) !== JSON.stringify(known) && parts.bytesOf(space) > 0;
      return isNews ? [[space, shared] as const] : [];
    });
    if (shares.length > 0)
      await proposer.commitAsLeader({ kind: 'snapshot.measure', root, shares });
    this.#measured.set(root, { key, isExact });
  }
}

function keyOf({ snapshots }: SnapshotSet): string {
  return JSON.stringify(snapshots.map((each) => [each.space, ...keepersOf(each)]));
}
