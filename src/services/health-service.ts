/** Reports whether this peer can do its work, with the reasons if it cannot. */
import { shortageText } from '../base/disk-shortage.ts';
import type { PeerId } from '../base/ids.ts';
import type { SegmentStore } from '../cache/segment-store.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import type { HealthService } from '../http/services.ts';

export interface HealthOptions {
  readonly self: PeerId;
  readonly state: () => ClusterState;
  readonly leader: () => PeerId | undefined;
  readonly store: SegmentStore;
  /** Why clients should not send requests here yet, or any more. Undefined if they may. */
  readonly obstacle?: () => string | undefined;
  /** Other troubles with which the peer still works. */
  readonly troubles?: () => readonly string[];
  /** Why the cluster of this peer should take no loads. Undefined if it should. */
  readonly secondCluster?: () => string | undefined;
}

export class NodeHealthService implements HealthService {
  readonly #options: HealthOptions;

  constructor(options: HealthOptions) {
    this.#options = options;
  }

  notReadyReasons(purpose: 'loads' | 'reads'): readonly string[] {
    const { self, state, leader, store, obstacle, secondCluster } = this.#options;
    const reasons: string[] = [];
    const found = obstacle?.();
    if (found !== undefined) reasons.push(found);
    if (!store.usage().directories.some((directory) => directory.state === 'ok')) {
      reasons.push('no cache directory is in service');
    }
    if (purpose === 'reads') return reasons;
    const isSecond = secondCluster?.();
    if (isSecond !== undefined) reasons.push(isSecond);
    if (leader() === undefined) reasons.push('no leader is elected');
    const memberState = state().members.get(self)?.state;
    if (memberState === undefined) reasons.push('this peer is not a member yet');
    else if (memberState !== 'up') reasons.push(`this peer is ${memberState}`);
    return reasons;
  }

  warnings(): readonly string[] {
    const { self, state, store, troubles } = this.#options;
    const address = state().members.get(self)?.address ?? self;
    const ofDisks = store
      .usage()
      .directories.map(({ path, shortage }) => shortage && shortageText(path, shortage));
    return [...ofDisks, ...(troubles?.() ?? [])].flatMap((text) =>
      text === undefined ? [] : [`peer ${address}: ${text}`],
    );
  }
}
