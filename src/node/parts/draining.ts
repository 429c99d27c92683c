/**
 * Reads data from draining members. A draining member owns no keys, but it still holds data that
 * has not been moved. It is asked before the under store.
 */
import type { StopSignal } from '../../base/stop-signal.ts';
import type { PeerId } from '../../base/ids.ts';
import type { FileCatalog, FileRecord } from '../../cache/file-catalog.ts';
import { SegmentLoader, type LoadOutcome, type LoadRequest } from '../../data/segment-loader.ts';

/** Loads segments from draining members when they would otherwise be read from the under store. */
export class DrainAwareLoader extends SegmentLoader {
  /** Data endpoints of draining members that can be reached. */
  drainingEndpoints: () => readonly string[] = () => [];

  override load(request: LoadRequest, signal: StopSignal): Promise<LoadOutcome> {
    const isAllowed = request.allowUfs && request.reload !== true;
    const endpoints = isAllowed ? this.drainingEndpoints() : [];
    if (endpoints.length === 0) return super.load(request, signal);
    const peerEndpoints = [...new Set([...request.peerEndpoints, ...endpoints])];
    return super.load({ ...request, peerEndpoints }, signal);
  }

  protected override mayGroup(): boolean {
    return this.drainingEndpoints().length === 0;
  }
}

type ReadCatalog = Pick<FileCatalog, 'get' | 'scan'>;

/** A catalogue for readers that also finds records on draining members. */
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
