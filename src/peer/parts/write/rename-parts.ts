/** Opens the renames of files and directories on this peer, and makes writes wait for them. */
import { Renamer } from '../../../write/renames/renamer.ts';
import type { KeptWrites } from '../../../write/objects/kept-writes.ts';
import type { WriteNotices } from '../../../write/objects/object-writes.ts';
import { catchUp } from '../../../services/catch-up.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';
import type { Pauses } from '../../../write/once/pauses.ts';
import { refusingAbandoned } from '../../../write/objects/arrived-writes.ts';
import type { ReadParts } from '../read-parts.ts';
import type { ChangeParts } from './change-parts.ts';
import { renamerOfHost } from '../../../coordination/host-renamer.ts';

interface Context {
  readonly wiring: Wiring;
  readonly order: Pick<ChangeParts, 'writes' | 'queue' | 'currency'>;
  readonly reads: Pick<ReadParts, 'files' | 'gate'>;
  readonly pauses: Pauses;
  readonly kept: KeptWrites;
}

export interface RenameParts {
  readonly renamer: Pick<Renamer, 'ready' | 'rename'>;
  /** For the writes of clients. */
  readonly notices: WriteNotices;
}

export function openRenameParts(context: Context): RenameParts {
  const { order, reads, pauses } = context;
  const { local, cluster } = context.wiring;
  return {
    renamer: cluster.guests.follower
      ? renamerOfHost(cluster, local.clock, pauses)
      : openRenamer(context),
    notices: refusingAbandoned(pauses, {
      begin: async (paths) => {
        // Only a peer that is current knows all open renames.
        await order.currency.catchUp();
        await reads.gate.beforeWrite(paths);
      },
      end: (paths, kind) => order.writes.add(paths, kind),
    }),
  };
}

function openRenamer(context: Context): Renamer {
  const {
    order,
    reads: { files },
    pauses,
    kept,
  } = context;
  const { local, cluster, closer, logger } = context.wiring;
  const { clock, stores, identity } = local;
  const { state, self, proposer, calls } = cluster;
  const renamer = new Renamer({
    runner: { peer: self, generation: identity.generation },
    commit: (command, arrivedMs = Infinity) =>
      proposer.commit(command, undefined, () => pauses.requireNoneSince(arrivedMs)),
    catchUp: () =>
      catchUp({
        calls: cluster.calls,
        leader: cluster.leader,
        consensus: cluster.consensus,
        clock,
      }),
    pauses,
    currency: order.currency,
    state,
    stores,
    writes: order.writes,
    queue: order.queue,
    bytes: local.movers.byteWork,
    cachedBelow: (directory) => files.cachedBelow(directory),
    onMoved: (moved) => kept.stored(moved),
    clock,
    logger,
  });
  calls.renameReady.handle((mayWait) => renamer.ready(mayWait));
  calls.renameAdvances.handle((number) => renamer.advances(number));
  calls.rename.handle(({ rename, principal }) => renamer.rename(rename, principal));
  calls.renameLeft.handle((rename) => renamer.leave(rename));
  return closer.own('renames', renamer);
}
