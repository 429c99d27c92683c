/**
 * Tells which version of a file is loaded while its only metadata owner is unreachable.
 *
 * A member sends the records that it alone owns to its *witness*: the next reachable member in the order of
 * the ids. The witness stores them in a space of its own. Only the verdict of a load waits for the witness,
 * so such a record may be outdated, and no read is ever served from it. It has two uses: it shows that the
 * store has another version than the loaded one, and it names the files that a path has lost
 * (`retention/kept/witnessed-names.ts`).
 *
 * A change that puts a record in doubt does the same to the witness's copy, so the owner sends the record
 * again once it is confirmed. A version that only snapshots have is sent as an ordinary record of those
 * snapshots.
 */
import { gather, type Call } from '../../base/calls/peer-call.ts';
import { within, type Clock } from '../../base/clock.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Owners } from '../../base/model/placement.ts';
import {
  isCorrupt,
  nameOf,
  WITNESS_SPACE as space,
  type FileCatalog,
  type FileRecord,
  type WitnessedRecord,
} from '../../cache/file-catalog.ts';
import type { ChangesInForce } from '../changes-in-force.ts';
import { groupBy } from '../../base/collections/group-by.ts';
import { homesOf, EVERY_PEER } from '../../base/model/copies.ts';
import { knowsDataSets } from '../../cluster/state/cluster-format.ts';
import { missedBy } from '../../cluster/state/records/holdings.ts';
import { loadedPathsOf } from '../../cluster/state/records/loaded-paths.ts';
import { isOnRing } from '../../cluster/state/records/member.ts';
import type { RingView } from '../../cluster/membership/ring-view.ts';
import type { ReplicatedState } from '../../cluster/membership/consensus/replicated-state.ts';
import type { RulesInForce } from '../../cluster/state/rule-book.ts';
import { currentOf, snapshotSetAt } from '../../cluster/state/records/snapshot-record.ts';

type Records = readonly FileRecord[];

export interface WitnessSearch {
  readonly calls: { readonly records: Pick<Call<readonly string[], Records>, 'ask'> };
  readonly changes: Pick<ChangesInForce, 'doubts' | 'isFreed' | 'loadMarks'>;
  readonly placement: () => Pick<Owners, 'members' | 'isReachable'>;
}

export interface WitnessesOptions extends Omit<WitnessSearch, 'placement'> {
  readonly self: PeerId;
  readonly calls: WitnessSearch['calls'] & {
    readonly witness: Call<Records>;
    readonly witnessed: Call<null, boolean>;
    readonly repairHandOver: Pick<Call<Records, Records>, 'ask'>;
  };
  readonly catalog: Pick<FileCatalog, 'scan' | 'getAll' | 'putAll' | 'deleteAll'>;
  readonly ring: RingView;
  readonly state: ReplicatedState;
  readonly rules: RulesInForce;
  readonly clock: Clock;
}

export interface WitnessCheck {
  readonly witnessed: Pick<Call<null, boolean>, 'askAll'>;
}

/**
 * How many members are asked for a witness's record. The first ones may be new, or were unreachable when it
 * was sent.
 */
const CANDIDATE_COUNT = 3;
const BATCH_MAX_COUNT = 1000;
/** Beyond this backlog, records are left out, and all are sent again later. */
const WAITING_MAX_COUNT = 50_000;
/** The pause between small batches, because each batch costs the witness a disk sync. */
const GATHER_MS = 50;

/**
 * Asks the witnesses of these owners. Resolves with the newest record of each path that no change has
 * outdated. Never rejects.
 */
export async function witnessedAt(
  { calls, changes, placement }: WitnessSearch,
  owners: ReadonlySet<PeerId>,
  paths: readonly string[],
): Promise<ReadonlyMap<string, WitnessedRecord>> {
  const asked = new Set([...owners].flatMap((owner) => candidatesOf(placement(), owner)));
  const names = paths.map((path) => nameOf({ path, space }));
  const { responses } = await gather([...asked], (peer) => calls.records.ask(peer, names));
  const records = ([...responses.values()].flat() as WitnessedRecord[])
    .filter((record) => owners.has(record.heldAt) && isStillHeld(changes, record))
    .sort((a, b) => (a.loadNumber ?? 0) - (b.loadNumber ?? 0));
  return new Map(records.map((record) => [record.path, record]));
}

/**
 * Whether the witnesses of these members have all their records. It waits for records that are on their way.
 * Never rejects.
 */
