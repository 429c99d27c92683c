/** Opens the names that the caches know, with the notes of writes that peers exchange. */
import { KnownNames } from '../../cached/known-names.ts';
import { openNotesFile } from '../../cached/writes/io/write-files.ts';
import { WrittenNames } from '../../cached/written-names.ts';
import type { FileReader } from '../../files/file-reader.ts';
import { isAtOrBelow } from '../../ufs/path.ts';
import type { Wiring } from './cluster-parts.ts';

interface Context extends Wiring {
  /** The reader of files is opened after the parts that use the names. */
  readonly files: () => FileReader;
}

export function openNames(context: Context): {
  readonly names: KnownNames;
  readonly writtenNames: WrittenNames;
} {
  const { local, cluster, files, metrics, logger } = context;
  const { self, calls, ring } = cluster;
  const state = () => cluster.state.current;
  const file = openNotesFile(context.loaded.config.peer.dataDir, logger);
  const writtenNames = new WrittenNames({ state, ...file });
  calls.writeNotes.handle(() => writtenNames.notes);
  const reachable = () => {
    const { members, isReachable } = ring.readPlacement();
    return members.filter(isReachable);
  };
  // A minority may have missed a write, and cannot learn of it.
  const mayHaveMissedWrites = (path: string): boolean =>
    2 * reachable().length <= ring.readPlacement().members.length &&
    local.stores.mounts.some(
      (mount) =>
        (isAtOrBelow(mount, path) || isAtOrBelow(path, mount)) &&
        local.stores.storeOf(mount).writer,
    );
  const names = new KnownNames({
    state,
    reachable,
    list: (request, leftOut) => files().list(request, leftOut),
    mayTell: (path) => files().mayTrustCaches(path),
    isOutdated: (load, path) => writtenNames.outdates(load, path) || mayHaveMissedWrites(path),
    askForWrites: async () => {
      const others = reachable().filter((peer) => peer !== self);
      // Peers of version 0.1.0 have no notes, and refuse the request.
      const { responses } = await calls.writeNotes.askAll(others, null);
      await writtenNames.add([...responses.values()].flat());
    },
    clock: local.clock,
    onBrowse: () => {
      metrics.count('s3_cached_listings_total', {});
    },
  });
  cluster.network.onLinkChange(({ peerId, connected }) => {
    if (connected) names.noteAlive(peerId);
  });
  return { names, writtenNames };
}
