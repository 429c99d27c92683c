/** Opens the names that the caches know, with the notes of writes: their file, and their exchange. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { toRingloadError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { KnownNames } from '../../cached/known-names.ts';
import { type WriteNote, WrittenNames } from '../../cached/written-names.ts';
import type { FileReader } from '../../files/file-reader.ts';
import type { ClusterParts } from '../../member/cluster-parts.ts';
import { isAtOrBelow } from '../../ufs/path.ts';
import type { NodeOptions } from '../node-options.ts';
import { replaceFile } from '../../base/io/replace-file.ts';
import type { LocalParts } from './local-parts.ts';

const FORMAT = 1;

interface Context extends Pick<NodeOptions, 'loaded' | 'metrics'> {
  readonly local: Pick<LocalParts, 'clock' | 'stores'>;
  readonly cluster: ClusterParts;
  /** The reader of files is opened after the parts that use the names. */
  readonly files: () => FileReader;
  readonly logger: Logger;
}

export function openNames(context: Context): {
  readonly names: KnownNames;
  readonly writtenNames: WrittenNames;
} {
  const { local, cluster, files, metrics, logger } = context;
  const { self, calls, ring } = cluster;
  const state = () => cluster.state.current;
  const path = join(context.loaded.config.peer.dataDir, 'written-names.json');
  const warn = (message: string, thrown: unknown): void => {
    logger.warn(message, { file: path, reason: toRingloadError(thrown).message });
  };
  const writtenNames = new WrittenNames({
    state,
    stored: readNotes(path, warn),
    save: (notes) =>
      replaceFile(path, JSON.stringify({ format: FORMAT, notes })).catch((thrown: unknown) => {
        warn('the notes of writes are not stored', thrown);
      }),
  });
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
    list: (request) => files().list(request),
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
  return { names, writtenNames };
}

function readNotes(path: string, warn: (message: string, thrown: unknown) => void): WriteNote[] {
  try {
    const { format, notes } = JSON.parse(readFileSync(path, 'utf8')) as Record<string, unknown>;
    if (format === FORMAT && Array.isArray(notes) && notes.every(isNote)) return notes;
    throw new Error(`it is not in format ${String(FORMAT)}`);
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code !== 'ENOENT')
      warn('the notes of writes cannot be read: those of other peers are used', thrown);
    return [];
  }
}

function isNote(note: unknown): note is WriteNote {
  return Array.isArray(note) && typeof note[0] === 'string' && typeof note[1] === 'number';
}
