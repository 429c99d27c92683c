/**
 * Connects writes through peers with the rest of the peer: which members are told, and what this
 * peer forgets.
 */
import { withTimeout } from '../../base/clock.ts';
import { toRingloadError } from '../../base/errors.ts';
import type { WrittenNames } from '../../cached/written-names.ts';
import { isActiveState, type JobRecord } from '../../cluster/job-record.ts';
import { RootSet } from '../../cluster/root-set.ts';
import type { FileReader } from '../../files/file-reader.ts';
import type { WrittenPaths } from '../../files/written-paths.ts';
import { openUnsentJournal } from '../../cached/writes/io/write-files.ts';
import { WriteNotifier } from '../../cached/writes/write-notifier.ts';
import type { Wiring } from './cluster-parts.ts';

const STAT_TIMEOUT_MS = 20_000;

interface Context extends Wiring {
  readonly files: FileReader;
  readonly written: WrittenPaths;
  readonly writtenNames: WrittenNames;
}

export function openWriteNotifier(context: Context): WriteNotifier {
  const { local, cluster, files, written, closer, logger } = context;
  const { catalog, stores, clock, identity } = local;
  const { ring, state } = cluster;
  const versionAtStore = async (path: string): Promise<string | undefined> => {
    try {
      const stat = (signal: AbortSignal) => stores.storeOf(path).stat(path, signal);
      return (await withTimeout(clock, STAT_TIMEOUT_MS, stat)).version;
    } catch (thrown) {
      if (toRingloadError(thrown).code === 'ufs_not_found') return undefined;
      throw thrown;
    }
  };
  const news = new WriteNotifier({
    ...cluster,
    written,
    catalog,
    versionAtStore,
    names: context.writtenNames,
    journal: openUnsentJournal(context.loaded.config.peer.dataDir, logger),
    clock,
    logger,
    generation: identity.generation,
    members: () => ring.readPlacement().members,
    isReachable: (peer) => ring.readPlacement().isReachable(peer),
    generationOf: (peer) => state.current.members.get(peer)?.generation ?? 0,
    isInUse: (path) => [...state.current.jobs.values()].some((job) => mayLoad(job, path)),
  });
  news.onForget((path) => {
    files.forget(path);
  });
  closer.add('news of writes', () => news.close());
  return news;
}

/**
 * Whether the job may load the path. A job with an index file may load any path, because the index
 * is not read here.
 */
function mayLoad({ state, spec }: JobRecord, path: string): boolean {
  if (!isActiveState(state)) return false;
  if (spec.index !== undefined) return true;
  return RootSet.of(spec.paths ?? [spec.path]).covers(path);
}
