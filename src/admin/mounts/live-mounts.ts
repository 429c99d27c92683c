/**
 * The mounts that hold on this peer: those of its configuration, and those of the cluster, which may
 * change at any time. Where both have a mount of the same path, the configuration wins, so that a zone
 * may reach a store by an endpoint of its own.
 *
 * A store stays open as long as its mount does not change. Calls that are under way when it does may
 * finish.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { MountRecord } from '../../cluster/state/records/mount-record.ts';
import type { UfsConfig } from '../config/schema/schema.ts';
import { MountTable } from '../../stores/mount-table.ts';
import { takesWrites, type MountConfig } from '../../stores/mounts.ts';
import { kindOf } from '../../stores/table.ts';
import { withTimedVersions, type TimedStores } from '../../stores/timed-versions.ts';
import { canonicalRoot } from '../../stores/path.ts';
import type { NamedMount, UnderStore, UnderStores } from '../../stores/under-store.ts';
import { nameMounts } from '../../stores/bucket-names.ts';
import { withInherited } from '../../stores/inner-stores.ts';
import { withoutRetired } from '../../stores/retired-settings.ts';

/** Fewest sockets of a mount, even when there are many mounts. */
const SOCKET_MIN_COUNT = 4;

export interface MountInForce extends MountRecord {
  readonly source: 'configuration' | 'cluster';
}

export interface LiveMountsOptions {
  readonly ufs: UfsConfig;
  /** Most sockets of all mounts together. */
  readonly socketMaxCount: number;
  /** @throws config_invalid */
  readonly open: (mount: MountConfig) => Promise<UnderStore>;
  /** The variables that the kinds of stores read. */
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface OpenMount {
  /** Everything that the store depends on, as text. */
  readonly key: string;
  readonly store: UnderStore;
}

export class LiveMounts implements UnderStores {
  readonly #options: LiveMountsOptions;
  readonly #own: readonly MountInForce[];
  readonly #open = new Map<string, OpenMount>();
  /** Stores of mounts that have changed, and when they are closed. */
  readonly #replaced = new Map<UnderStore, Timer>();
  readonly #listeners = new Set<() => void>();
  #ofCluster: ReadonlyMap<string, MountRecord> = new Map();
  #inForce: readonly MountInForce[] = [];
  #named: readonly NamedMount[] = [];
  #table = new MountTable([]);
  #turn: Promise<void> = Promise.resolve();
  #timed: TimedStores = {};
  #isClosed = false;

