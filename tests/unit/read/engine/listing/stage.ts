/** A lister over a store in memory, with the records and the log of changes in the hands of the test. */
import { MIB } from '../../../../../src/base/units.ts';
import { StoreStates } from '../../../../../src/cache/evidence/store-states.ts';
import { DEFAULT_TIMERS } from '../../../../../src/base/short-timers.ts';
import { RingloadError } from '../../../../../src/base/errors.ts';
import type { JobId, PeerId } from '../../../../../src/base/ids.ts';
import type { FileRecord, ScanRequest } from '../../../../../src/cache/file-catalog.ts';
import { withChanges } from '../../../../../src/cluster/state/apply/apply-change.ts';
import { EMPTY_STATE, type ClusterState } from '../../../../../src/cluster/state/cluster-state.ts';
import {
  LOADS_FORMAT,
  type WriteResult,
} from '../../../../../src/cluster/state/records/changes.ts';
import type { PathRecord } from '../../../../../src/cluster/state/records/loaded-paths.ts';
import {
  parsedLevel,
  type FilePage,
  type LevelRequest,
  type NameLevel,
} from '../../../../../src/read/engine/door.ts';
import { KnownNames } from '../../../../../src/read/engine/listing/known-names.ts';
import { Lister } from '../../../../../src/read/engine/listing/lister.ts';
import { cursorOf } from '../../../../../src/read/engine/permitted-files.ts';
import { isAtOrBelow } from '../../../../../src/stores/path.ts';
import { StoreReach } from '../../../../../src/stores/reach.ts';
import type { UfsObject } from '../../../../../src/stores/under-store.ts';
import { overriding } from '../../../../../src/stores/wrap-stores.ts';
import { ChangesInForce } from '../../../../../src/versions/changes-in-force.ts';
import { ManualClock } from '../../../../support/memory/manual-clock.ts';
import { MemoryUnderStore } from '../../../../support/memory/memory-under-store.ts';
import { decide } from '../../../../../src/versions/decide.ts';
import { noSums } from '../../../../support/no-sums.ts';
import { LISTER_STAND_INS } from '../../../../support/stand-ins/read.ts';
import { NO_LIVE_STORES } from '../../../../../src/cluster/state/live-stores.ts';

export const ROOT = 's3://bucket/set';
export const FILE = { sizeBytes: 7, version: 'written', mtimeMs: 1 };
const JOB = 'job' as JobId;

/** Names are relative to {@link ROOT}. */
export class ListingStage {
  readonly clock = new ManualClock();
  readonly store = new MemoryUnderStore();
  readonly lister: Lister;
  readonly known: KnownNames;
  current: ClusterState;
  /** In order. */
  records: FileRecord[];
  requestCount = 0;
  onScan: (() => void) | undefined;

  constructor(loaded: readonly string[], filtered: readonly string[] = []) {
    const { clock } = this;
    const layout = { segmentSizeBytes: 1, segmented: true, replicaCount: 1, loadedBy: JOB };
    this.records = loaded.toSorted().map((name) => ({ ...this.put(name), ...layout }));
    const proof = {
      afterChange: 0,
      submittedMs: 0,
      addedCount: 0,
      removedCount: 0,
      replicaMinCount: 1,
      ring: { epoch: EMPTY_STATE.epoch },
      leftOut: filtered.map((name) => this.put(name)),
    };
    const load = { paths: [ROOT], jobId: JOB, fileCount: loaded.length, proof };
    this.current = {
      ...EMPTY_STATE,
      format: LOADS_FORMAT,
      loadedPaths: [load as unknown as PathRecord],
    };
    const store = overriding(this.store, (inner) => ({
      browse: (...given) => this.#counted(inner.browse(...given)),
    }));
    const stores = { mounts: ['s3://bucket'], storeOf: () => store };
    const list = (request: ScanRequest) => Promise.resolve(this.#scan(request));
    this.known = new KnownNames({
      listAsRead: list,
      onBrowse: () => undefined,
      ...{ list, clock, state: () => this.current },
      changes: new ChangesInForce('self' as PeerId, this),
      states: { isContradicted: () => false },
      ranges: noSums,
      absentAt: () => Promise.resolve([]),
      reachable: () => [],
      mayLackWrites: () => false,
      askForWrites: () => Promise.resolve(),
      mayTell: () => true,
    });
    this.lister = new Lister({
      rules: { live: NO_LIVE_STORES },
      ...LISTER_STAND_INS,
      ...{ stores, clock, list, names: this.known, maxAgeMs: 1000 },
      reach: new StoreReach({ timers: DEFAULT_TIMERS, stores, clock }),
      loaded: () => this.current,
      find: (path) =>
        Promise.resolve({ ...this.records.find((it) => it.path === path)!, source: 'catalog' }),
      decisionOf: (_path, record) => decide({ record: record && 'holds' }),
      mayRemember: () => true,
      states: new StoreStates(MIB, () => clock.nowMs()),
      hasRecentLookups: () => false,
    });
  }

  onChange(): () => void {
    return () => undefined;
  }

  put(name: string, sizeBytes = 1): UfsObject {
    return this.store.put(`${ROOT}/${name}`, new Uint8Array(sizeBytes));
  }

  lose(name: string): void {
    this.records = this.records.filter(({ path }) => path !== `${ROOT}/${name}`);
  }

  /** Logs a write through a peer. */
  write(name: string, given: Partial<WriteResult>): void {
    const result = { afterChange: this.current.changes.last, ...given };
    this.current = withChanges(this.current, [{ kind: 'write', path: `${ROOT}/${name}`, result }]);
    this.lose(name);
  }

  failStore(): this {
    this.store.onCall = () => Promise.reject(new RingloadError('ufs_unavailable', 'away'));
    return this;
  }

  async page(prefix: string, more?: Partial<LevelRequest>): Promise<NameLevel> {
    const request = { prefix: `${ROOT}/${prefix}`, delimiter: '/', limit: 1000, ...more };
    return parsedLevel(await this.clock.until(this.lister.browse(request)));
  }

  /** Of all pages. */
  async names(prefix = '', more?: Partial<LevelRequest>): Promise<string[]> {
    const page = await this.page(prefix, more);
    const paths = [...page.objects.map(({ path }) => path), ...page.groups].sort();
    const rest = page.done ? [] : await this.names(prefix, { ...more, after: cursorOf(page) });
    return [...paths.map((path) => path.slice(ROOT.length + 1)), ...rest];
  }

  lookUp(name: string, wasSeen = false): Promise<UfsObject> {
    const path = `${ROOT}/${name}`;
    const stat = () => this.#counted(this.store.stat(path, new AbortController().signal));
    return this.clock.until(this.lister.lookUp(path, stat, wasSeen));
  }

  #counted<T>(request: T): T {
    this.requestCount++;
    return request;
  }

  #scan({ root, after = '', limit }: ScanRequest): FilePage {
    this.onScan?.();
    const files = this.records
      .filter(({ path }) => path > after && isAtOrBelow(root, path))
      .slice(0, limit);
    const next = files[limit - 1]?.path;
    return { files, ...(next !== undefined && { next }) };
  }
}
