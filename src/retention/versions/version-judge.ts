/**
 * The one place that decides whether this peer may drop a version of a file because it was replaced.
 *
 * | the version | verdict |
 * |---|---|
 * | belongs to a snapshot, or a home has its record | alive |
 * | is leased only by a pass that has not published its snapshot yet, and that may have replaced its own record since | later |
 * | was replaced by another record at a home, or was stored by an earlier load than the file's record | dead |
 * | is not proved dead by that, and a pin keeps it until the next load (`pinned-versions.ts`) | alive |
 * | is not proved dead by that, and a check has found the file changed in the store since its load | dead if the log says that another version has replaced it. Otherwise alive: the store may be a wrong one, and eviction takes care of it. |
 * | is not proved dead by that, and the file was just deleted through a peer | dead, so that a delete costs no further request to the store |
 * | is not proved dead by that, and a free is about to drop it | alive, so that a free costs no request to the store |
 * | is not proved dead by that: it may be newer than the record, or was only read through | dead if the store has another version or none. The store is asked only about pinned and reported files, and eviction takes care of the rest. |
 * | is dead, but a response at some peer is still sending it | later |
 *
 * If a peer or the store that is needed does not respond, the verdict is `later`. A wrong `dead` costs a
 * fetch but never serves a wrong byte, because the key of a segment contains its version.
 */
import { homesOf } from '../../base/model/copies.ts';
import { groupBy } from '../../base/collections/group-by.ts';
import type { JobId, PeerId } from '../../base/ids.ts';
import { type Call, gather } from '../../base/calls/peer-call.ts';
import { forEachAtOnce } from '../../base/limits/work-limit.ts';
import { isCorrupt, type FileCatalog, type FileRecord } from '../../cache/file-catalog.ts';
import type { OpenReads, VersionName } from '../../cache/index/open-reads.ts';
import { peersNearFile, recordsNear } from '../../versions/loads/records-near.ts';
import type { JobOrder } from '../../versions/record-order.ts';
import type { RingView } from '../../cluster/membership/ring-view.ts';
import type { ReplicatedState } from '../../cluster/membership/consensus/replicated-state.ts';
import type { ChangesInForce } from '../../versions/changes-in-force.ts';
import type { RulesInForce } from '../../cluster/state/rule-book.ts';
import { type SegmentCache, type SegmentKey, segmentKeyOf } from '../../cache/segment-cache.ts';
import type { GuestHost } from '../../cluster/membership/guests/guest-host.ts';
import { isJobActive } from '../../cluster/state/records/job-record.ts';
import { isSpace } from '../../base/model/snapshots/snapshot-path.ts';
import type { PinnedVersions } from './pinned-versions.ts';
import { isFound } from '../../cluster/state/records/changes.ts';
import { changesAt } from '../../cluster/state/records/change-search.ts';
import { provedLoadOf } from '../../cluster/state/records/loaded-paths.ts';

/** A version of which this peer has segments. */
export interface CachedVersion extends VersionName {
  readonly segmentSizeBytes: number;
  /** The indexes of the segments that this peer has. */
  readonly indexes: readonly number[];
  /**
   * Why the version is judged. `replaced`: a home has given up its record. `changed`: a write or a load has
   * changed the file. `sweep`: a sweep has found it.
   */
  readonly cause: 'replaced' | 'changed' | 'sweep';
  readonly loadedBy?: JobId | undefined;
  /** The last change of the file is a delete through a peer. */
  readonly isDeleted?: boolean;
}

export type Verdict = 'alive' | 'dead' | 'later';

export interface VersionJudgeOptions {
  readonly self: PeerId;
  readonly calls: {
    readonly records: Call<readonly string[], readonly FileRecord[]>;
    readonly versionsRead: Call<readonly VersionName[], readonly boolean[]>;
  };
  readonly catalog: Pick<FileCatalog, 'getAll'>;
  readonly reads: Pick<OpenReads, 'has'>;
  /** An upstream member responds for the readers of its guests too. */
  readonly guests: { readonly host?: GuestHost };
  readonly ring: RingView;
  readonly state: ReplicatedState;
  readonly changes: ChangesInForce;
  readonly rules: RulesInForce;
  readonly pinned: Pick<PinnedVersions, 'spares'>;
  readonly cache: SegmentCache & { leasesOf(key: SegmentKey): JobId[] };
  readonly jobOrder: JobOrder;
  /** Undefined: the file does not exist. @throws when the store does not respond */
  readonly versionAtStore: (path: string) => Promise<string | undefined>;
}

const PARALLEL_COUNT = 8;
const GUEST_DEADLINE_MS = 2000;

/** The valid records of a file. Undefined: its first home has not responded, and no other home has a record. */
type InForce = readonly FileRecord[] | undefined;

export class VersionJudge {
  readonly #options: VersionJudgeOptions;

