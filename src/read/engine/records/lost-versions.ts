/**
 * Gives up a loaded version of which a segment is in no cache, while the store has another version or none.
 *
 * That is a removal in the log of changes, so the file changes at all peers at once, and never back. It
 * waits for a member that may have the segment and is not down yet: a restart changes no file.
 */
import { RingloadError } from '../../../base/errors.ts';
import { gather } from '../../../base/calls/peer-call.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import { ownersOfCopies } from '../../../base/model/copies.ts';
import { isInPart } from '../../../base/model/part.ts';
import type { ReadPlacement } from '../../../base/model/placement.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import { segmentKeyOf } from '../../../cache/segment-cache.ts';
import type { ChangeDraft } from '../../../cluster/state/records/changes.ts';
import type { MemberState } from '../../../cluster/state/records/member.ts';
import type { SegmentNetwork } from '../sources/read-network.ts';
import { ownersAndNext } from '../sources/source-ways.ts';

export interface LostVersionsOptions {
  readonly network: Pick<SegmentNetwork, 'holds'>;
  readonly placement: () => ReadPlacement;
  readonly stateOf: (member: PeerId) => MemberState | undefined;
  readonly hasQuorum: () => boolean;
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
    await this.checkHolders(record, index);
    await this.#remove({ kind: 'removal', path, version });
  }

  /** @throws peer_unreachable if a member may have the segment */
  async checkHolders(record: FileRecord, index: number): Promise<void> {
    const holder = await this.#possibleHolder(record, index);
    if (holder !== undefined) throw silentHolder(record.path, holder);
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
