/**
 * Reads of a peer that cannot know whether it has applied all changes. On a mount that takes writes it
 * asks the store for the version. A silent store delays these reads once; until the store responds
 * again, they get what the peer last knew.
 */
import { sleep, within, type Clock } from '../../base/clock.ts';
import { toRingloadError } from '../../base/errors.ts';
import { DEFAULT_TIMERS, type ShortTimers } from '../../base/short-timers.ts';

const PROBE_PAUSE_MS = 250;

export interface CurrencyOptions {
  readonly lease: {
    /** Not positive without a lease. */
    readonly leftMs: number;
    /** The mount that takes writes of the path. */
    mountOf(path: string): string | undefined;
  };
  /** Resolves if the store says what it has at the path, or that it has nothing. */
  readonly probe: (path: string, timeoutMs: number) => Promise<unknown>;
  /** Called for each such read, with the source of its version. */
  readonly onRead: (source: 'store' | 'cache') => void;
  readonly clock: Clock;
  readonly timers?: ShortTimers;
}

export class Currency {
  readonly #options: CurrencyOptions;
  readonly #patienceMs: number;
  readonly #silentMounts = new Set<string>();
  readonly #closed = new AbortController();

  constructor(options: CurrencyOptions) {
    this.#options = options;
    this.#patienceMs = (options.timers ?? DEFAULT_TIMERS).versionMs;
  }

  /** Whether this peer knows of all acknowledged changes of the path. */
  isCurrent(path: string): boolean {
    const { lease } = this.#options;
    return lease.mountOf(path) === undefined || lease.leftMs > 0;
  }

  /** Whether a write of another path may change the file: it is reached through a symbolic link. */
  followsWrites({ path, linkTarget }: { path: string; linkTarget?: string }): boolean {
    return !!linkTarget && this.#options.lease.mountOf(path) !== undefined;
  }

  /** What `ask` gets from the store. Undefined: the store cannot tell. @throws ufs_not_found */
  async fromStore<T>(path: string, ask: () => Promise<T>): Promise<T | undefined> {
    const { lease, clock, onRead } = this.#options;
    const mount = lease.mountOf(path) ?? path;
    let source: 'store' | 'cache' = 'cache';
    try {
      if (this.#silentMounts.has(mount)) return undefined;
      const found = await within(clock, this.#patienceMs, ask());
      if (found === undefined) void this.#watch(mount, path);
      else source = 'store';
      return found;
    } catch (thrown) {
      const { code, retryable } = toRingloadError(thrown);
      if (retryable) void this.#watch(mount, path);
      if (code !== 'ufs_not_found') return undefined;
      source = 'store';
      throw thrown;
    } finally {
      onRead(source);
    }
  }

  close(): void {
    this.#closed.abort();
  }

  /** The mount counts as silent until its store responds, or this peer is current. */
  async #watch(mount: string, path: string): Promise<void> {
    const { probe, clock } = this.#options;
    const { signal } = this.#closed;
    if (this.#silentMounts.has(mount)) return;
    this.#silentMounts.add(mount);
    while (!this.isCurrent(path) && !signal.aborted) {
      const isSilent = await probe(path, this.#patienceMs).then(
        () => false,
        (thrown: unknown) => toRingloadError(thrown).retryable,
      );
      if (!isSilent) break;
      await sleep(clock, PROBE_PAUSE_MS, signal).catch(() => undefined);
    }
    this.#silentMounts.delete(mount);
  }
}
