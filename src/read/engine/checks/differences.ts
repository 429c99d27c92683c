/**
 * Lets ordinary paths follow their store. A loaded file that the store has replaced or deleted enters the log of
 * changes as the write that it was. So it changes at all members, guests and mounts, and is read through until the
 * next load. An added file has no record, and needs no entry.
 *
 * Listings and reads find the differences, and `store-evidence.ts` proves them. Without a quorum nothing is
 * entered, and nobody waits. Which version a reader gets does not depend on that (`record-test.ts`).
 */
import { within } from '../../../base/clock.ts';
import { RingloadError } from '../../../base/errors.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import { CHECKS_FORMAT } from '../../../cluster/state/cluster-format.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import type { ChangeDraft } from '../../../cluster/state/records/changes.ts';
import { activeJobsAround } from '../../../cluster/state/records/loaded-paths.ts';
import { snapshotSetAt } from '../../../cluster/state/snapshots/snapshot-record.ts';
import type { RulesInForce } from '../../../cluster/state/rule-book.ts';
import { isSpared } from '../../../cluster/state/spared-pins.ts';
import { isWithinLimit, pagesOf } from '../../../stores/browse.ts';
import { mountOf } from '../../../stores/path.ts';
import { isOwnFile, kindOf } from '../../../stores/table.ts';
import type { BrowsePage, LinkLimit } from '../../../stores/under-store.ts';
import type { PageRecords } from '../listing/page-records.ts';
import {
  hasSameBytes,
  StoreEvidence,
  type Difference,
  type StoreEvidenceOptions,
} from './store-evidence.ts';

/** A client waits no longer for its differences. They are still entered. */
const WAIT_MAX_MS = 5000;

export interface DifferencesOptions extends StoreEvidenceOptions {
  readonly state: () => ClusterState;
  readonly rules: Pick<RulesInForce, 'explicitFreshnessOf'>;
  readonly hasQuorum: () => boolean;
  /** Resolves when this peer and all current ones have applied the changes. False: no leader has taken them. */
  readonly order: (changes: readonly ChangeDraft[]) => Promise<boolean>;
  readonly onEntered: (changes: readonly ChangeDraft[]) => void;
}

/** A page of the store for a client. */
export interface ListedPage extends LinkLimit {
  readonly page: BrowsePage;
  readonly mount: string;
  /** As {@link Differences.horizonAt} gave it before the request. */
  readonly horizon: number;
  /** As `StoreStates.stamp` gave it then. */
  readonly askedMs: number;
}

export class Differences {
  readonly evidence: StoreEvidence;
  readonly #options: DifferencesOptions;
  /** By path. */
  readonly #entering = new Map<string, Promise<boolean>>();
  /** Entries for which a client has stopped waiting. */
  #overdueCount = 0;

  constructor(options: DifferencesOptions) {
    this.#options = options;
    this.evidence = new StoreEvidence(options);
  }

  /** Whether the loaded files at the path follow the store. Live stores have a freshness. */
  follows(path: string): boolean {
    const { state, rules } = this.#options;
    return (
      state().format >= CHECKS_FORMAT &&
      !isSpared(state(), path) &&
      kindOf(path)?.revisionOf === undefined &&
      !isOwnFile(path) &&
      rules.explicitFreshnessOf(path) === undefined &&
      !snapshotSetAt(state(), path)
    );
  }

  /** A record with a higher number may know a later state of the store than a request that leaves now. */
  horizonAt(path: string): number {
    const state = this.#options.state();
    return Math.min(state.changes.last, ...passesAround(state, path).map((first) => first - 1));
  }

