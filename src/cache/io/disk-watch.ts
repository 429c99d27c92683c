/**
 * Probes one cache directory, so that an idle disk shows its faults too, and takes the directory back when
 * its disk works again.
 *
 * A directory that is out of service has no segment in the index. It returns with what its disk holds, as
 * after a start, whether that disk is the same, was emptied or was replaced. It takes new segments, and so
 * evicts, only after the leases, rules and frees of the meantime apply to the old ones.
 */
import { setImmediate as soon } from 'node:timers/promises';

import type { Ailments } from '../../base/ailments.ts';
import { pollUntil, repeat, type Clock, type Timer } from '../../base/clock.ts';
import { NO_ENTRY } from '../index/segment-index.ts';
import { decodeBody } from '../regions/sidecar-format.ts';
import { copyOf, recordDrop, recordReplaced, type CacheParts } from './cache-parts.ts';
import { listRegion } from './list-segments.ts';
import type { CacheDirectory } from './regions/cache-directory.ts';
import { isOfDisk } from './regions/disk-health.ts';
import { cacheIoError } from './regions/disk.ts';
import { recoverDirectory, type RegionContent } from './regions/recover-directory.ts';

export const PROBE_INTERVAL_MS = 4000;
/** Segments that are added to the index between two pauses. */
const SLICE_COUNT = 256;

export interface DiskWatchOptions {
  readonly cache: CacheParts;
  readonly directory: CacheDirectory;
  /** Resolves when no search for a place uses the directory. */
  readonly restartPlaces: () => Promise<void>;
  /** Called after each probe. */
  readonly onProbed: () => void;
  /** Protects the segments that must outlast a fault. */
  readonly protect: () => Promise<unknown>;
  /** The directory has gone out of service, or is back. */
  readonly onChange: () => void;
  /** The time from which the age of a segment counts. */
  readonly stamp: () => number;
  /** Locks the directory if its lock is gone. @throws if another process has taken it */
  readonly relock: ((path: string) => Promise<void>) | undefined;
  readonly ailments: Ailments;
  readonly clock: Clock;
}

export class DiskWatch {
  readonly #options: DiskWatchOptions;
  readonly #timer: Timer;
  #looking: Promise<void> | undefined;
  #isOut: boolean;
  #isClosed = false;

  constructor(options: DiskWatchOptions) {
    const { directory, clock } = options;
    this.#options = options;
    this.#isOut = directory.state !== 'ok';
    this.#timer = repeat(clock, PROBE_INTERVAL_MS, () => this.#look());
    directory.onHealth = () => this.#report();
    directory.onError = () => void this.#look();
    this.#report();
  }

  /** Set while an emptied directory is on its way back, which takes only a moment. Never rejects. */
  get refilling(): Promise<void> | undefined {
    return this.#options.directory.health.fault === 'emptied' ? this.#look() : undefined;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#timer.cancel();
    await this.#looking;
  }

  #report(): void {
    const { directory, ailments, onChange } = this.#options;
    const { health, room, files } = directory;
    const found = [health.ailment(room.shortage), health.oversize(room.keptExcessBytes)];
    ailments.report(
      files.directoryPath,
      found.flatMap((each) => each ?? []),
    );
    if (this.#isOut === (directory.state !== 'ok')) return;
    this.#isOut = !this.#isOut;
    onChange();
  }

  #look(): Promise<void> | undefined {
    if (this.#isClosed) return undefined;
    return (this.#looking ??= this.#probe()
      .then(() => this.#takeBack())
      .catch((thrown: unknown) => this.#options.directory.fail(cacheIoError('open', thrown)))
      .finally(() => {
        this.#looking = undefined;
        this.#options.onProbed();
        this.#report();
      }));
  }

  async #probe(): Promise<void> {
    const { directory, relock } = this.#options;
    await directory.confirmFiles();
    if (directory.state !== 'ok') return;
    await this.#write().then(
      () => relock?.(directory.files.directoryPath),
      (thrown: unknown) => directory.fail(cacheIoError('probe', thrown)),
    );
  }

  async #write(): Promise<void> {
    await this.#options.directory.files.probe().catch((thrown: unknown) => {
      if (isOfDisk(cacheIoError('probe', thrown))) throw thrown;
    });
  }

  /** @throws if the disk does not work yet */
  async #takeBack(): Promise<void> {
    const { cache, directory, restartPlaces, protect, clock } = this.#options;
    if (directory.state !== 'failed' || !directory.health.mayReturn || !cache.reading.isDone)
      return;
    await directory.files.reopen();
    await this.#write();
    await restartPlaces();
    await pollUntil(clock, PROBE_INTERVAL_MS, () => this.#isClosed || directory.isUnused);
    if (this.#isClosed || !directory.isUnused) return;
    await this.#options.relock?.(directory.files.directoryPath);
    await directory.beginReturn();
    const { read, unread } = await recoverDirectory(directory);
    for (const region of directory.set.regions) cache.board.tell(region);
    for (const content of read) await this.#add(content);
    for (const region of unread) {
      if (!this.#isReturning()) return;
      await this.#add(await region.read());
      region.setAdded();
    }
    if (this.#isReturning()) await protect();
    await this.#applyRules();
    if (this.#isReturning()) directory.endReturn();
  }

  #isReturning(): boolean {
    return !this.#isClosed && this.#options.directory.state === 'returning';
  }

  /** Newer regions come first. The leases on the disk are left out, because they may have ended. */
  async #add({ segments }: RegionContent): Promise<void> {
    const { cache, directory, stamp } = this.#options;
    let count = 0;
    for (const segment of segments.inOrder('newest')) {
      if (++count % SLICE_COUNT === 0) await soon();
      if (!this.#isReturning()) return;
      const { hash } = segment;
      if (cache.table.index.find(hash) !== NO_ENTRY || directory.missed.isDropped(hash))
        recordReplaced(cache, hash, segment);
      else cache.table.put({ ...segment, stamp: stamp() }, []);
    }
  }

  async #applyRules(): Promise<void> {
    const { cache, directory } = this.#options;
    const { table, retention } = cache;
    directory.lacksLeases = false;
    for (const region of directory.set.regions) {
      if (!this.#isReturning()) return;
      for await (const { id, indexRecord } of listRegion(cache, directory, region)) {
        if (!table.index.isLive(id)) continue;
        const { path } = decodeBody(indexRecord).key;
        table.regroup(id, retention.groupOf(path));
        table.relabel(id, cache.labels.labelOf(path));
        if (table.isLeased(id) || !directory.missed.isFreed(indexRecord.hash, path)) continue;
        const copy = copyOf(cache, id);
        table.kill(id);
        recordDrop(cache, copy, copy.location.indexOffset).catch(() => undefined);
      }
    }
    await directory.commits.idle();
  }
}
