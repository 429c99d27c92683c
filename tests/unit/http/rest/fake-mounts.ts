/** The mount service of a cluster in memory, whose peers apply each change at once. */
import { fromWireError } from '../../../../src/base/errors.ts';
import type { PeerId } from '../../../../src/base/ids.ts';
import { EMPTY_STATE } from '../../../../src/cluster/state/cluster-state.ts';
import type { Command } from '../../../../src/cluster/state/commands.ts';
import {
  type MountFacts,
  type PeerFacts,
  peerCalls,
} from '../../../../src/coordination/peer-calls.ts';
import type { Proposer } from '../../../../src/cluster/membership/consensus/proposer.ts';
import { MountService } from '../../../../src/admin/mounts/mount-service.ts';
import { MemoryUnderStore } from '../../../support/memory/memory-under-store.ts';
import { systemClock } from '../../../../src/peer/system.ts';
import { World } from '../../cluster/state/support.ts';
import { FakeNetwork } from '../../peer/support/fakes.ts';
import { nameMounts } from '../../../../src/stores/bucket-names.ts';
import type { HttpServices } from '../../../../src/http/rest/services.ts';

export type FakeMounts = HttpServices['mounts'] & {
  /** What peers say besides; by default every peer can use every mount of the cluster. */
  readonly told: Map<PeerId, readonly MountFacts[]>;
  /** Members that do not answer. */
  readonly silent: Set<PeerId>;
};

export function fakeMounts(self: PeerId, ...others: readonly PeerId[]): FakeMounts {
  const world = new World();
  world.state = EMPTY_STATE;
  world.found(self, ...others);
  const told = new Map<PeerId, readonly MountFacts[]>();
  const silent = new Set<PeerId>();
  const factsOf = (peer: PeerId): PeerFacts => {
    const records = [...world.state.mounts.values()];
    const named = nameMounts(records, {});
    const mounts = records.map((mount, at): MountFacts => {
      const { path: _path, ...place } = named[at]!;
      return { mount, source: 'cluster', reachable: true, ...place };
    });
    return {
      version: '1',
      startedAtMs: 1,
      settings: {},
      troubles: [],
      mounts: told.get(peer) ?? mounts,
    };
  };
  const proposer: Pick<Proposer, 'commit'> = {
    commit: (command: Command) => {
      const result = world.give(command);
      if (!result.ok) return Promise.reject(fromWireError(result.error));
      return Promise.resolve(result.value);
    },
  };
  const network = new FakeNetwork();
  network.answer = (peer, type) => {
    if (silent.has(peer)) throw new Error('no answer');
    return type === 'peer.facts' ? factsOf(peer) : true;
  };
  const calls = peerCalls(self, network);
  calls.facts.handle(() => factsOf(self));
  const service = new MountService({
    calls,
    proposer: proposer as Proposer,
    state: () => world.state,
    mounted: {
      ofCluster: (path) => world.state.mounts.get(path),
      inForce: [],
      withStoreOf: (_mount, use) => use(new MemoryUnderStore()),
    },
    catchUp: () => Promise.resolve(),
    queue: { add: () => Promise.resolve(true) },
    clock: systemClock,
  });
  return {
    told,
    silent,
    list: () => service.list(),
    add: (path, settings) => service.add(path, settings),
    set: (path, changes) => service.set(path, changes),
    remove: (path) => service.remove(path),
  };
}
