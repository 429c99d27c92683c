/**
 * How a member checks its records that are behind. It first takes the records of the peers that were there,
 * which needs no store. For the remaining files it asks the store, and does what the missed passes would have
 * done, except that it loads nothing.
 */
import type { Call } from '../../base/calls/peer-call.ts';
import { withTimeout, type Clock } from '../../base/clock.ts';
import { toRingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import { forEachAtOnce } from '../../base/limits/work-limit.ts';
import type { Owners } from '../../base/model/placement.ts';
import type { FileRecord, ScanRequest } from '../../cache/file-catalog.ts';
import { Absences } from '../../stores/absence.ts';
import type { UfsObject, UnderStores } from '../../stores/under-store.ts';
import type { ChangesInForce } from '../changes-in-force.ts';
import type { SweptCatalog } from '../swept-catalog.ts';
import type { MarkTable } from './mark-table.ts';
import { recordsNear } from './records-near.ts';

type Records = readonly FileRecord[];

export interface MarkCheckOptions {
  readonly self: PeerId;
  readonly changes: ChangesInForce;
  readonly catalog: Pick<SweptCatalog, 'revise'>;
  /** As `judgedCalls` gives them. */
  readonly calls: {
    readonly records: Call<readonly string[], Records>;
    /** Also has the files that were read through. */
    readonly deletedCandidates: Call<ScanRequest, Records>;
  };
  /** Stores those records that are newer than the own ones. */
  readonly take: (records: Records) => Promise<unknown>;
  /** Removes these versions through the log, so that a member which is away brings back no other old one. */
  readonly remove: (records: Records) => Promise<void>;
  readonly isPinned: (path: string) => boolean;
  readonly placement: () => Owners;
  readonly stores: UnderStores;
  readonly clock: Clock;
}

type Finding = 'stays' | 'goes';

const PAGE_MAX_COUNT = 256;
const PARALLEL_COUNT = 16;
const LOOKUP_TIMEOUT_MS = 20_000;

export class MarkCheck {
  readonly #options: MarkCheckOptions;
  readonly #marks: MarkTable;
  readonly #signal: AbortSignal;

  constructor(options: MarkCheckOptions, signal: AbortSignal) {
    this.#options = options;
    this.#marks = options.changes.loadMarks;
    this.#signal = signal;
  }

  /** Resolves when the marks at its creation doubt no record here. @throws when a peer or the store fails */
  async run(): Promise<void> {
    const { changes, calls, placement, take } = this.#options;
    for await (const { records } of this.#behind()) {
      const { found } = await recordsNear(
        calls.records,
        placement(),
        records.map(({ path }) => path),
      );
      await take(found.flatMap(({ record }) => (changes.doubts(record) ? [] : record)));
    }
    for await (const { root, records } of this.#behind()) await this.#askStore(root, records);
  }

  async *#behind(): AsyncGenerator<{ readonly root: string; readonly records: Records }> {
    const { self, calls, stores } = this.#options;
    const roots = new Set(this.#marks.of(self).flatMap(({ paths }) => paths));
    for (const root of roots.has('') ? stores.mounts : roots) {
      let page: Records = [];
      do {
        this.#signal.throwIfAborted();
        page = await calls.deletedCandidates.ask(self, {
          root,
          after: page.at(-1)?.path,
          limit: PAGE_MAX_COUNT,
        });
        const records = page
          .map(({ space: _, ...record }) => record)
          .filter((record) => this.#marks.isBehind(self, record));
        if (records.length > 0) yield { root, records };
      } while (page.length === PAGE_MAX_COUNT);
    }
  }

  async #askStore(root: string, records: Records): Promise<void> {
    const { self, changes, catalog, remove, stores, clock } = this.#options;
    const objects = new Map<string, UfsObject>();
    const absences = new Absences(async (request) => {
      const page = await withTimeout(clock, LOOKUP_TIMEOUT_MS, (signal) =>
        stores.storeOf(request.root).list(request, signal),
      );
      for (const object of page.objects) objects.set(object.path, object);
      return page;
    });
    const findings = new Map<string, Finding>();
    await forEachAtOnce(records, PARALLEL_COUNT, async (record) => {
      const { path } = record;
      const finding = await absences
        .evidenceOf(path, root)
        .then(
          (evidence) =>
            evidence === 'unproved' ? 'stays' : this.#findingOf(record, objects.get(path)),
          findingOfFailure,
        );
      findings.set(path, finding);
    });
    this.#signal.throwIfAborted();
    const outdated = records.filter(({ path }) => findings.get(path) === 'goes');
    if (outdated.length > 0) await remove(outdated);
    await catalog.revise([...findings.keys()], (record) => {
      const over = this.#marks.over(self, record);
      const stays = over.length === 0 || findings.get(record.path) === 'stays';
      return stays ? changes.confirmed(record, over) : undefined;
    });
  }

  #findingOf(record: FileRecord, object: UfsObject | undefined): Finding {
    const { self, isPinned } = this.#options;
    if (object?.version === record.version) return 'stays';
    const passes = this.#marks
      .over(self, record)
      .filter((mark) => this.#marks.takes(mark, object ?? record));
    if (object) return passes.length > 0 ? 'goes' : 'stays';
    const isKept = passes.every(
      ({ keeps }) => keeps === 'all' || (keeps === 'pinned' && isPinned(record.path)),
    );
    return isKept ? 'stays' : 'goes';
  }
}

/** A record that the store will never confirm is given up. @throws a failure that may end */
function findingOfFailure(thrown: unknown): Finding {
  const { code, retryable } = toRingloadError(thrown);
  if (retryable || code === 'ufs_credentials') throw thrown;
  return 'goes';
}