  /** Enters what a page contradicts. Never rejects. @returns the paths of the page's objects that were entered */
  async inPage(listed: ListedPage, { records, dropped }: PageRecords): Promise<readonly string[]> {
    const { page, mount, horizon } = listed;
    const { stores, list } = this.#options;
    const isOlder = (record: FileRecord): boolean =>
      Math.max(record.loadNumber ?? 0, record.afterChange ?? 0) <= horizon &&
      mountOf(record.path, stores.mounts) === mount &&
      isWithinLimit(record, listed) &&
      this.follows(record.path);
    const absent = (all: readonly FileRecord[]): Difference[] =>
      all.filter(isOlder).map((record) => ({ record }));
    const replaced = page.objects.flatMap((object) => {
      const record = records.get(object.path);
      return record && !hasSameBytes(record, object) && isOlder(record) ? { record, object } : [];
    });
    const lacking = kindOf(mount)?.listsPartly ? [] : [...dropped];
    const files = absent(lacking.flatMap(([name, file]) => (name === file.path ? file : [])));
    const groups = lacking.filter(([name, file]) => name !== file.path && isOlder(file));
    if (replaced.length + files.length + groups.length === 0) return [];
    const entered: string[] = [];
    const enter = async (shown: readonly Difference[]): Promise<Difference[]> =>
      this.#enter(await this.evidence.ofPage(shown), horizon);
    await this.#forClient(async () => {
      entered.push(...(await enter(replaced)).map(({ record }) => record.path));
      await enter(files);
      for (const [root] of groups.filter(([name]) => name.endsWith('/')))
        for await (const below of pagesOf((after) => list({ root, after, limit: Infinity })))
          await enter(absent(below.files));
    });
    return entered;
  }

  /** The store has refused a reader this loaded version. Never rejects. @returns whether that was entered */
  async inRead(record: FileRecord): Promise<boolean> {
    let isEntered = false;
    const { last } = this.#options.state().changes;
    if (!this.follows(record.path)) return false;
    await this.#forClient(async () => {
      isEntered = (await this.#enter(await this.evidence.byName([record]), last)).length > 0;
    });
    return isEntered;
  }

  /** A lookup has found other bytes. Never rejects. @param afterChange the log had this change before it */
  inLookup(difference: Difference, afterChange: number): Promise<void> {
    return this.#forClient(() => this.#enter([difference], afterChange));
  }

  /** @throws no_leader */
  async #enter(found: Difference[], afterChange: number): Promise<Difference[]> {
    const { order, onEntered } = this.#options;
    // A record with the store's version has to stay, or readers would take its bytes for the new ones.
    const proved = found.filter(({ record, object }) => record.version !== object?.version);
    const drafts = proved
      .filter(({ record: { path } }) => !this.#entering.has(path) && this.follows(path))
      .map((difference) => this.#draftOf(difference, afterChange));
    if (drafts.length > 0) {
      const ordered = order(drafts).finally(() => {
        for (const { path } of drafts) this.#entering.delete(path);
      });
      for (const { path } of drafts) this.#entering.set(path, ordered);
      onEntered(drafts);
    }
    const awaited = new Set(proved.flatMap(({ record }) => this.#entering.get(record.path) ?? []));
    if ((await Promise.all(awaited)).includes(false))
      throw new RingloadError('no_leader', 'no leader has taken the changes of the store');
    return proved;
  }

  async #forClient(work: () => Promise<unknown>): Promise<void> {
    const { hasQuorum, clock } = this.#options;
    if (this.#overdueCount > 0 || !hasQuorum()) return;
    const ended = Promise.allSettled([work()]);
    if (await within(clock, WAIT_MAX_MS, ended)) return;
    this.#overdueCount++;
    void ended.then(() => this.#overdueCount--);
  }

  #draftOf({ record, object }: Difference, afterChange: number): ChangeDraft {
    const { path, version, loadNumber = 0 } = record;
    const file = object
      ? { sizeBytes: object.sizeBytes, version: object.version, mtimeMs: object.mtimeMs }
      : null;
    const ahead = passesAround(this.#options.state(), path).filter((first) => first > loadNumber);
    return {
      kind: file ? 'write' : 'delete',
      path,
      version,
      isSeen: true,
      ...(ahead.length > 0 && { knownTo: Math.min(...ahead) }),
      result: { afterChange, file, wasLoaded: true },
    };
  }
}

/** The numbers of the first passes of the running loads. */
function passesAround(state: ClusterState, path: string): number[] {
  return activeJobsAround(state, path).flatMap(({ numbers }) => numbers?.first ?? []);
}