export async function areWitnessed(
  calls: WitnessCheck,
  members: readonly PeerId[],
): Promise<boolean> {
  const { responses } = await calls.witnessed.askAll(members, null);
  return members.every((id) => responses.get(id));
}

/** The witness of a member while all are reachable. */
export function witnessOf({ members }: Pick<Owners, 'members'>, owner: PeerId): PeerId | undefined {
  return candidatesOf({ members, isReachable: () => true }, owner)[0];
}

export async function handToHomes(
  { ring, calls }: Pick<WitnessesOptions, 'ring' | 'calls'>,
  records: readonly FileRecord[],
): Promise<void> {
  const placement = ring.repairPlacement();
  const byHome = groupBy(records, (record) => homesOf(placement, record.path, record));
  await Promise.all([...byHome].map(([home, own]) => calls.repairHandOver.ask(home, own)));
}

export class Witnesses {
  readonly #options: WitnessesOptions;
  readonly #waiting: FileRecord[] = [];
  /** Members that have got records in place of the witness, while that did not respond. */
  readonly #standIns = new Set<PeerId>();
  #sending: Promise<void> | undefined;
  #batch: Promise<void> | undefined;
  #walking: Promise<void> | undefined;
  /** Some record has reached no witness. */
  #hasGap = false;
  /** Ends the pause between two batches. */
  #hurry: (() => void) | undefined;
  #awaitingCount = 0;

