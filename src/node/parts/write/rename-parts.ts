/** Opens the renames of files and directories on this peer, and makes loads and writes wait for them. */
import { RenameGate } from '../../../write/renames/rename-gate.ts';
import { Renamer, type RenamerOptions } from '../../../write/renames/renamer.ts';
import type { WriteOrder } from '../../../write/changes/write-order.ts';
import type { KeptWrites } from '../../../write/objects/kept-writes.ts';
import type { WriteNotices } from '../../../write/objects/object-writes.ts';
import { catchUp } from '../../../admin/services/catch-up.ts';
import type { UnderStores } from '../../../stores/under-store.ts';
import { overriding, wrapStores } from '../../../stores/wrap-stores.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';
import type { ClusterParts } from '../../../peers/cluster-parts.ts';
import { RingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { Pauses } from '../../../write/once/pauses.ts';
import { refusingAfterPauses } from '../../../write/objects/arrived-writes.ts';
import { pollUntil, type Clock } from '../../../base/clock.ts';
import { HOLD_MS } from '../../../cluster/membership/guests/guest-calls.ts';

interface Context extends Pick<Wiring, 'closer' | 'logger'> {
  readonly local: Pick<Wiring['local'], 'clock' | 'stores' | 'identity'>;
  readonly cluster: ClusterParts;
  readonly bytes: RenamerOptions['bytes'];
  readonly pauses: Pauses;
  readonly cachedBelow?: RenamerOptions['cachedBelow'];
  readonly shown?: RenamerOptions['shown'];
  readonly isMixedSource?: RenamerOptions['isMixedSource'];
}

export interface RenameParts {
  readonly renamer: Pick<Renamer, 'ready' | 'rename'>;
  readonly gate: RenameGate;
  /** For the writes of clients. */
  readonly notices: WriteNotices;
  /** For loads. */
  readonly stores: UnderStores;
}

export function openRenameParts(
  wiring: Context,
  writes: WriteOrder,
  kept: Pick<KeptWrites, 'stored'>,
): RenameParts {
  const { local, cluster, pauses } = wiring;
  const { clock, stores } = local;
  const { state } = cluster;
  const gate = new RenameGate(() => state.current.renames, clock);
  return {
    renamer: cluster.guests.follower
      ? renamerOfHost(cluster, wiring.local.clock)
      : openRenamer(wiring, writes, kept),
    gate,
    notices: refusingAfterPauses(pauses, (paths, kind) =>
      gate.beforeWrite(paths).then(() => writes.begin(paths, kind)),
    ),
    stores: wrapStores(stores, (store) =>
      overriding(store, (inner) => ({
        list: (request, signal) =>
          gate.list(request.root, signal, () => inner.list(request, signal)),
      })),
    ),
  };
}

function openRenamer(
  { local, cluster, pauses, bytes, shown, cachedBelow, isMixedSource, closer, logger }: Context,
  writes: WriteOrder,
  kept: Pick<KeptWrites, 'stored'>,
): Renamer {
  const { clock, stores, identity } = local;
  const { state, self, proposer, calls } = cluster;
  const renamer = new Renamer({
    runner: { peer: self, generation: identity.generation },
    commit: (command, arrivedMs = Infinity) =>
      proposer.commit(command, undefined, () => pauses.requireNoneSince(arrivedMs)),
    catchUp: () => catchUp({ ...cluster, clock }),
    state,
    stores,
    writes,
    bytes,
    shown,
    cachedBelow,
    isMixedSource,
    onMoved: (files) => kept.stored(files),
    clock,
    logger,
  });
  calls.renameReady.handle((mayWait) => renamer.ready(mayWait));
  calls.rename.handle(({ rename, principal }) => renamer.rename(rename, principal));
  return closer.own('renames', renamer);
}

/** The runner of a rename has to be a member, since the others take over when the cluster finds it down. */
function renamerOfHost(
  { calls, guests: { follower } }: ClusterParts,
  clock: Clock,
): RenameParts['renamer'] {
  const host = async (): Promise<PeerId> => {
    await pollUntil(clock, HOLD_MS, () => follower?.host !== undefined);
    if (follower?.host === undefined)
      throw new RingloadError('no_leader', 'this guest has no upstream member');
    return follower.host;
  };
  return {
    ready: async (mayWait) => calls.renameReady.ask(await host(), mayWait ?? true),
    rename: async (rename, principal) => calls.rename.ask(await host(), { rename, principal }),
  };
}
