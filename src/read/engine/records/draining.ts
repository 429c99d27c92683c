/** Finds records on draining members. These own no keys, but still hold what has not been moved. */
import type { PeerId } from '../../../base/ids.ts';
import type { FileCatalog, FileRecord } from '../../../cache/file-catalog.ts';

type ReadCatalog = Pick<FileCatalog, 'get' | 'scan'>;

/** A catalogue for readers that asks the draining members for what it lacks. */
export function drainAwareCatalog(options: {
  readonly catalog: ReadCatalog;
  readonly drainingPeers: () => readonly PeerId[];
  readonly recordAt: (peer: PeerId, path: string) => Promise<FileRecord | undefined>;
}): ReadCatalog {
  const { catalog, drainingPeers, recordAt } = options;
  return {
    scan: (request) => catalog.scan(request),
    get: async (path) => {
      const here = await catalog.get(path);
      if (here) return here;
      for (const peer of drainingPeers()) {
        const record = await recordAt(peer, path).catch(() => undefined);
        if (record) return record;
      }
      return undefined;
    },
  };
}
