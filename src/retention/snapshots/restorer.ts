/** The leader's work for one snapshot: it finds what the snapshot lacks, and has the members fetch that. */
import type { Call } from '../../base/calls/peer-call.ts';
import { RingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import { NO_ROOM, SILENCE } from '../../base/model/reports/path-state.ts';
import type { RepairPlacement } from '../../base/model/repair-placement.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import type { Refusal } from '../../repair/repair-network.ts';
import { type CopyCountParts, countCopies } from '../../repair/snapshots/copy-counts.ts';
import { lackingRightAt, lackingRightText } from '../../stores/store-versions.ts';
import { mendAtAll, type Lacks, type MendReply, type MendRequest } from '../path-mender.ts';
import { restoreNames, type LostNamesOptions } from './lost-names.ts';
import type { WatchedSnapshot } from './snapshot-entries.ts';

export interface RestorerOptions
  extends
    Omit<CopyCountParts, 'placement'>,
    Pick<LostNamesOptions, 'stores' | 'compileFilters' | 'defaultSegmentBytes' | 'clock'> {
  readonly state: { readonly current: ClusterState };
  readonly placement: () => RepairPlacement;
  readonly calls: LostNamesOptions['calls'] & { readonly pathMend: Call<MendRequest, MendReply> };
}

/** Empty if the snapshot is whole. */
export interface SnapshotLack {
  readonly lacks?: 'names' | 'bytes' | 'copies';
  readonly reason?: string;
}

const REFUSALS: Readonly<Record<Refusal['result'], string>> = {
  gone: 'the store does not have the loaded version of',
  'store-failed': 'the store fails to send',
  'no-room': NO_ROOM.inCaches,
  'disk-full': NO_ROOM.onDisks,
  failed: 'a member fails to store',
};

export class Restorer {
  readonly #options: RestorerOptions;
  readonly #snapshot: WatchedSnapshot;
  readonly #signal: StopSignal;
  readonly #ring: RepairPlacement;
  readonly #peers: readonly PeerId[];

  /** An instance works under the present ring. Its methods throw if the ring changes, or if a member fails. */
  constructor(options: RestorerOptions, snapshot: WatchedSnapshot, signal: StopSignal) {
    this.#options = options;
    this.#snapshot = snapshot;
    this.#signal = signal;
    this.#ring = options.placement();
    this.#peers = this.#ring.members.filter(this.#ring.isReachable);
  }

  async count(): Promise<SnapshotLack> {
    const count = async (needsSegments: boolean) => {
      const query = { needsSegments, signal: this.#signal };
      return (await countCopies(this.#options, [this.#snapshot], query))[0];
    };
    const { lostFiles = 0, singleCopyFiles = 0, unasked } = (await count(true)) ?? {};
    if (this.#peers.some((peer) => unasked?.has(peer)))
      throw new RingloadError('peer_unreachable', SILENCE);
    if (lostFiles === 0)
      return singleCopyFiles === 0
        ? {}
        : { lacks: 'copies', reason: `${singleCopyFiles} files have one copy` };
    return {
      lacks: (await count(false))?.lostFiles ? 'names' : 'bytes',
      reason: `${lostFiles} of its ${this.#snapshot.fileCount} files are not fully cached`,
    };
  }

  /** Resolves with the reason if something stays lost. */
  async restore({ lacks }: SnapshotLack): Promise<string | undefined> {
    const { stores, clock } = this.#options;
    const [state, placement, signal] = [this.#options.state.current, this.#ring, this.#signal];
    const hasNames =
      lacks !== 'names' ||
      (await restoreNames({ ...this.#options, state, placement, signal }, this.#snapshot));
    const { refusal } = await this.#fetch();
    if (!hasNames) return 'the store has changed, so the lost files cannot be identified';
    if (!refusal) return undefined;
    const { path, result } = refusal;
    const right = result === 'gone' && (await lackingRightAt(stores, clock, path));
    return right
      ? `${lackingRightText(right)} for the loaded version of ${path}`
      : `${REFUSALS[result]} ${path}`;
  }

  async #fetch(): Promise<Lacks> {
    const { calls, ranges } = this.#options;
    const { root, space, jobId } = this.#snapshot;
    const [peers, { epoch }] = [this.#peers, this.#ring];
    const mending = { call: calls.pathMend, peers, signal: this.#signal };
    const found: Lacks = {};
    for await (const span of ranges({ root, spaces: [space], peers, needsSegments: true }))
      if (!span.sum)
        await mendAtAll(mending, { task: 'fetch', root, span, jobId, space, epoch }, found);
    return found;
  }
}
