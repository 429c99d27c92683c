/**
 * Gives up a loaded version of which a segment is in no cache, while the store has another version or none.
 *
 * That is a removal in the log of changes, so the file changes at all peers at once, and never back. It
 * waits for a member that may have the segment and is not down yet: a restart changes no file.
 *
 * The same holds for a file whose record is away with all its homes. A witness then tells its loaded
 * version. Without one, the store's version counts as another one if its time is later than the load.
 */
import { RingloadError } from '../../../base/errors.ts';
import { gather } from '../../../base/calls/peer-call.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import { homesOf, ownersOfCopies } from '../../../base/model/copies.ts';
import { isInPart } from '../../../base/model/part.ts';
import type { Owners, ReadPlacement } from '../../../base/model/placement.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import { segmentKeyOf } from '../../../cache/segment-cache.ts';
import type { ChangeDraft } from '../../../cluster/state/records/changes.ts';
import type { MemberState } from '../../../cluster/state/records/member.ts';
import type { SegmentNetwork } from '../sources/read-network.ts';
import { ownersAndNext } from '../sources/source-ways.ts';
import { isLaterTime } from '../../../base/model/file-time.ts';
import type { ProvedRecord } from '../../../cluster/state/records/loaded-paths.ts';
import type { Currency } from '../../../versions/leases/currency.ts';
import type { WitnessedRecord } from '../../../versions/loads/witnesses.ts';
import { peersNearFile } from '../../../versions/loads/records-near.ts';

/** Only the path, if the store has no such file. */
type StoredFile = Pick<FileRecord, 'path'> & Partial<Pick<FileRecord, 'version' | 'mtimeMs'>>;

/** Whether a search has done without this member. One that is starting has a link, and does not respond. */
type WasSilent = (peer: PeerId) => boolean;

export interface LostVersionsOptions {
  readonly network: Pick<SegmentNetwork, 'holds'>;
  readonly placement: () => ReadPlacement;
  readonly stateOf: (member: PeerId) => MemberState | undefined;
  /** The owners if no member were down. */
  readonly ownersWithDown: Owners['ownersOf'];
  /** The last load of the file, unless a change of the file has followed it. */
  readonly loadOf: (path: string) => ProvedRecord | undefined;
  readonly mayBeLoaded: (path: string) => boolean;
  /** As `witnessedAt`. */
  readonly witnessed: (
    owners: ReadonlySet<PeerId>,
    paths: readonly string[],
  ) => Promise<ReadonlyMap<string, WitnessedRecord>>;
  readonly hasQuorum: () => boolean;
  readonly currency: Pick<Currency, 'serve'>;
  /** Resolves when this peer and all current ones have applied the change. False: no leader has taken it. */
  readonly order: (change: ChangeDraft) => Promise<boolean>;
  readonly logger: Logger;
}

export class LostVersions {
  readonly #options: LostVersionsOptions;
  /** By path. */
  readonly #removals = new Map<string, Promise<void>>();

  constructor(options: LostVersionsOptions) {
    this.#options = options;
  }

  /**
   * @param index of the missing segment
   * @throws peer_unreachable, no_leader: the version stays in force
   */
  async giveUp(record: FileRecord, index: number): Promise<void> {
    const { path, version } = record;
    const holder = await this.#possibleHolder(record, index);
    if (holder !== undefined) throw silentHolder(path, holder);
    await this.#remove({ kind: 'removal', path, version });
  }

