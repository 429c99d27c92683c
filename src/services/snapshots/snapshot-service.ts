/** Snapshots, offered by every peer. While this peer leads, it ends the holds and steps that were left. */
import { repeat, type Timer } from '../../base/clock.ts';
import { invalidArgument, RingloadError } from '../../base/errors.ts';
import { copiesOf } from '../../base/model/copies.ts';
import { snapshotPathOf, snapshotPlaceOf } from '../../base/model/snapshots/snapshot-path.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import {
  namedTagsOf,
  type SnapshotRecord,
  type SnapshotSet,
  isPublished,
} from '../../cluster/state/snapshots/snapshot-record.ts';
import { ownerOf } from '../../cluster/state/snapshots/directory-owners.ts';
import { asLoader, mayUse, type Principal } from '../../read/rights/principal.ts';
import { quoted } from '../../load/job/spec/canonical-path.ts';
import { resolveSnapshot } from '../../cluster/state/snapshots/snapshot-ids.ts';
import { absentHostsOf, type JobHoldResult } from '../../cluster/state/snapshots/apply-job-hold.ts';
import type { Command, CommandOf, StepCommand } from '../../cluster/state/commands.ts';
import { snapshotSettingsOf } from '../../cluster/state/snapshots/snapshot-settings.ts';
import { namesOf } from '../../base/model/load-filters.ts';
import { present } from '../../load/job/spec/fields.ts';
import type { ClusterParts } from '../../coordination/cluster-parts.ts';
import type { StepParts } from '../../write/snapshots/steps.ts';
import { catchUp, type CatchUpOptions } from '../catch-up.ts';
import { isAtOrBelow } from '../../stores/path.ts';
import { NO_CLIENT, type Attempt } from '../../write/once/attempt.ts';
import type { LaterWrites } from '../../read/snapshots/later-writes.ts';
import type { SnapshotReader } from '../../read/snapshots/snapshot-reader.ts';
import { liveRollbackWarning, stayingWritesOf, type StayingWrites } from './staying-writes.ts';
import type { Risks } from '../../repair/snapshots/risks.ts';
import { expiryWarnings, type Expiry } from '../../load/job/snapshots/snapshot-warnings.ts';
import { withoutSlow } from '../../base/model/placement.ts';
import { checkVersionedPins } from '../../findings/pin-checks.ts';
import type { Coordinator } from '../../load/job/leader/coordinator.ts';
import { wantedCountOf } from '../../cluster/state/inherited-copies.ts';
import type { SnapshotStatus, SnapshotList } from '../../contract/values.ts';
import type { RingView } from '../../cluster/membership/ring-view.ts';
import type { RingRange, RingRanges } from '../../versions/sums/ring-sums.ts';
import type { KnowsLive } from '../../cluster/state/live-stores.ts';

export interface SnapshotServiceOptions
  extends CatchUpOptions, Pick<ClusterParts, 'proposer' | 'state'> {
  readonly risks: Pick<Risks, 'count'>;
  readonly laterWrites: Pick<LaterWrites, 'list'>;
  readonly files: Pick<SnapshotReader, 'shownSnapshots'>;
  readonly rules: KnowsLive;
  readonly ring: Pick<RingView, 'readPlacement'>;
  readonly ranges: RingRanges;
  readonly coordinator: Coordinator;
  readonly isGuest: boolean;
  readonly newId: () => string;
  readonly principals: () => readonly Principal[];
  readonly steps: Pick<StepParts, 'take'>;
}

export interface PageRequest {
  /** Of directories. */
  readonly limit?: number | undefined;
  /** The last root of the page before. */
  readonly after?: string | undefined;
  /** Other roots count for nothing, so that no page ends at one of them. */
  readonly isShown: (root: string) => boolean;
}

const TICK_MS = 500;
/** A step that was announced and has not come within this time is withdrawn, and refused if it comes. */
const STEP_MAX_MS = 30_000;

type Holder = Pick<SnapshotStatus['holders'][number], 'name' | 'by'>;

