/**
 * Checks the records that this peer doubts. It asks other peers first, which works without the store, and
 * asks the store about the remaining records. It loads nothing. `fate.ts` has the rule, and each caller
 * stores the results.
 */
import { withTimeout, type Clock } from '../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { isGuestId, type PeerId } from '../../base/ids.ts';
import { forEachAtOnce } from '../../base/limits/work-limit.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { LoadMark } from '../../cluster/state/records/load-marks.ts';
import { provedLoadOf } from '../../cluster/state/records/loaded-paths.ts';
import { snapshotSetAt } from '../../cluster/state/snapshots/snapshot-record.ts';
import { isSpared } from '../../cluster/state/spared-pins.ts';
import { Absences } from '../../stores/absence.ts';
import { isAtOrBelow } from '../../stores/path.ts';
import type { UfsObject, UnderStores } from '../../stores/under-store.ts';
import type { ChangesInForce } from '../changes-in-force.ts';
import { recordsInForce, type RingSearch } from '../loads/records-near.ts';
import { fateByPeers, fateByStore, type DoubtCause, type Facts, type Stored } from './fate.ts';
import type { ReplicatedState } from '../../cluster/membership/consensus/replicated-state.ts';
import { changesAt } from '../../cluster/state/records/change-search.ts';

type Records = readonly FileRecord[];

export interface RecordCheckerOptions extends RingSearch {
  readonly self: PeerId;
  readonly changes: ChangesInForce;
  readonly state: ReplicatedState;
  readonly stores: UnderStores;
  /** Undefined: the file does not exist. @throws when the store does not respond */
  readonly objectAtStore: (path: string) => Promise<UfsObject | undefined>;
  readonly clock: Clock;
}

export interface CheckedRecords {
  /** Records of other peers that replace those of this peer. */
  readonly taken: FileRecord[];
  /** The paths whose records stay, each with the store's object if the store has sent one. */
  readonly staying: Map<string, UfsObject | undefined>;
  readonly going: FileRecord[];
}

export interface Check {
  readonly cause: DoubtCause;
  /** An empty text stands for all mounts. */
  readonly roots: Iterable<string>;
  /** The records to check. */
  readonly pagesBelow: (root: string) => AsyncIterable<Records> | Iterable<Records>;
  readonly marksOver: (record: FileRecord) => readonly Pick<LoadMark, 'filters' | 'keeps'>[];
  /** Stores the results of one page. Records that have to wait are not among them. */
  readonly settle: (findings: CheckedRecords, isHeldUp: boolean) => Promise<void>;
}

/** Why records of a check have to wait. */
interface Obstacles {
  first?: RingloadError;
  storeFailureCount: number;
}

/** The number of lookups at a time. After as many failures, a check stops asking the store. */
const PARALLEL_COUNT = 16;
const LOOKUP_TIMEOUT_MS = 20_000;

export class RecordChecker {
  readonly #options: RecordCheckerOptions;
  readonly #closed = new AbortController();

  constructor(options: RecordCheckerOptions) {
    this.#options = options;
  }

  close(): void {
    this.#closed.abort(new RingloadError('cancelled', 'this peer is shutting down'));
  }

  /** Decides all records that can be decided now. @throws the reason why the others have to wait */
  async run(check: Check): Promise<void> {
    const obstacles: Obstacles = { storeFailureCount: 0 };
    const roots = new Set(check.roots);
    for (const root of roots.has('') ? [''] : roots) {
      for await (const page of check.pagesBelow(root)) {
        const findings = await this.#find(check, root, page, obstacles);
        this.#closed.signal.throwIfAborted();
        await check.settle(findings, obstacles.first !== undefined);
      }
    }
    if (obstacles.first) throw obstacles.first;
  }

