/** The data directory, the cache directories and the access file of a real peer. */
import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { diskOf, keptFreeBytes } from '../../admin/config/disk-shares.ts';
import { unusableRoomOf } from '../../admin/config/small-caches.ts';
import { checkDisks } from '../../admin/doctor/io/disk-checks.ts';
import { mountsFileIn } from '../../admin/mounts/io/mounts-file.ts';
import { AuditFileOnDisk } from '../../auth/io/audit-file.ts';
import type { Ailments } from '../../base/ailments.ts';
import { toRingloadError, RingloadError } from '../../base/errors.ts';
import { diskQueues } from '../../base/io/disk-queues.ts';
import { openNoteFile } from '../../base/io/note-file.ts';
import { LevelFileCatalog } from '../../cache/io/catalogue/level-file-catalog.ts';
import { noteIfWiped } from '../../cache/io/catalogue/repair-note.ts';
import type { FileSegmentCache } from '../../cache/io/file-segment-cache.ts';
import { openFileSegmentCache } from '../../cache/io/open-file-segment-cache.ts';
import type { FreeShare } from '../../cache/io/regions/disk-room.ts';
import type { ScanSegment } from '../../cache/segment-cache.ts';
import {
  guestIdentity,
  startIdentity,
  writeIdentity,
  raftFolder,
} from '../../cluster/membership/io/identity.ts';
import { openStateFile } from '../../guests/io/state-file.ts';
import { FailureFile, failureListPath } from '../../load/job/leader/io/failure-file.ts';
import { openFileLogStorage } from '../../raft/io/file-log-storage.ts';
import { openSweptFile } from '../../versions/io/swept-file.ts';
import { catalogFolder, closeFoldersWithNames } from '../data-dir.ts';
import { EARLIER_RELEASES } from '../earlier-releases.ts';
import type { HostOptions } from '../node-options.ts';
import type { Disks, CachePolicy } from '../platform.ts';
import { systemClock } from '../system.ts';
import { lockCacheDirectories } from './cache-locks.ts';
import { dataDirAilment, measureDisks } from './disk-probes.ts';
import { openAccess } from './open-access.ts';
import { provenRevision } from './proven-revision.ts';
import { openLockShelf } from '../../load/job/snapshots/io/lock-shelf.ts';

/** @param scan reads the bytes of checks and moves outside the main thread */
export function hostDisks(options: HostOptions, scan: ScanSegment): Disks {
  const {
    settings: { config },
    logger,
  } = options;
  const { dataDir, guest } = config.peer;
  return {
    openCatalog: () =>
      onDataDir(dataDir, async () => {
        await mkdir(dataDir, { recursive: true, mode: 0o700 });
        await closeFoldersWithNames(dataDir, guest);
        const folder = catalogFolder(dataDir, guest);
        // The first start makes the catalogue before the log.
        if (!guest && existsSync(raftFolder(dataDir))) await noteIfWiped(folder);
        return LevelFileCatalog.open(folder, logger);
      }),
    startIdentity: () => (guest ? guestIdentity : startIdentity)(dataDir),
    remember: (identity) => writeIdentity(dataDir, identity),
    openLog: (own) => openFileLogStorage(raftFolder(dataDir), own),
    openCache: (policy, ailments) => openCache(options, { ...policy, scan }, ailments),
    openNote: (name) => openNoteFile(join(dataDir, name)),
    openSweptFile: (cluster) => openSweptFile(dataDir, cluster),
    openEarlierData: (parts) => EARLIER_RELEASES?.open(dataDir, parts),
    openStateFile: (own) => openStateFile(dataDir, own),
    openRevision: (own) => provenRevision(config.peer, own),
    openLockShelf: () => openLockShelf(dataDir),
    openFailures: (job, own) => new FailureFile(dataDir, job, own),
    failureListOf: (job) => failureListPath(dataDir, job),
    watchAccess: (own) => openAccess({ ...options, logger: own }),
    mountsFile: mountsFileIn(dataDir, logger),
    auditFile: new AuditFileOnDisk(dataDir),
    probe: () => dataDirAilment(resolve(dataDir)),
    queues: diskQueues,
    check: (asked) => checkDisks({ ...asked, dataDir, clock: systemClock }),
    measure: (usage, ms, signal) => measureDisks(config, usage, ms, signal),
  };
}

async function openCache(
  { settings: { config }, descriptors, closer, logger }: HostOptions,
  policy: CachePolicy & { readonly scan: ScanSegment },
  ailments: Ailments,
): Promise<FileSegmentCache> {
  const { dataDir } = config.peer;
  const { directories, regionSizeBytes, keepFreePercent } = config.cache;
  const paths = directories.map(({ path }) => path);
  const locked = await lockCacheDirectories({ paths, dataDir }, closer, logger);
  for (const { path, capacityBytes } of directories) {
    const unusable = unusableRoomOf(capacityBytes, { ...config.load, regionSizeBytes });
    if (unusable) logger.info('a cache directory holds less than its size', { path, ...unusable });
  }
  const shareOf = (path: string): FreeShare => ({
    bytes: async () => Math.ceil(((await diskOf(path)).usableBytes * keepFreePercent) / 100),
    isSizeOptional: config.peer.guest,
  });
  const cache = await openFileSegmentCache({
    ...policy,
    directories: await Promise.all(
      directories.map(async (each, at) => ({
        ...each,
        path: locked[at]?.path ?? each.path,
        share: keepFreePercent > 0 ? shareOf(each.path) : undefined,
        keptFreeBytes: await keptFreeBytes(each.path, dataDir).catch(() => 0),
      })),
    ),
    openFileMaxCount: descriptors.regionFiles,
  });
  cache.disks.watch(ailments, async (path) => locked.find((each) => each.path === path)?.relock());
  return cache;
}

/** A failure of the disk is one of the data directory, whatever part of the peer noticed it. */
async function onDataDir<T>(dataDir: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (thrown) {
    const error = toRingloadError(thrown);
    if (error.code !== 'cache_io' && error.code !== 'internal') throw error;
    const message = `the data directory ${dataDir} cannot be used: ${error.message}`;
    throw new RingloadError('data_dir_io', message, { cause: thrown });
  }
}
