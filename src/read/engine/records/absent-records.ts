/**
 * Finds out what the members that do not respond have of a file, when no other member has a record in force.
 *
 * A witness tells the loaded version. Without its word the version is unknown if all homes are away, or as many
 * members as the file has copies and at least two, because stand-ins and former homes have records too. If no
 * witness could be asked, a file that is newer than its load counts as changed. A member whose catalogue was
 * repaired since the load vouches for no absence.
 *
 * A read asks only a few members.
 */
import type { Call } from '../../../base/calls/peer-call.ts';
import type { PeerId } from '../../../base/ids.ts';
import { homesOf } from '../../../base/model/copies.ts';
import { isLaterTime } from '../../../base/model/file-time.ts';
import { withoutSlow, type Owners, type ReadPlacement } from '../../../base/model/placement.ts';
import { type FileRecord } from '../../../cache/file-catalog.ts';
import { isWithin } from '../../../cluster/state/records/guests.ts';
import { type HoldingState } from '../../../cluster/state/records/holdings.ts';
import {
  activeJobsAround,
  isTouchedByLoad,
  provedLoadOf,
  recordsAround,
} from '../../../cluster/state/records/loaded-paths.ts';
import type { ChangesInForce } from '../../../versions/changes-in-force.ts';
import type { Away } from '../../../versions/decide.ts';
import type { Currency } from '../../../versions/leases/currency.ts';
import { peersNearFile } from '../../../versions/loads/records-near.ts';
import { witnessedAt, witnessOf } from '../../../versions/loads/witnesses.ts';

/** Only the path, if the store has no such file. */
type StoredFile = Pick<FileRecord, 'path'> & Partial<Pick<FileRecord, 'version' | 'mtimeMs'>>;

/** Whether a search has done without this member. One that is starting has a link, and does not respond. */
export type WasSilent = (peer: PeerId) => boolean;

type Losses = ReadonlyMap<PeerId, number>;

export interface AbsentRecord {
  readonly away: Away;
  /** With `other`: the member that is not down yet. */
  readonly holder?: PeerId;
}

export interface AbsentRecordsOptions {
  readonly calls: {
    readonly records: Pick<Call<readonly string[], readonly FileRecord[]>, 'ask'>;
    readonly lostUpTo: Pick<Call<null, number>, 'askAll'>;
  };
  readonly placement: () => ReadPlacement;
  /** The owners if no member were down. */
  readonly ownersWithDown: Owners['ownersOf'];
  readonly state: { readonly current: HoldingState };
  readonly changes: ChangesInForce;
  readonly hasQuorum: () => boolean;
  readonly currency: Pick<Currency, 'serve'>;
}

export class AbsentRecords {
  readonly #options: AbsentRecordsOptions;

  constructor(options: AbsentRecordsOptions) {
    this.#options = options;
  }

