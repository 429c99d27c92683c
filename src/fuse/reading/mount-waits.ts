/** Measures how long the programs of a mount wait, and reports that to a peer while they read. */
import { hostname } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { toRingloadError } from '../../base/errors.ts';
import { busiestThreadMeter } from '../../base/io/thread-use.ts';
import { UsagePaths } from '../../base/model/reports/read-tally.ts';
import { livePathOf } from '../../base/model/snapshots/snapshot-path.ts';
import type { ReaderRow } from '../../base/waits/reader-rows.ts';
import { STEP_MS, WaitBook } from '../../base/waits/wait-book.ts';
import type { RingloadClient } from '../../client/client.ts';
import type { PeerStatus } from '../../client/peer-choice.ts';
import type { FuseReport } from '../../contract/requests.ts';
import { LEAVE_MAX_MS, type FuseSettings } from '../settings.ts';
import { NO_SURROUNDINGS, rowOf } from '../../findings/reader-row.ts';
import type { Surroundings } from '../../base/waits/cause.ts';

export interface MountWaitsOptions {
  readonly settings: Pick<FuseSettings, 'path' | 'mountpoint'>;
  readonly client: Pick<RingloadClient, 'readers'>;
  readonly peers: () => readonly PeerStatus[];
}

export interface WaitStatus {
  readonly reader: ReaderRow;
  readonly report: FuseReport;
}

const LAG_MS = 300;
/** A peer waits for a silent member for less than this. */
const EXPLAIN_MAX_MS = 2500;
const REFUSED_PAUSE_MS = 60_000;
const DEVICE_BLOCK_BYTES = 512;
/** Of a mount that gets neither bytes nor an explanation. */
const ALONE: Surroundings = {
  peerAt: (name) => ({ kind: 'member', name, activity: 'silent' }),
  silent: 'its peer',
};

export class MountWaits {
  readonly #book = new WaitBook({
    nowMs: () => performance.now(),
    lagMs: LAG_MS,
    cpuMs: busiestThreadMeter(),
  });
  readonly meter = this.#book.meter;
  readonly #options: MountWaitsOptions;
  #fetchedBytes = new Map<string, number>();
  #deviceBlocks = process.resourceUsage().fsRead;
  #sending: Promise<void> | undefined;
  #closing: Promise<void> | undefined;
  #refusedMs = -Infinity;
  /** The last report, also that of a dead mount at this place, had reads, so the peer expects another. */
  #isAwaited = true;
  readonly #timer: NodeJS.Timeout;

  constructor(options: MountWaitsOptions) {
    this.#options = options;
    this.meter.paths = new UsagePaths({ named: [livePathOf(options.settings.path)], mounts: [] });
    this.#timer = setInterval(() => {
      this.#countBytes();
      this.#book.step();
      const mayReport = performance.now() - this.#refusedMs >= REFUSED_PAUSE_MS;
      if (mayReport && (this.#isActive || this.#isAwaited)) this.#sending ??= this.#send();
    }, STEP_MS).unref();
  }

  /** Tells the peer that the silence which follows is no fault. Never rejects. */
  close(): Promise<void> {
    clearInterval(this.#timer);
    // An unmount and a signal may both end the daemon, and each has to wait.
    return (this.#closing ??= Promise.race([this.#sendLast(), delay(LEAVE_MAX_MS)]));
  }

  /** Only the cluster knows what its peers wait for. Without it, the mount tells what it knows. Never rejects. */
  async status(): Promise<WaitStatus> {
    const report = this.#report();
    const station = { kind: 'fuse', name: report.name, activity: report.recent } as const;
    if (!this.#isActive) return { reader: await rowOf(station, NO_SURROUNDINGS), report };
    const explained = this.#options.client.readers
      .explain({ fuse: report })
      .catch((thrown: unknown) =>
        toRingloadError(thrown).retryable ? undefined : rowOf(station, NO_SURROUNDINGS),
      );
    const told = await Promise.race([explained, delay(EXPLAIN_MAX_MS, undefined)]);
    const getsBytes = report.recent.entries.some(({ kind }) => kind === 'hit' || kind === 'remote');
    return { reader: told ?? (await rowOf(station, getsBytes ? NO_SURROUNDINGS : ALONE)), report };
  }

  get #isActive(): boolean {
    return this.#book.recent().entries.length > 0;
  }

  #report(): FuseReport {
    const { path, mountpoint } = this.#options.settings;
    const name = `${hostname()}:${mountpoint}`;
    return { name, path, recent: this.#book.recent(), total: this.#book.total() };
  }

  async #send(report = this.#report()): Promise<void> {
    this.#isAwaited = report.recent.entries.length > 0;
    await this.#options.client.readers.report(report).catch((thrown: unknown) => {
      if (!toRingloadError(thrown).retryable) this.#refusedMs = performance.now();
    });
    this.#sending = undefined;
  }

  /** A report that is under way must not arrive after it. */
  async #sendLast(): Promise<void> {
    await this.#sending;
    if (!this.#isAwaited) return;
    const report = this.#report();
    await this.#send({ ...report, recent: { ...report.recent, entries: [], waitMs: 0 } });
  }

  #countBytes(): void {
    const root = `${this.#options.settings.path}/`;
    const peers = this.#options.peers();
    for (const { address, isLocal, fetchedBytes } of peers) {
      const bytes = fetchedBytes - (this.#fetchedBytes.get(address) ?? 0);
      if (bytes > 0) this.meter.entryOf(isLocal ? 'hit' : 'remote', root, address).amount += bytes;
    }
    this.#fetchedBytes = new Map(peers.map(({ address, fetchedBytes }) => [address, fetchedBytes]));
    // The daemon reads the cache of a peer on this host by itself.
    const { fsRead } = process.resourceUsage();
    if (fsRead > this.#deviceBlocks)
      this.meter.entryOf('disk', root).amount += DEVICE_BLOCK_BYTES * (fsRead - this.#deviceBlocks);
    this.#deviceBlocks = fsRead;
  }
}