  constructor(options: WitnessesOptions) {
    this.#options = options;
    options.calls.witness.handle((records, heldAt) => {
      const swept = knowsDataSets(options.state.current) && { isSwept: true as const };
      return options.catalog.putAll(records.map((it) => ({ ...it, heldAt, space, ...swept })));
    });
    options.calls.witnessed.handle(() => this.#isWitnessed());
  }

  /** Sends the records that wait, because a start after a clean stop sends nothing again. */
  close(): Promise<void> {
    return this.#untilSent();
  }

  /** Sends those of this member's records that need a witness. */
  tell(records: Records, areCopiedOut = false): void {
    const due = records.filter((record) => this.#isDue(record, areCopiedOut));
    if (this.#waiting.length > WAITING_MAX_COUNT) this.#hasGap ||= due.length > 0;
    else for (const record of due) this.#waiting.push(record);
    if (this.#waiting.length > 0) this.#sending ??= this.#sendWaiting();
  }

  /**
   * Repairs one page of the catalogue after members have come or gone. It deletes the witnessed records that
   * nobody would ask this member for, and sends this member's own records to its witness again.
   */
  async repair(page: Records): Promise<void> {
    const { self, catalog, changes, state } = this.#options;
    const witnessed = page.filter((record): record is WitnessedRecord => record.space === space);
    const owners = [...new Set(witnessed.map(({ heldAt }) => heldAt))].filter(
      (owner) =>
        state.current.members.has(owner) &&
        candidatesOf(this.#options.ring.readPlacement(), owner).includes(self),
    );
    const { isReachable } = this.#options.ring.readPlacement();
    const loads = witnessed.length > 0 ? loadedPathsOf(state.current) : [];
    const missed = new Set(loads.flatMap((it) => (it.held ? missedBy(it, state.current) : [])));
    const isEnded = ({ space: _, heldAt, ...record }: WitnessedRecord): boolean =>
      isChanged(changes, record) || changes.loadMarks.isPassedOver(state.current, heldAt, record);
    const useless = witnessed
      .filter((it) => !(owners.includes(it.heldAt) || missed.has(it.heldAt)) || isEnded(it))
      .filter(
        ({ heldAt, path }) =>
          (state.current.members.has(heldAt) && isReachable(heldAt)) || !this.isKept(path),
      );
    if (useless.length > 0) await catalog.deleteAll(useless.map(nameOf));
    await this.#sendAgain(page);
  }

  isKept(path: string): boolean {
    const { rules, state } = this.#options;
    return rules.isPinned(path) || snapshotSetAt(state.current, path) !== undefined;
  }

  #isDue(record: FileRecord, isCopiedOut: boolean): boolean {
    const { self, state } = this.#options;
    const { path, spaces, replicaCount } = record;
    if (!spaces) return needsWitness(record);
    const set = snapshotSetAt(state.current, path);
    if (replicaCount > 1 || (!isCopiedOut && set && spaces.includes(currentOf(set).space)))
      return false;
    return homesOf(this.#options.ring.readPlacement(), path, record).join() === self;
  }

  async #isWitnessed(): Promise<boolean> {
    const { self, ring, state } = this.#options;
    await this.#untilSent();
    for (const id of this.#standIns) {
      const member = state.current.members.get(id);
      if (!member || !isOnRing(member)) this.#hasGap ||= this.#standIns.delete(id);
    }
    if (candidatesOf(ring.readPlacement(), self).length === 0) return false;
    if (this.#hasGap) this.#walking ??= this.#walk().finally(() => (this.#walking = undefined));
    return !this.#walking;
  }

  /** Resolves when the records that wait now have been sent. Other loads may go on adding to them. */
  async #untilSent(): Promise<void> {
    const last = this.#waiting.at(-1);
    this.#awaitingCount++;
    this.#hurry?.();
    do await this.#batch;
    while (last && this.#waiting.includes(last));
    await this.#batch;
    this.#awaitingCount--;
  }

  async #walk(): Promise<void> {
    this.#hasGap = false;
    try {
      let page: Records = [];
      do {
        const after = page.slice(-1).map(nameOf)[0];
        page = await this.#options.catalog.scan({ root: '', after, limit: BATCH_MAX_COUNT });
        await this.#sendAgain(page);
      } while (page.length === BATCH_MAX_COUNT);
    } catch {
      this.#hasGap = true;
    }
  }

  /**
   * Sends the records of a page. A load may have replaced one since the page was read, and told the witness
   * first, so the newer record is sent once more.
   */
  async #sendAgain(page: Records): Promise<void> {
    const own = page.filter((record) => this.#isDue(record, false));
    if (own.length === 0) return;
    await this.#send(own);
    const now = await this.#options.catalog.getAll(own.map(nameOf));
    this.tell(now.flatMap((it, at) => (it && it.version !== own[at]?.version ? it : [])));
  }

  async #sendWaiting(): Promise<void> {
    while (this.#waiting.length > 0) await (this.#batch = this.#sendBatch());
    this.#sending = undefined;
  }

  async #sendBatch(): Promise<void> {
    await this.#send(this.#waiting.splice(0, BATCH_MAX_COUNT));
    if (this.#waiting.length >= BATCH_MAX_COUNT || this.#awaitingCount > 0) return;
    const hurried = new Promise<void>((resolve) => (this.#hurry = resolve));
    await within(this.#options.clock, GATHER_MS, hurried);
  }

  async #send(records: Records): Promise<void> {
    const { self, calls } = this.#options;
    const joints = records.filter(({ spaces }) => spaces);
    const bare = records
      .filter(({ spaces }) => !spaces)
      .map(({ attributes: _, comparison: _sum, loadedBy: _job, ...rest }) => rest);
    const ring = this.#options.ring.readPlacement();
    // Skip members that are draining, because the records would leave the cluster with them.
    const members = ring.selected?.([EVERY_PEER]).map(({ id }) => id) ?? ring.members;
    for (const candidate of candidatesOf({ ...ring, members }, self)) {
      const { failed } = await gather([candidate], async (peer) => {
        if (bare.length > 0) await calls.witness.ask(peer, bare);
        if (joints.length > 0) await calls.repairHandOver.ask(peer, joints);
      });
      if (failed.length > 0) continue;
      if (candidate !== witnessOf({ members }, self)) this.#standIns.add(candidate);
      return;
    }
    // A lone member has no gap to note, because repair sends all records to the first member that joins.
    this.#hasGap ||= members.some((id) => id !== self);
  }
}

/**
 * A record has a `loadNumber` only once all peers know of witnesses. Selectors do not count as further
 * copies, because they may match only guests.
 */
function needsWitness(record: FileRecord): boolean {
  const isLoaded = record.space === undefined && record.loadNumber !== undefined;
  return isLoaded && record.replicaCount === 1 && !record.isDoubted && !isCorrupt(record);
}

function isStillHeld(changes: WitnessSearch['changes'], witnessed: WitnessedRecord): boolean {
  const { space: _, heldAt, ...record } = witnessed;
  return !isChanged(changes, record) && !changes.loadMarks.isBehind(heldAt, record);
}

function isChanged(changes: WitnessSearch['changes'], record: FileRecord): boolean {
  return changes.doubts(record) || changes.isFreed(record);
}

function candidatesOf(
  { members, isReachable }: ReturnType<WitnessSearch['placement']>,
  owner: PeerId,
): PeerId[] {
  const sorted = members.filter((peer) => isReachable(peer)).sort();
  const onwards = [...sorted.filter((it) => it > owner), ...sorted.filter((it) => it < owner)];
  return onwards.slice(0, CANDIDATE_COUNT);
}