export class SnapshotService {
  readonly #options: SnapshotServiceOptions;
  /** When this leader saw each hold and step first, by the command that ends it. */
  #sinceMs = new Map<string, number>();
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: SnapshotServiceOptions) {
    this.#options = options;
    const follow = (): void => {
      if (options.state.current.lastSnapshot === 0 || this.#isClosed) return;
      this.#timer ??= repeat(options.clock, TICK_MS, () => this.#expire());
    };
    options.state.onChange(follow);
    follow();
  }

  /**
   * The snapshots of the root at or above the path, oldest first. Works without a quorum, and is stale then.
   * @param path undefined: of all roots
   * @param page of all roots. Default: no pages.
   */
  async list(path: string | undefined, page?: PageRequest): Promise<SnapshotList> {
    const stale = !(await catchUp(this.#options));
    if (page && path === undefined) return { ...this.#page(page), stale };
    const snapshots = this.known(path).filter(({ root }) => isAtOrBelow(root, path ?? root));
    return { snapshots, stale, ...(stale && this.#options.isGuest && { guest: true }) };
  }

  /** The snapshots that reads at and below the path get now. Like a read, it needs no leader. */
  shown(path: string): ReturnType<SnapshotReader['shownSnapshots']> {
    return this.#options.files.shownSnapshots(path);
  }

  /** The snapshots at, above and below the path, as this peer knows them. @param path default: all */
  known(path?: string): SnapshotStatus[] {
    const { snapshots } = this.#options.state.current;
    const sets = path === undefined ? snapshots.values() : snapshots.touching(path);
    // Clients take the first root for that of the path.
    if (path !== undefined) sets.sort((a, b) => Number(isPublished(b)) - Number(isPublished(a)));
    return sets.flatMap((set) => set.snapshots.map((each) => this.#statusOf(set, each)));
  }

  /** The ranges at and below a path, with what the sums of the members tell of the differences of two snapshots. */
  compared(root: string, ids: readonly string[], path: string): AsyncIterable<RingRange> {
    const { state, ring, ranges } = this.#options;
    const set = state.current.snapshots.get(root);
    const spaces = ids.map((id) => resolveSnapshot(set, id)?.snapshot.space ?? '');
    const { members, isReachable } = withoutSlow(ring.readPlacement());
    return ranges({ root: path, spaces, peers: members.filter(isReachable), compares: true });
  }

  /** The snapshot that an id, a number, a tag, a versioned path or `current` means, as this peer knows it, and the id that was named. */
  named(
    root: string,
    name: string,
  ): { readonly id: string; readonly snapshot: SnapshotStatus } | undefined {
    const set = this.#options.state.current.snapshots.get(root);
    const found = resolveSnapshot(set, snapshotPlaceOf(name)?.id ?? name);
    return set && found && { id: found.id, snapshot: this.#statusOf(set, found.snapshot) };
  }

  /** The marker and the filters of its load, which the next one does not inherit. Undefined: none are known. */
  madeWith({ root, id }: SnapshotStatus): SnapshotStatus['madeWith'] {
    const state = this.#options.state.current;
    const snapshot = resolveSnapshot(state.snapshots.get(root), id)?.snapshot;
    const settings = (snapshot && snapshotSettingsOf(state, snapshot)) ?? {};
    const fields = present({
      when: settings.when,
      ...namesOf(settings),
      minSize: settings.minSizeBytes,
      maxSize: settings.maxSizeBytes,
      modifiedAfter: settings.modifiedAfterMs,
      modifiedBefore: settings.modifiedBeforeMs,
    });
    return Object.keys(fields).length > 0 ? fields : undefined;
  }

  /** Says that snapshots of the path outlast the expiry. Undefined: it has none. */
  expiryWarning(expiry: Expiry | undefined, path: string): string | undefined {
    return expiryWarnings(this.#options.state.current, expiry, [path])[0];
  }

  /** Says that the pin of this versioned path keeps no snapshot. Undefined: it does, or there is no such pin. */
  pinWarning(path: string): string | undefined {
    const [found] = checkVersionedPins(this.#options.state.current, path);
    return found && `${found.text}: ${found.remedy ?? ''}`;
  }

  #page({ limit = Infinity, after, isShown }: PageRequest): Omit<SnapshotList, 'stale'> {
    const sets: SnapshotSet[] = [];
    const page = (): SnapshotStatus[] =>
      sets.flatMap((set) => set.snapshots.map((each) => this.#statusOf(set, each)));
    for (const set of this.#options.state.current.snapshots.after(after)) {
      if (!isShown(set.root)) continue;
      const last = sets[limit - 1];
      if (last) return { snapshots: page(), next: last.root };
      sets.push(set);
    }
    return { snapshots: page() };
  }

  /** Looks for every file of the snapshot on the reachable peers. */
  async missing({ root, id }: SnapshotStatus): Promise<NonNullable<SnapshotStatus['missing']>> {
    const { state, risks } = this.#options;
    const snapshot = state.current.snapshots.get(root)?.snapshots.find((each) => each.id === id);
    if (!snapshot) throw new RingloadError('not_found', `${root} has no snapshot ${id}`);
    const { lostFiles, examples } = await risks.count({ ...snapshot, root });
    return { count: lostFiles, examples };
  }

  async rollBack(root: string, id: string, attempt = NO_CLIENT): Promise<void> {
    await this.#step(attempt, {
      kind: 'snapshot.rollback',
      root,
      id,
      atMs: this.#options.clock.wallMs(),
    });
  }

  /** @throws forbidden, files_rejected, limit_exceeded; conflict for an import */
  async promote(
    promotion: Omit<CommandOf<'snapshot.promote'>, 'kind'>,
    attempt = NO_CLIENT,
  ): Promise<void> {
    await this.#step(attempt, { kind: 'snapshot.promote', ...promotion });
  }

  /** @throws invalid_argument unless that principal may load the directory */
  async handOver(root: string, to: string, attempt = NO_CLIENT): Promise<void> {
    const { principals, proposer, clock } = this.#options;
    const principal = principals().find(({ name }) => name === to);
    if (!principal) throw invalidArgument(`this peer knows no principal ${quoted(to)}`);
    if (!mayUse(asLoader(principal), root))
      throw invalidArgument(`${to} lacks the role load on ${root}: 'ringload access set' gives it`);
    await attempt.commit(proposer, { kind: 'snapshot.handOver', root, to, atMs: clock.wallMs() });
  }

  /** What readers get on top of the snapshot. Undefined: nothing, or the snapshot is gone. */
  async stayingWrites(status: SnapshotStatus): Promise<Partial<StayingWrites> | undefined> {
    const { state, laterWrites, rules } = this.#options;
    const { root, id } = status;
    if (rules.live.has(root)) return { warning: liveRollbackWarning(status) };
    const snapshot = state.current.snapshots.get(root)?.snapshots.find((each) => each.id === id);
    if (!snapshot) return undefined;
    return stayingWritesOf(status, await laterWrites.list(snapshot, { root, limit: Infinity }));
  }

  /** @param id undefined: all, with the loads and the schedule that would make more @throws conflict */
  async remove(
    root: string,
    id: string | undefined,
    force: boolean,
    attempt = NO_CLIENT,
  ): Promise<void> {
    const atMs = this.#options.clock.wallMs();
    const set = this.#options.state.current.snapshots.get(root);
    await this.#step(attempt, {
      kind: 'snapshot.remove',
      root,
      ...(id !== undefined && { id }),
      ...(id === undefined && set && !isPublished(set) && { onlyImports: true }),
      force,
      atMs,
    });
  }

  async hold(
    { root, id }: SnapshotStatus,
    given: Holder & { readonly leaseMs: number },
    attempt = NO_CLIENT,
  ): Promise<void> {
    const { proposer, clock } = this.#options;
    const holder = { ...given, renewedAtMs: clock.wallMs() };
    await attempt.commit(proposer, { kind: 'snapshot.hold', root, id, holder });
  }

  /**
   * Takes or renews the hold of a training job for one of its hosts.
   * @param id of the snapshot that the job gets if it has none, or `current`
   */
  async holdForJob(
    { root, id, job }: Required<Pick<CommandOf<'snapshot.hold'>, 'root' | 'id' | 'job'>>,
    given: Holder & { readonly leaseMs: number },
    attempt = NO_CLIENT,
  ): Promise<JobHoldResult> {
    const { proposer, clock } = this.#options;
    const holder = { ...given, renewedAtMs: clock.wallMs() };
    const command = { kind: 'snapshot.hold', root, id, holder, job } as const;
    return (await attempt.commit(proposer, command)) as JobHoldResult;
  }

  /** The hosts of a training job that have not got the snapshot of this start. */
  absentHosts(root: string, holder: Holder, start: string): number[] {
    return absentHostsOf(this.#options.state.current, root, holder, start);
  }

  async release(
    { root, id }: SnapshotStatus,
    holder: Holder & { readonly start?: string; readonly hasFailed?: boolean },
    attempt = NO_CLIENT,
  ): Promise<void> {
    await attempt.commit(this.#options.proposer, { kind: 'snapshot.release', root, id, ...holder });
  }

  /** @returns the id of the snapshot that has the tag @throws conflict, limit_exceeded */
  async tag(
    { root, id }: SnapshotStatus,
    tag: Pick<CommandOf<'snapshot.tag'>, 'name' | 'by' | 'move' | 'on'>,
    attempt = NO_CLIENT,
  ): Promise<string> {
    const command = { kind: 'snapshot.tag', root, id, ...tag } as const;
    if (!tag.move) return (await attempt.commit(this.#options.proposer, command)) as string;
    // A step that was sent twice has no result the second time.
    return ((await this.#step(attempt, command)) as string | null) ?? id;
  }

  async untag(root: string, tag: Holder, attempt = NO_CLIENT): Promise<void> {
    await attempt.commit(this.#options.proposer, { kind: 'snapshot.untag', root, ...tag });
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #statusOf(set: SnapshotSet, snapshot: SnapshotRecord): SnapshotStatus {
    const state = this.#options.state.current;
    const wantedReplicaCount = wantedCountOf(state, snapshot);
    return {
      ...statusOf(set, snapshot, ownerOf(state, set)),
      ...(wantedReplicaCount > snapshot.replicaCount && { wantedReplicaCount }),
    };
  }

  #step(attempt: Attempt, command: StepCommand): Promise<unknown> {
    const { proposer, steps, newId } = this.#options;
    const commit = (each: Command): Promise<unknown> =>
      (each.kind === command.kind ? attempt : attempt.withoutKey()).commit(proposer, each);
    return attempt.once(() => steps.take(commit, newId(), command));
  }

  /** By the monotonic clock, and anew under each leader: nobody can renew a hold without one. */
  async #expire(): Promise<void> {
    const { state, clock, proposer, coordinator } = this.#options;
    const before = this.#sinceMs;
    this.#sinceMs = new Map();
    const due = (coordinator.isLeading ? endsOf(state.current) : []).filter(
      ({ command, afterMs }) => {
        const name = JSON.stringify(command);
        const sinceMs = before.get(name) ?? clock.nowMs();
        this.#sinceMs.set(name, sinceMs);
        return clock.nowMs() - sinceMs >= afterMs;
      },
    );
    // What is not committed is due again at the next tick.
    await Promise.allSettled(due.map(({ command }) => proposer.commitAsLeader(command)));
  }
}

function endsOf(state: ClusterState): { readonly command: Command; readonly afterMs: number }[] {
  const steps = state.snapshotSteps
    .filter(({ isOpen }) => isOpen)
    .map(({ name }) => ({
      command: { kind: 'snapshot.withdraw', name } as const,
      afterMs: STEP_MAX_MS,
    }));
  const holds = state.snapshots.held().flatMap(({ root, snapshots }) =>
    snapshots.flatMap(({ id, holders }) =>
      holders
        .filter((it) => !it.isOfNamedJobs)
        .map(({ leaseMs, job: _, ...holder }) => ({
          command: { kind: 'snapshot.release', root, id, ...holder } as const,
          afterMs: leaseMs,
        })),
    ),
  );
  return [...steps, ...holds];
}

function statusOf(set: SnapshotSet, snapshot: SnapshotRecord, owner: string): SnapshotStatus {
  const { root, current } = set;
  const { id, jobId, createdAtMs, fileCount, bytes, madeBy, predecessor, holders } = snapshot;
  const path = snapshotPathOf(root, id);
  const tags = namedTagsOf(snapshot);
  const formerTags = snapshot.tags?.flatMap(({ isFormer, ...tag }) => (isFormer ? tag : [])) ?? [];
  const counts = { fileCount, bytes, ...copiesOf(snapshot) };
  return {
    id,
    root,
    path,
    current: id === current,
    jobId,
    createdAtMs,
    ...counts,
    madeBy,
    owner,
    ...(predecessor !== undefined && { predecessor }),
    ...(snapshot.imported !== undefined && { imported: true }),
    ...(snapshot.isStaged && { staged: true }),
    holders: holders.map(({ job: _, isOfNamedJobs: _named, ...holder }) => holder),
    ...(tags.length > 0 && { tags }),
    ...(formerTags.length > 0 && { formerTags }),
    ...(snapshot.tags?.some(({ isPin }) => isPin) && { pinned: true }),
  };
}
