/** Tells the judge of mount points what the caches and the other members know. */
import { nameOf } from '../../cache/file-catalog.ts';
import { currentOf, setsAround } from '../../cluster/state/records/snapshot-record.ts';
import type { FileReader } from '../../read/engine/file-reader.ts';
import type { Wiring } from './cluster/cluster-parts.ts';

export function connectMountPoints(
  {
    platform: {
      stores: { mountPoints },
    },
    cluster: { state, calls, ring },
  }: Wiring,
  files: Pick<FileReader, 'hasRecords'>,
): void {
  calls.mountType.handle((location) => mountPoints.typeAt(location));
  mountPoints.signs = {
    // Files that writes hide from readers count too.
    isCached: async (path) => {
      const inSnapshots = setsAround(state.current, path).map((set) =>
        nameOf({ path, space: currentOf(set).space }),
      );
      const found = await Promise.all([path, ...inSnapshots].map((root) => files.hasRecords(root)));
      return found.includes(true);
    },
    typesAt: async (location) => {
      const { members, isReachable } = ring.readPlacement();
      const { responses } = await calls.mountType.askAll(members.filter(isReachable), location);
      return [...responses.values()].filter((type) => typeof type === 'string');
    },
  };
}
