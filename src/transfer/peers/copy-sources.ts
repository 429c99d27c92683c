/** What the cluster knows about the members from which segments are copied. */
import type { PeerId } from '../../base/ids.ts';
import type { ReplicatedState } from '../../cluster/membership/consensus/replicated-state.ts';
import type { RingView } from '../../cluster/membership/ring-view.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { isPresent, isSuspected } from '../../cluster/state/records/member.ts';
import { whoMissedReload } from '../../cluster/state/records/load-marks.ts';

export interface CopySourcesOptions {
  readonly state: Pick<ReplicatedState, 'onChange' | 'current'>;
  readonly ring: Pick<RingView, 'drainingPeers' | 'wasHeardLately' | 'isFarEndpoint'>;
  readonly endpointOf: (peer: PeerId) => string | undefined;
  /** A copy has received so many bytes from another zone. */
  readonly onCrossZone: (bytes: number) => void;
}

export class CopySources {
  readonly #options: CopySourcesOptions;
  /** By data endpoint, as the members announce it. */
  #suspects = new Map<string, PeerId>();

  constructor(options: CopySourcesOptions) {
    this.#options = options;
  }

  /** Of draining members that can be reached. They own no keys, but are asked before the under store. */
  drainingEndpoints(): readonly string[] {
    const { ring, endpointOf } = this.#options;
    return ring.drainingPeers().flatMap((peer) => endpointOf(peer) ?? []);
  }

  /** Whether the leader suspects the peer at this endpoint. The copies of loads do not ask it. */
  isSuspect(endpoint: string): boolean {
    const peer = this.#suspects.size > 0 ? this.#suspects.get(announced(endpoint)) : undefined;
    return peer !== undefined && !this.#options.ring.wasHeardLately(peer);
  }

  /** Whether that peer may still have bytes of the file which a reload has replaced. No copy asks it. */
  hasMissedReload(endpoint: string, path: string): boolean {
    const { state, endpointOf } = this.#options;
    return whoMissedReload(state.current.loadMarks, path).some((it) => endpointOf(it) === endpoint);
  }

  /** A copy has received these bytes, also if it has failed. */
  noteCopied(endpoint: string, bytes: number): void {
    if (this.#options.ring.isFarEndpoint(endpoint)) this.#options.onCrossZone(bytes);
  }

  /** Follows the leader's suspicions from now on. The listener learns of each new one. */
  watchSuspects(listener: (isLost: (endpoint: string) => boolean) => void): void {
    let known: ClusterState['members'] | undefined;
    this.#options.state.onChange(({ members }) => {
      if (members === known) return;
      known = members;
      const before = this.#suspects;
      const present = [...members.values()].filter(isPresent);
      const suspects = new Map(
        present.filter(isSuspected).map((each) => [each.dataEndpoint, each.id]),
      );
      // A new host may have got the address of a dead one.
      for (const each of present) if (!isSuspected(each)) suspects.delete(each.dataEndpoint);
      this.#suspects = suspects;
      const added = new Set([...suspects.keys()].filter((endpoint) => !before.has(endpoint)));
      if (added.size > 0) listener((endpoint) => added.has(announced(endpoint)));
    });
  }
}

function announced(endpoint: string): string {
  return endpoint.replace(/^https:/, 'http:');
}
