/**
 * What operators are told about each mount's store: the outcome of the last call, which may also be a refusal
 * of the credentials. While somebody collects the metrics, a remote store that got no request for a minute is
 * probed. Otherwise an idle peer asks nothing. Readers go by `stores/reach.ts`.
 *
 * If S3, a web server or a directory denies that probe, it still counts as healthy, because it may forbid
 * listings and allow reads.
 */
import { within, withTimeout, type Clock, type Timer, repeat } from '../../base/clock.ts';
import { toRingloadError, type ErrorCode, type RingloadError } from '../../base/errors.ts';
import { forEachAtOnce } from '../../base/limits/work-limit.ts';
import type { UnderStore, UnderStores } from '../../stores/under-store.ts';
import { kindOf } from '../../stores/table.ts';
import { isUnreachable, probeStore } from '../../stores/reach.ts';

export interface StoreState {
  readonly isReachable: boolean;
  /** Why the store cannot be used; absent if it can. */
  readonly reason?: string;
}

interface Heard extends StoreState {
  readonly atMs: number;
  /** The store has refused the probe. Further refusals are no sign of health. */
  readonly isRefused?: true;
}

const PROBE_INTERVAL_MS = 60_000;
const PROBE_TIMEOUT_MS = 10_000;
/** Stores that are asked at the same time: each question needs a connection. */
const PROBE_MAX_COUNT = 16;
/** Errors after which no call of the mount can succeed until something changes outside this peer. */
const AWAY: readonly ErrorCode[] = [
  'ufs_unavailable',
  'ufs_credentials',
  'ufs_bad_response',
  'deadline_exceeded',
  'config_invalid',
];
/** Any store drops a request or two. */
const SETBACK_MIN_COUNT = 3;

export class MountHealth {
  readonly #onAnswer: (mount: string) => void;
  readonly #clock: Clock;
  readonly #heard = new Map<string, Heard>();
  /** By mount: the last few, the oldest first. */
  readonly #setbacks = new Map<string, readonly { code: ErrorCode; atMs: number }[]>();
  /** By mount: when a call has last found its store away. */
  readonly #awayAtMs = new Map<string, number>();
  readonly #probes = new Map<UnderStore, Promise<void>>();
  /** By mount: what its newest store reports to. */
  readonly #reporters = new Map<string, unknown>();
  #stores: UnderStores | undefined;
  #timer: Timer | undefined;
  #wasCollected = false;

  /** @param onAnswer is called for each call that the store has answered, with whatever result */
  constructor(clock: Clock, onAnswer: (mount: string) => void) {
    this.#onAnswer = onAnswer;
    this.#clock = clock;
  }

  /** Begins to look after the stores that are not used. */
  watch(stores: UnderStores): void {
    this.#stores = stores;
    this.#timer = repeat(this.#clock, PROBE_INTERVAL_MS, () => this.#probeIdle());
  }