  /**
   * Resolves when the store's state of a file without a record may be served.
   * @returns whether that has given up a loaded version
   * @throws as `giveUp`
   */
  async admit(file: StoredFile, wasSilent?: WasSilent): Promise<boolean> {
    const homes = (await this.othersAway([file], wasSilent)).get(file.path);
    if (!homes) return false;
    const holder = homes.find((peer) => this.#options.stateOf(peer) !== 'down');
    if (holder !== undefined) throw silentHolder(file.path, holder);
    await this.#remove({ kind: 'removal', path: file.path });
    return true;
  }

  /** By path, the members that are away and may have another state of the file than this one of the store. */
  async othersAway(
    files: readonly StoredFile[],
    wasSilent?: WasSilent,
  ): Promise<ReadonlyMap<string, readonly PeerId[]>> {
    const { mayBeLoaded, witnessed, currency } = this.#options;
    const placement = this.#placementWithDown(wasSilent);
    const away = new Set<PeerId>();
    const unsure = files.filter(({ path }) => {
      const near = peersNearFile(placement, path).filter((peer) => !placement.isReachable(peer));
      for (const peer of near) away.add(peer);
      return near.length > 0 && mayBeLoaded(path);
    });
    const others = new Map<string, readonly PeerId[]>();
    if (unsure.length === 0) return others;
    const records = await witnessed(
      away,
      unsure.map(({ path }) => path),
    );
    // It may be this peer that is cut off, since the read began. The response then has to say so.
    await currency.serve(() => Promise.resolve());
    for (const file of unsure) {
      const record = records.get(file.path);
      const homes = record
        ? record.version !== file.version && [record.heldAt]
        : this.#homesAwayWithOlder(file, placement);
      if (homes) others.set(file.path, homes);
    }
    return others;
  }

  #homesAwayWithOlder(
    { path, mtimeMs = 0 }: StoredFile,
    placement: ReadPlacement,
  ): readonly PeerId[] | undefined {
    const { loadOf, hasQuorum } = this.#options;
    const load = loadOf(path);
    if (!load || !isLaterTime(mtimeMs, load.proof.submittedMs)) return undefined;
    const homes = homesOf(placement, path, { ...load, replicaCount: load.proof.replicaMinCount });
    // Without a quorum no home is ever found down, and a file that is merely new would stay unreadable.
    return homes.some(placement.isReachable) || !hasQuorum() ? undefined : homes;
  }

  #placementWithDown(wasSilent?: WasSilent): ReadPlacement {
    const { ownersWithDown, stateOf } = this.#options;
    const placement = this.#options.placement();
    const isReachable = (peer: PeerId): boolean =>
      peer === placement.self ||
      (placement.isReachable(peer) && stateOf(peer) !== 'down' && !wasSilent?.(peer));
    return { ...placement, ownersOf: ownersWithDown, isReachable };
  }

  #remove(change: ChangeDraft): Promise<void> {
    const { path } = change;
    const removal =
      this.#removals.get(path) ?? this.#order(change).finally(() => this.#removals.delete(path));
    this.#removals.set(path, removal);
    return removal;
  }

  async #order(change: ChangeDraft): Promise<void> {
    const { hasQuorum, order, logger } = this.#options;
    const { path } = change;
    // Without a quorum, each failed read would leave a change in the queue.
    if (!hasQuorum() || !(await order({ ...change, isLoss: true }))) {
      const message = `the caches lack bytes of ${path}, and the switch to the store's other version needs a quorum`;
      throw new RingloadError('no_leader', message);
    }
    logger.info('the caches lack bytes of a file, which takes the version of the store', { path });
  }

  /** A member that is not down, and does not say that it lacks the segment. */
  async #possibleHolder(record: FileRecord, index: number): Promise<PeerId | undefined> {
    if (!isInPart(record, index)) return undefined;
    const { network, stateOf } = this.#options;
    const placement = this.#options.placement();
    const { path, segmented } = record;
    const near = new Set([
      ...ownersOfCopies(placement, { path, index, segmented }, record),
      ...ownersAndNext({ record, index }, placement),
      ...placement.members.filter((peer) => stateOf(peer) === 'draining'),
    ]);
    const peers = [...near].filter((peer) => stateOf(peer) !== 'down');
    const { responses } = await gather(peers.filter(placement.isReachable), (peer) =>
      network.holds(peer, [segmentKeyOf(record, index)]),
    );
    return peers.find((peer) => responses.get(peer)?.[0] !== false);
  }
}

function silentHolder(path: string, holder: PeerId): RingloadError {
  const message = `${path} has changed in the store, and member ${holder}, which may have the loaded version, does not respond`;
  return new RingloadError('peer_unreachable', message);
}
