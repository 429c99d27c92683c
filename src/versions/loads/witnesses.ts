/**
 * Tells which version of a file is loaded while its only metadata owner is away.
 *
 * A member sends the records that it alone owns to its *witness*: the next reachable member in the order of
 * the ids. The witness stores them in a space of its own. A load does not wait for the witness, so such a
 * record may be outdated, and nothing is ever served by it. It shows that the store's state is not the loaded one, and
 * names the files that a kept path has lost. A version that only snapshots have is handed over as their record.
 */
import { gather, type Call } from '../../base/calls/peer-call.ts';
import { sleep, type Clock } from '../../base/clock.ts';
import type { PeerId, JobId } from '../../base/ids.ts';
import type { Owners } from '../../base/model/placement.ts';
import {
  isCorrupt,
  nameOf,
  WITNESS_SPACE as space,
  type FileCatalog,
  type FileRecord,
  type Span,
} from '../../cache/file-catalog.ts';
import type { ChangesInForce } from '../changes-in-force.ts';
import { groupBy } from '../../base/collections/group-by.ts';
import { forEachAtOnce } from '../../base/limits/work-limit.ts';
import { homesOf, EVERY_PEER } from '../../base/model/copies.ts';
import { recordsIn } from '../../cache/sums/shelves.ts';
import { nameAfter } from '../../cache/sums/spans.ts';
import type { RingView } from '../../cluster/membership/ring-view.ts';
import type { ReplicatedState } from '../../cluster/membership/consensus/replicated-state.ts';
import type { RulesInForce } from '../../cluster/state/rule-book.ts';
import { currentOf, snapshotSetAt } from '../../cluster/state/records/snapshot-record.ts';

type Records = readonly FileRecord[];
export type WitnessedRecord = FileRecord & { readonly heldAt: PeerId };

export interface WitnessSearch {
  readonly calls: { readonly records: Pick<Call<readonly string[], Records>, 'ask'> };
  readonly changes: Pick<ChangesInForce, 'doubts' | 'isFreed' | 'loadMarks'>;
  readonly placement: () => Pick<Owners, 'members' | 'isReachable'>;
}

export interface WitnessesOptions extends Omit<WitnessSearch, 'placement'> {
  readonly self: PeerId;
  readonly calls: WitnessSearch['calls'] & {
    readonly witness: Call<Records>;
    readonly repairHandOver: Pick<Call<Records, Records>, 'ask'>;
  };
  readonly catalog: Pick<FileCatalog, 'scan' | 'getAll' | 'putAll' | 'deleteAll'>;
  readonly ring: RingView;
  readonly state: ReplicatedState;
  readonly rules: RulesInForce;
  /** Undefined: the store has no such file. */
  readonly versionAtStore: (path: string) => Promise<string | undefined>;
  readonly clock: Clock;
}

/** Of the members that are asked. Those before the witness may have been away, or may be new. */
const CANDIDATE_COUNT = 3;
const BATCH_MAX_COUNT = 1000;
/** Beyond this backlog, the witness gets a record with the next walk of repair. */
const WAITING_MAX_COUNT = 50_000;
/** Between small batches, each of which costs the witness a sync. */
const GATHER_MS = 50;
const LOOKUPS_AT_ONCE = 32;