  constructor(options: VersionJudgeOptions) {
    this.#options = options;
    options.calls.records.handle((paths) => this.#recordsHere(paths));
    options.calls.versionsRead.handle((names) => this.#areRead(names));
  }

  async verdictsOn(versions: readonly CachedVersion[]): Promise<Map<CachedVersion, Verdict>> {
    const { catalog, self } = this.#options;
    const verdicts = new Map<CachedVersion, Verdict>();
    const own = await catalog.getAll(versions.map(({ path }) => path));
    const doubted = versions.filter((version, at) => {
      const record = own[at];
      if (!record || !isRecordOf(version, record)) return true;
      return !homesOf(this.#options.ring.readPlacement(), record.path, record).includes(self);
    });
    for (const version of versions) verdicts.set(version, 'alive');
    if (doubted.length === 0) return verdicts;
    const inForce = await this.#recordsInForce([...new Set(doubted.map(({ path }) => path))]);
    await forEachAtOnce(doubted, PARALLEL_COUNT, async (version) => {
      const verdict = this.#verdictOn(version, inForce.get(version.path));
      verdicts.set(version, await verdict.catch(() => 'later' as const));
    });
    const dead = doubted.filter((version) => verdicts.get(version) === 'dead');
    for (const version of await this.#stillRead(dead)) verdicts.set(version, 'later');
    return verdicts;
  }

  async #verdictOn(cached: CachedVersion, records: InForce): Promise<Verdict> {
    const { jobOrder, versionAtStore, state, changes, rules, cache } = this.#options;
    const { path, version, cause, loadedBy } = cached;
    if (records?.some((record) => isRecordOf(cached, record))) return 'alive';
    if (cause === 'sweep' && loadedBy !== undefined && isJobActive(state.current, loadedBy))
      return 'alive';
    const keys = cached.indexes.map((index) => segmentKeyOf(cached, index));
    const spaces = keys.flatMap((key) => cache.leasesOf(key).filter(isSpace));
    if (spaces.some((space) => state.current.snapshots.withSpace(space))) return 'alive';
    if (!records || spaces.length > 0) return 'later';
    const isLater = ({ loadedBy: other, loadNumber }: FileRecord): boolean =>
      loadedBy !== undefined &&
      other !== undefined &&
      (jobOrder(loadedBy) ?? -1) < (loadNumber ?? jobOrder(other) ?? -1);
    if (records.some((record) => cause === 'replaced' || isLater(record))) return 'dead';
    if (this.#options.pinned.spares(path, cause === 'replaced')) return 'alive';
    const byCheck = this.#verdictOfCheck(cached);
    if (byCheck) return byCheck;
    if (cause !== 'sweep' && cached.isDeleted) return 'dead';
    if (cause === 'sweep' && !rules.isPinned(path)) return 'alive';
    // A free is about to drop the version here, or it is gone already.
    if (!changes.mayStore({ path })) return 'alive';
    if (!(await Promise.all(keys.map((key) => cache.lookup(key)))).some(Boolean)) return 'alive';
    return (await versionAtStore(path)) === version ? 'alive' : 'dead';
  }

  /** Outside live stores only checks enter writes. The log keeps only the directory of an old one. */
  #verdictOfCheck({ path, version }: CachedVersion): Verdict | undefined {
    const { state, changes, rules } = this.#options;
    const afterChange = provedLoadOf(state.current, path)?.number ?? 0;
    const last = changesAt(changes.log, path).at(-1);
    if (rules.isPinned(path) || (last ? !isFound(last) : rules.live.has(path))) return undefined;
    if (last?.version === version && last.result?.file) return 'dead';
    return changes.isWrittenSince({ afterChange, submittedMs: Infinity }, path)
      ? 'alive'
      : undefined;
  }

  /**
   * The records of each file at its homes. Those of other peers count only if no home has one that is free of
   * doubt, because they may not have been handed over yet.
   */
  async #recordsInForce(paths: readonly string[]): Promise<Map<string, InForce>> {
    const placement = this.#options.ring.readPlacement();
    const { calls, self } = this.#options;
    const { found, heard } = await recordsNear(calls.records, placement, paths, [self]);
    const byPath = groupBy(found, ({ record }) => (isCorrupt(record) ? [] : [record.path]));
    return new Map(
      paths.map((path): [string, InForce] => {
        const all = byPath.get(path) ?? [];
        const atHomes = all.filter(({ peer, record }) =>
          homesOf(placement, path, record).includes(peer),
        );
        const [first] = peersNearFile(placement, path);
        if (atHomes.length === 0 && (first === undefined || !heard.has(first)))
          return [path, undefined];
        const isSure = atHomes.some(({ record }) => !record.isDoubted);
        return [path, (isSure ? atHomes : all).map(({ record }) => record)];
      }),
    );
  }

  #areRead(names: readonly VersionName[]): boolean[] | Promise<boolean[]> {
    const { reads, guests, calls } = this.#options;
    const own = names.map((name) => reads.has(name));
    const asked = guests.host?.list().map(({ id }) => id) ?? [];
    if (asked.length === 0) return own;
    // Guests have no links to each other, so no tree can carry the request.
    return gather(asked, (guest) => calls.versionsRead.ask(guest, names, GUEST_DEADLINE_MS)).then(
      ({ responses }) =>
        own.map((isRead, at) => isRead || [...responses.values()].some((it) => it[at])),
    );
  }

  async #recordsHere(paths: readonly string[]): Promise<FileRecord[]> {
    const records = await this.#options.catalog.getAll(paths);
    return records.filter((it) => it !== undefined);
  }

  /**
   * The versions that a response at some peer is still sending. Only a response that goes on to a later
   * segment counts, so a first segment is never waited for.
   */
  async #stillRead(dead: readonly CachedVersion[]): Promise<CachedVersion[]> {
    const asked = dead.filter(({ indexes }) => indexes.some((index) => index > 0));
    if (asked.length === 0) return [];
    const { members, isReachable } = this.#options.ring.readPlacement();
    const names = asked.map(({ path, version }) => ({ path, version }));
    const { responses } = await this.#options.calls.versionsRead.askAll(
      members.filter(isReachable),
      names,
    );
    return asked.filter((_version, at) => [...responses.values()].some((areRead) => areRead[at]));
  }
}

function isRecordOf({ version, segmentSizeBytes }: CachedVersion, record: FileRecord): boolean {
  return record.version === version && record.segmentSizeBytes === segmentSizeBytes;
}