  /** By path. It lacks the files for which no absent member contradicts the store. */
  async of(
    files: readonly StoredFile[],
    wasSilent?: WasSilent,
  ): Promise<ReadonlyMap<string, AbsentRecord>> {
    const { state, changes, currency } = this.#options;
    const placement = this.#placementWithDown(wasSilent);
    const away = new Set<PeerId>();
    const open = files.filter(({ path }) => {
      const near = peersNearFile(placement, path).filter((peer) => !placement.isReachable(peer));
      for (const peer of near) away.add(peer);
      return near.length > 0 && isTouchedByLoad(state.current, path) && !changes.isUnordered(path);
    });
    const absent = new Map<string, AbsentRecord>();
    if (open.length === 0) return absent;
    const paths = open.map(({ path }) => path);
    const near = new Set(paths.flatMap((path) => peersNearFile(placement, path)));
    const [witnessed, losses] = await Promise.all([
      witnessedAt(this.#options, away, paths),
      this.#lossesAt([...near], placement),
    ]);
    // It may be this peer that is cut off, since the read began. The response then has to say so.
    await currency.serve(() => Promise.resolve());
    for (const file of open) {
      const record = witnessed.get(file.path);
      const holders = record
        ? record.version !== file.version && [record.heldAt]
        : this.#homesWithOlder(file, placement);
      if (holders) {
        const holder = holders.find((peer) => !this.#isDown(peer));
        const away = holder ? ({ away: 'other', holder } as const) : ({ away: 'lost' } as const);
        absent.set(file.path, away);
      } else if (!record && this.#mayBeAway(file.path, placement, losses))
        absent.set(file.path, { away: 'unknown' });
    }
    return absent;
  }

  /** How many of the members that respond may have lost records of this pass to a damaged catalogue. */
  async damagedSince(pass: number): Promise<number> {
    const placement = this.#placementWithDown();
    const losses = await this.#lossesAt(placement.members, placement);
    return [...losses.values()].filter((number) => number >= pass).length;
  }

  /** By member with a repaired catalogue, the last pass of which it may have lost records. */
  async #lossesAt(peers: readonly PeerId[], placement: ReadPlacement): Promise<Losses> {
    const asked = peers.filter(withoutSlow(placement).isReachable);
    const { responses } = await this.#options.calls.lostUpTo.askAll(asked, null);
    return new Map([...responses].filter(([, number]) => number > 0));
  }

  #homesWithOlder(
    { path, mtimeMs = 0 }: StoredFile,
    placement: ReadPlacement,
  ): readonly PeerId[] | undefined {
    const { state, changes, hasQuorum } = this.#options;
    const load = provedLoadOf(state.current, path);
    if (!load || changes.numberOf(path) > load.number) return undefined;
    // Without a quorum no home is ever found down, and a file that is merely new would stay unreadable.
    if (!isLaterTime(mtimeMs, load.proof.submittedMs) || !hasQuorum()) return undefined;
    const homes = homesOf(placement, path, { ...load, replicaCount: load.proof.replicaMinCount });
    const hasWitness = load.number > 0 && homes.length === 1;
    const witnesses = hasWitness ? homes.flatMap((home) => witnessOf(placement, home) ?? []) : [];
    return [...homes, ...witnesses].some(placement.isReachable) ? undefined : homes;
  }

  /** Whether all members with a record in force may be away. */
  #mayBeAway(path: string, placement: ReadPlacement, losses: Losses): boolean {
    const { state, changes } = this.#options;
    const loads = recordsAround(state.current, path);
    const isLoading = activeJobsAround(state.current, path).length > 0;
    const newest = isLoading ? Infinity : Math.max(...loads.map(({ number }) => number));
    if (changes.numberOf(path) > newest) return false;
    const hasMissedLoad = (peer: PeerId): boolean =>
      changes.loadMarks
        .of(peer)
        .some(
          ({ number, paths, filters }) =>
            number >= newest &&
            Object.keys(filters).length === 0 &&
            paths.some((root) => isWithin(root, path)),
        );
    const near = peersNearFile(placement, path).filter((peer) => !hasMissedLoad(peer));
    const counts = isLoading ? [1] : loads.map(({ proof }) => proof?.replicaMinCount ?? 1);
    const copyCount = Math.min(...counts);
    const proved = provedLoadOf(state.current, path)?.number ?? 0;
    const vouches = (peer: PeerId): boolean =>
      placement.isReachable(peer) && (losses.get(peer) ?? -1) < proved;
    const awayCount = near.filter((peer) => !vouches(peer)).length;
    return awayCount >= Math.max(2, copyCount) || !near.slice(0, copyCount).some(vouches);
  }

  #isDown(peer: PeerId): boolean {
    return this.#options.state.current.members.get(peer)?.state === 'down';
  }

  #placementWithDown(wasSilent?: WasSilent): ReadPlacement {
    const placement = this.#options.placement();
    const isReachable = (peer: PeerId): boolean =>
      peer === placement.self ||
      (placement.isReachable(peer) && !this.#isDown(peer) && !wasSilent?.(peer));
    return { ...placement, ownersOf: this.#options.ownersWithDown, isReachable };
  }
}