  async #find(
    check: Check,
    root: string,
    page: Records,
    obstacles: Obstacles,
  ): Promise<CheckedRecords> {
    const findings: CheckedRecords = { taken: [], staying: new Map(), going: [] };
    if (page.length === 0) return findings;
    const paths = page.map(({ path }) => path);
    const unheard = new Set<string>();
    const atPeers = await recordsInForce(this.#options, paths, unheard);
    const lookUp = this.#lookUpFor(check.cause, root);
    const askStore = async (path: string): Promise<Stored | undefined> => {
      if (obstacles.storeFailureCount >= PARALLEL_COUNT || this.#closed.signal.aborted) return;
      return lookUp(path).catch((thrown: unknown) => {
        obstacles.first ??= toRingloadError(thrown);
        obstacles.storeFailureCount++;
        return undefined;
      });
    };
    await forEachAtOnce(page, PARALLEL_COUNT, async (record) => {
      const { path } = record;
      const other = atPeers.get(path);
      const facts = {
        ...this.#factsOf(check, record),
        other,
        hasSilentPeer: unheard.has(path),
      };
      const byPeers = fateByPeers(facts);
      const stored = byPeers ? undefined : (this.#seenAs(check, record) ?? (await askStore(path)));
      const fate = stored ? fateByStore(facts, stored) : byPeers;
      if (fate === 'replaced' && other) findings.taken.push(other);
      if (fate === 'stays')
        findings.staying.set(path, typeof stored === 'object' ? stored : undefined);
      if (fate === 'goes') findings.going.push(record);
      if (fate === 'waits')
        obstacles.first ??= new RingloadError(
          'peer_unreachable',
          `a member that may have the metadata of ${path} does not respond`,
        );
    });
    return findings;
  }

  /** A check and a running load have both found this version, so the store need not be asked a third time. */
  #seenAs({ cause }: Check, record: FileRecord): UfsObject | undefined {
    const { changes } = this.#options;
    const { path, version, loadNumber = 0, afterChange = 0 } = record;
    const { number = 0, knownTo = Infinity, result } = changesAt(changes.log, path).at(-1) ?? {};
    const isOnlyDoubt =
      cause === 'change' &&
      number > afterChange &&
      number === changes.numberOf(path) &&
      !changes.isBehind(record);
    const file = isOnlyDoubt && loadNumber >= knownTo ? result?.file : undefined;
    return file?.version === version ? { path, ...file } : undefined;
  }

  #factsOf(
    { cause, marksOver }: Check,
    record: FileRecord,
  ): Omit<Facts, 'other' | 'hasSilentPeer'> {
    const { self, changes, state } = this.#options;
    const { path, afterFree = 0 } = record;
    return {
      record,
      cause,
      isGuest: isGuestId(self),
      isOvertaken: changes.isOvertaken(record),
      isCovered: snapshotSetAt(state.current, path) !== undefined,
      isPinned: () => isSpared(state.current, path),
      isStillLoaded: () =>
        (provedLoadOf(state.current, path)?.proof.lastFree ?? Infinity) <= afterFree,
      passesOver: (file) => marksOver(record).filter((mark) => changes.loadMarks.takes(mark, file)),
    };
  }

  /**
   * After a change, the store is asked as a read would ask it. Otherwise it is asked by a listing, as the
   * missed load would have done.
   */
  #lookUpFor(cause: DoubtCause, root: string): (path: string) => Promise<Stored> {
    const { objectAtStore, stores, clock } = this.#options;
    if (cause === 'change') return async (path) => (await objectAtStore(path)) ?? 'absent';
    const objects = new Map<string, UfsObject>();
    const absences = new Absences(async (request) => {
      const page = await withTimeout(clock, LOOKUP_TIMEOUT_MS, (signal) =>
        stores.storeOf(request.root).list(request, signal),
      );
      for (const object of page.objects) objects.set(object.path, object);
      return page;
    });
    return async (path) => {
      const top = root || stores.mounts.find((mount) => isAtOrBelow(mount, path));
      try {
        const evidence = top ? await absences.evidenceOf(path, top) : 'unproved';
        if (evidence === 'emptied') return 'unproved';
        return evidence === 'present' ? (objects.get(path) ?? 'unproved') : evidence;
      } catch (thrown) {
        const { code, retryable } = toRingloadError(thrown);
        if (retryable || code === 'ufs_credentials') throw thrown;
        return 'refused';
      }
    };
  }
}