  /**
   * Forgets the state of a mount whose store is opened anew. Returns the {@link note} for that store,
   * which has no effect after the next one is opened.
   */
  restart(mount: string): (error?: RingloadError) => void {
    const report = (error?: RingloadError): void => {
      if (this.#reporters.get(mount) === report) this.note(mount, error);
    };
    this.#reporters.set(mount, report);
    this.#heard.delete(mount);
    this.#setbacks.delete(mount);
    this.#awayAtMs.delete(mount);
    return report;
  }

  /** A call to the store of the mount has ended. */
  note(mount: string, error?: RingloadError): void {
    // Such a call may not have reached the store.
    if (error?.code === 'cancelled' || error?.code === 'invalid_argument') return;
    if (!error || !isUnreachable(error)) this.#onAnswer(mount);
    if (error?.code === 'ufs_throttled') this.noteSetback(mount, error);
    const isAway = error !== undefined && isAwayBy(error);
    const atMs = this.#clock.nowMs();
    if (isAway) this.#awayAtMs.set(mount, atMs);
    if (error?.code === 'ufs_forbidden' && this.#heard.get(mount)?.isRefused) return;
    this.#heard.set(
      mount,
      isAway ? { isReachable: false, reason: error.message, atMs } : { isReachable: true, atMs },
    );
  }

  /** The store has refused or failed an attempt. Its call may still succeed. */
  noteSetback(mount: string, { code }: { readonly code: ErrorCode }): void {
    const all = [...(this.#setbacks.get(mount) ?? []), { code, atMs: this.#clock.nowMs() }];
    if (code.startsWith('ufs_')) this.#setbacks.set(mount, all.slice(-SETBACK_MIN_COUNT));
  }

  /** What the store has done in that time, as it follows "the store". It names no path. */
  setbackOf(mount: string, withinMs: number): string | undefined {
    const sinceMs = this.#clock.nowMs() - withinMs;
    const late = this.#setbacks.get(mount)?.filter(({ atMs }) => atMs > sinceMs) ?? [];
    if (late.some(({ code }) => code === 'ufs_throttled'))
      return 'limits requests (it asks to slow down)';
    return late.length < SETBACK_MIN_COUNT ? undefined : 'fails requests, which are then repeated';
  }

  /** The mounts whose stores were away within that time, and have responded since. */
  backWithin(ms: number): string[] {
    const sinceMs = this.#clock.nowMs() - ms;
    return [...this.#awayAtMs].flatMap(([mount, atMs]) =>
      atMs > sinceMs && this.#heard.get(mount)?.isReachable ? mount : [],
    );
  }

  /** Undefined before the first response of the store. */
  stateOf(mount: string): StoreState | undefined {
    return this.#heard.get(mount);
  }

  /** Of all mounts whose stores have responded or failed. */
  states(): readonly { readonly path: string; readonly isReachable: boolean }[] {
    return (this.#stores?.mounts ?? []).flatMap((path) => {
      const state = this.#heard.get(path);
      return state ? [{ path, isReachable: state.isReachable }] : [];
    });
  }

  /** As {@link states}, for the metrics. */
  collect(): ReturnType<MountHealth['states']> {
    this.#wasCollected = true;
    return this.states();
  }

  /**
   * Resolves when the state of each mount is at most that old, or after `waitMs`. A store whose probe still
   * waits for credentials then has that as its state, until the probe ends.
   */
  async refresh(maxAgeMs: number, waitMs: number): Promise<void> {
    const mounts = (this.#stores?.mounts ?? []).filter((mount) => this.#isOlder(mount, maxAgeMs));
    await this.#probeWithin(mounts, waitMs);
    for (const mount of mounts) {
      const store = this.#storeOf(mount);
      if (store && this.#probes.has(store)) this.#noteLack(mount, store);
    }
  }

  /** The same for the failed stores, so that a fault that is being shown does not outlast its cause. */
  recheck(maxAgeMs: number, waitMs: number): Promise<void> {
    const failed = this.states().filter(
      ({ path, isReachable }) => !isReachable && this.#isOlder(path, maxAgeMs),
    );
    return this.#probeWithin(
      failed.map(({ path }) => path),
      waitMs,
    );
  }

  close(): void {
    this.#timer?.cancel();
    this.#stores = undefined;
  }

  #probeIdle(): void {
    const mounts = this.#stores?.mounts ?? [];
    for (const mount of this.#heard.keys()) if (!mounts.includes(mount)) this.#heard.delete(mount);
    if (!this.#wasCollected) return;
    this.#wasCollected = false;
    // One key of a directory may cost a look at all of it.
    const idle = mounts.filter(
      (mount) => !kindOf(mount)?.isDirectory && this.#isOlder(mount, PROBE_INTERVAL_MS),
    );
    void this.#probeAll(idle);
  }

  #isOlder(mount: string, ageMs: number): boolean {
    const heard = this.#heard.get(mount);
    return heard === undefined || this.#clock.nowMs() - heard.atMs > ageMs;
  }

  async #probeWithin(mounts: readonly string[], waitMs: number): Promise<void> {
    if (mounts.length > 0) await within(this.#clock, waitMs, this.#probeAll(mounts));
  }

  #probeAll(mounts: readonly string[]): Promise<void> {
    return forEachAtOnce(mounts, PROBE_MAX_COUNT, (mount) => this.#probe(mount));
  }

  /** The call tells {@link note} its end, as all calls do. */
  #probe(mount: string): Promise<void> {
    const store = this.#storeOf(mount);
    if (!store) return Promise.resolve();
    const known = this.#probes.get(store);
    if (known) return known;
    const probe = withTimeout(this.#clock, PROBE_TIMEOUT_MS, async (signal) => {
      await probeStore(store, mount, signal);
    })
      .catch((thrown: unknown) => {
        if (store !== this.#storeOf(mount)) return;
        const error = toRingloadError(thrown);
        this.#noteProbe(mount, error);
        if (error.code === 'deadline_exceeded') this.#noteLack(mount, store);
      })
      .finally(() => this.#probes.delete(store));
    this.#probes.set(store, probe);
    return probe;
  }

  #storeOf(mount: string): UnderStore | undefined {
    return this.#stores?.mounts.includes(mount) ? this.#stores.storeOf(mount) : undefined;
  }

  /** The store has got no request, so this is no answer of it. */
  #noteLack(mount: string, store: UnderStore): void {
    const reason = store.lackOfCredentials?.()?.message;
    if (reason !== undefined)
      this.#heard.set(mount, { isReachable: false, reason, atMs: this.#clock.nowMs() });
  }

  #noteProbe(mount: string, error: RingloadError): void {
    if (!isRefusedProbe(mount, error)) {
      this.note(mount, error);
      return;
    }
    const atMs = this.#clock.nowMs();
    this.#heard.set(mount, { isReachable: false, reason: error.message, isRefused: true, atMs });
  }
}

/** Whether a probe has met rights with which the store cannot be used. */
export function isRefusedProbe(mount: string, { code }: RingloadError): boolean {
  return code === 'ufs_forbidden' && kindOf(mount)?.mayRefuseListing !== true;
}

export function isAwayBy({ code, details }: RingloadError): boolean {
  return AWAY.includes(code) || (code === 'ufs_not_found' && details['bucket'] === true);
}