  constructor(options: LiveMountsOptions) {
    this.#options = options;
    this.#own = withInherited(options.ufs.mounts).map((mount) => ({
      ...mount,
      path: canonicalRoot(mount.path),
      source: 'configuration',
    }));
  }

  get mounts(): readonly string[] {
    return this.#table.mounts;
  }

  get named(): readonly NamedMount[] {
    return this.#named;
  }

  /** The same array until a mount changes. */
  get inForce(): readonly MountInForce[] {
    return this.#inForce;
  }

  get timed(): TimedStores {
    return this.#timed;
  }

  /** It holds at once, also for the stores that are open. */
  useTimed(timed: TimedStores): void {
    this.#timed = timed;
    for (const listener of this.#listeners) listener();
  }

  /** The mount as the cluster has it here, also where the configuration wins over it. */
  ofCluster(path: string): MountRecord | undefined {
    return this.#ofCluster.get(path);
  }

  storeOf(path: string): UnderStore {
    return this.#table.storeOf(path);
  }

  /**
   * Resolves when exactly these mounts of the cluster hold here, besides those of the configuration.
   * @throws config_invalid for a mount of the configuration that cannot be opened
   */
  use(ofCluster: readonly MountRecord[]): Promise<void> {
    const used = this.#turn.then(() => this.#use(ofCluster));
    this.#turn = used.catch(() => undefined);
    return used;
  }

  /** Lends the store that this peer would use for the mount, which need not be in force. @throws as `open` */
  async withStoreOf<T>(mount: MountRecord, use: (store: UnderStore) => Promise<T>): Promise<T> {
    const { ufs, socketMaxCount } = this.#options;
    const known = this.#open.get(mount.path);
    if (known) return use(known.store);
    const inForce: MountInForce = { ...mount, source: 'cluster' };
    const [config = mount] = mountConfigs(ufs, [inForce], socketMaxCount);
    const store = await this.#openStore(config);
    return use(store).finally(() => void store.close());
  }

  onChange(listener: () => void): void {
    this.#listeners.add(listener);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#turn;
    for (const timer of this.#replaced.values()) timer.cancel();
    const stores = [
      ...this.#replaced.keys(),
      ...[...this.#open.values()].map(({ store }) => store),
    ];
    await Promise.all(stores.map((store) => store.close()));
  }

  async #use(ofCluster: readonly MountRecord[]): Promise<void> {
    if (this.#isClosed) return;
    const ownPaths = new Set(this.#own.map(({ path }) => path));
    const others = ofCluster.filter(({ path }) => !ownPaths.has(path) && this.#knows(path));
    const inForce = [
      ...this.#own,
      ...others.map((mount): MountInForce => ({ ...mount, source: 'cluster' })),
    ];
    if (JSON.stringify(inForce) !== JSON.stringify(this.#inForce)) await this.#change(inForce);
    this.#ofCluster = new Map(ofCluster.map((mount) => [mount.path, mount]));
  }

  /** A newer version may have added a mount of a kind, or with a path, that this one lacks. */
  #knows(path: string): boolean {
    try {
      return canonicalRoot(path) === path;
    } catch (thrown) {
      this.#unusable(path, toRingloadError(thrown));
      return false;
    }
  }

  async #change(inForce: readonly MountInForce[]): Promise<void> {
    const { ufs, socketMaxCount } = this.#options;
    const configs = mountConfigs(ufs, inForce, socketMaxCount);
    await Promise.all(
      configs.map((config, position) => this.#openMount(config, inForce[position]?.source)),
    );
    const mounted = configs.flatMap(({ path }) => {
      const open = this.#open.get(path);
      return open ? [{ path, store: open.store }] : [];
    });
    this.#inForce = inForce;
    this.#named = nameMounts(inForce, this.#options.env);
    this.#table = new MountTable(mounted);
    const paths = new Set(this.#table.mounts);
    for (const [path, { store }] of this.#open) {
      if (paths.has(path)) continue;
      this.#open.delete(path);
      void store.close();
    }
    for (const listener of this.#listeners) listener();
  }

  async #openMount(config: MountConfig, source?: MountInForce['source']): Promise<void> {
    const { path } = config;
    const key = JSON.stringify(config);
    const known = this.#open.get(path);
    if (known?.key === key) return;
    const store = await this.#openStore(config).catch((thrown: unknown) => {
      // A mount of the cluster may be unusable on one peer only, which then serves all others.
      if (source !== 'cluster') throw thrown;
      return this.#unusable(path, toRingloadError(thrown));
    });
    if (known) this.#closeLater(known.store);
    this.#open.set(path, { key, store });
  }

  async #openStore(config: MountConfig): Promise<UnderStore> {
    const store = await this.#options.open(withoutRetired(config));
    // The conditions of writes have to name versions as the store does.
    if (!kindOf(config.path)?.mayKeepVersions || takesWrites(config)) return store;
    return withTimedVersions(store, () => this.#timed[config.path]);
  }

  #unusable(path: string, { code, message }: RingloadError): UnderStore {
    this.#options.logger.error('a store of the cluster cannot be used here', {
      path,
      code,
      reason: message,
    });
    return refusingStore(() => new RingloadError(code, message));
  }

  /** After the time within which each of its calls has ended. */
  #closeLater(store: UnderStore): void {
    const { clock, ufs } = this.#options;
    const timer = clock.setTimer(ufs.readTimeoutMs, () => {
      this.#replaced.delete(store);
      void store.close();
    });
    this.#replaced.set(store, timer);
  }
}

/**
 * The configuration of these mounts, in their order, with the limits that they share.
 * @param socketMaxCount limit for all mounts together
 */
function mountConfigs(
  ufs: UfsConfig,
  mounts: readonly MountInForce[],
  socketMaxCount: number,
): MountConfig[] {
  const {
    mounts: _own,
    bandwidthBps: _rate,
    clusterBandwidthBps: _all,
    linkLocalHosts: _hosts,
    metadataMaxAgeMs: _age,
    checkIntervalMs: _interval,
    ...shared
  } = ufs;
  const share = Math.max(SOCKET_MIN_COUNT, Math.floor(socketMaxCount / mounts.length));
  const connectionMaxCount = Math.min(ufs.connectionMaxCount, share);
  return mounts.map(({ freshness: _freshness, bucket: _bucket, source: _source, ...mount }) => ({
    ...mount,
    limits: { ...shared, connectionMaxCount },
  }));
}

/** An under store that cannot be used: each call fails with the reason. */
export function refusingStore(reason: () => Error): UnderStore {
  const refuse = (): Promise<never> => Promise.reject(reason());
  return {
    list: refuse,
    stat: refuse,
    checksum: refuse,
    readRange: () => ({ [Symbol.asyncIterator]: () => ({ next: refuse }) }),
    close: () => Promise.resolve(),
  };
}