/** By path, the newest record that one of these members has and that no change has overtaken. Never rejects. */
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
  #sending: Promise<void> | undefined;

  constructor(options: WitnessesOptions) {
    this.#options = options;
    options.calls.witness.handle((records, heldAt) =>
      options.catalog.putAll(records.map((record) => ({ ...record, heldAt, space }))),
    );
  }

  /** Sends those of this member's records that need a witness. */
  tell(records: Records, areCopiedOut = false): void {
    if (this.#waiting.length > WAITING_MAX_COUNT) return;
    for (const record of records) if (this.#isDue(record, areCopiedOut)) this.#waiting.push(record);
    if (this.#waiting.length > 0) this.#sending ??= this.#sendWaiting();
  }

  /** For a page of the catalogue, after members have come or gone. Deletes what nobody would ask for. */
  async repair(page: Records): Promise<void> {
    const { self, catalog, changes, state } = this.#options;
    const witnessed = page.filter((record): record is WitnessedRecord => record.space === space);
    const owners = [...new Set(witnessed.map(({ heldAt }) => heldAt))].filter(
      (owner) =>
        state.current.members.has(owner) &&
        candidatesOf(this.#options.ring.readPlacement(), owner).includes(self),
    );
    const { isReachable } = this.#options.ring.readPlacement();
    const useless = witnessed
      .filter((it) => !owners.includes(it.heldAt) || !isStillHeld(changes, it))
      .filter(
        ({ heldAt, path }) =>
          (state.current.members.has(heldAt) && isReachable(heldAt)) || !this.#isKept(path),
      );
    if (useless.length > 0) await catalog.deleteAll(useless.map(nameOf));
    const own = page.filter((record) => this.#isDue(record, false));
    if (own.length > 0) await this.#send(own);
  }

  /**
   * Gives the homes those records of a page of kept files that they lack, if the store still has their versions.
   * Resolves with the path at which the span goes on, and a file of which the store has another version or none.
   */
  async bringBack(
    root: string,
    span: Span,
    jobOf: (record: FileRecord) => JobId,
    takes: (record: FileRecord) => boolean = () => true,
  ): Promise<{ readonly next: string; readonly gone: string | undefined }> {
    const { catalog, calls, changes, versionAtStore, state } = this.#options;
    const named = (path: string): string => nameOf({ path, space });
    const names = { from: named(span.from), to: named(span.to) };
    const page = await recordsIn((it) => catalog.scan(it), named(root), names, BATCH_MAX_COUNT);
    const [ring, afterChange] = [this.#options.ring.readPlacement(), state.current.changes.last];
    const byHome = groupBy(page as WitnessedRecord[], (it) =>
      this.#isKept(it.path) && takes(it)
        ? homesOf(ring, it.path, it)
            .slice(0, 1)
            .filter((home) => home !== it.heldAt)
        : [],
    );
    const found: FileRecord[] = [];
    let gone: string | undefined;
    for (const [home, witnessed] of byHome) {
      const known = await calls.records.ask(
        home,
        witnessed.map(({ path }) => path),
      );
      const paths = new Set(known.flatMap((it) => (it.loadedBy ? it.path : [])));
      await forEachAtOnce(
        witnessed,
        LOOKUPS_AT_ONCE,
        async ({ space: _, heldAt: _owner, ...record }) => {
          if (paths.has(record.path) || changes.isFreed(record)) return;
          if ((await versionAtStore(record.path)) === record.version)
            found.push({ ...record, loadedBy: jobOf(record), afterChange });
          else if (!changes.doubts(record)) gone ??= record.path;
        },
      );
    }
    // A free that has ended meanwhile is forgotten, but has deleted these.
    const left = await catalog.getAll(found.map(({ path }) => named(path)));
    await handToHomes(
      this.#options,
      found.filter((_, at) => left[at]),
    );
    const last = page[BATCH_MAX_COUNT - 1];
    return { next: last ? nameAfter(last.path) : span.to, gone };
  }

  #isKept(path: string): boolean {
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

  async #sendWaiting(): Promise<void> {
    while (this.#waiting.length > 0) {
      await this.#send(this.#waiting.splice(0, BATCH_MAX_COUNT));
      if (this.#waiting.length < BATCH_MAX_COUNT) await sleep(this.#options.clock, GATHER_MS);
    }
    this.#sending = undefined;
  }

  async #send(records: Records): Promise<void> {
    const { self, calls } = this.#options;
    const joints = records.filter(({ spaces }) => spaces);
    const bare = records
      .filter(({ spaces }) => !spaces)
      .map(({ attributes: _, comparison: _sum, loadedBy: _job, ...rest }) => rest);
    const ring = this.#options.ring.readPlacement();
    // One that drains would take them along.
    const members = ring.selected?.([EVERY_PEER]).map(({ id }) => id) ?? ring.members;
    for (const candidate of candidatesOf({ ...ring, members }, self)) {
      const { failed } = await gather([candidate], async (peer) => {
        if (bare.length > 0) await calls.witness.ask(peer, bare);
        if (joints.length > 0) await calls.repairHandOver.ask(peer, joints);
      });
      if (failed.length === 0) return;
    }
  }
}

/** Records have a number only once all peers know the space. Selectors may match guests alone. */
function needsWitness(record: FileRecord): boolean {
  const isLoaded = record.space === undefined && record.loadNumber !== undefined;
  return isLoaded && record.replicaCount === 1 && !record.isDoubted && !isCorrupt(record);
}

function isStillHeld(changes: WitnessSearch['changes'], witnessed: WitnessedRecord): boolean {
  const { space: _, heldAt, ...record } = witnessed;
  return !(
    changes.doubts(record) ||
    changes.isFreed(record) ||
    changes.loadMarks.isBehind(heldAt, record)
  );
}

function candidatesOf(
  { members, isReachable }: ReturnType<WitnessSearch['placement']>,
  owner: PeerId,
): PeerId[] {
  const sorted = members.filter((peer) => isReachable(peer)).sort();
  const onwards = [...sorted.filter((it) => it > owner), ...sorted.filter((it) => it < owner)];
  return onwards.slice(0, CANDIDATE_COUNT);
}
