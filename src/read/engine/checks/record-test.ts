/**
 * Tests the record of a loaded file before a client gets it (`cache/evidence/store-states.ts`). If this peer lacks
 * the store's word, it takes a page that a keeper has, and else asks the store for the name. No reader waits for
 * a listing. A difference enters the log first, which tells the other peers and outlives a restart.
 *
 * A loaded file is served *untested* while its store is out: away, silent, or refusing the key. So it is after one
 * failed lookup, for that read. But a version that a lookup has contradicted since its load never comes back.
 */
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { StoreStates } from '../../../cache/evidence/store-states.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import type { StoreReach } from '../../../stores/reach.ts';
import type { UfsObject } from '../../../stores/under-store.ts';
import { hasLostValidator } from '../../../stores/validators.ts';
import type { HeadCache } from '../records/head-cache.ts';
import type { Differences } from './differences.ts';
import type { SharedPages } from './shared-pages.ts';
import { hasSameBytes, type StoreEvidence } from './store-evidence.ts';

/** For so long the serving threads go on untested, before a read comes here again. */
const UNTESTED_MS = 1000;

export interface RecordTestOptions {
  readonly states: StoreStates;
  readonly pages: Pick<SharedPages, 'fetch'>;
  readonly differences: Pick<Differences, 'follows' | 'inLookup' | 'inRead'> & {
    readonly evidence: Pick<StoreEvidence, 'meaningOf'>;
  };
  readonly reach: Pick<StoreReach, 'isOut' | 'untilOut'>;
  readonly lastChange: () => number;
  /** As for files that were never loaded. */
  readonly metadataMaxAgeMs?: number;
}

export class RecordTest {
  readonly #options: RecordTestOptions;
  readonly #heads: HeadCache;

  constructor(options: RecordTestOptions, heads: HeadCache) {
    this.#options = options;
    this.#heads = heads;
  }

  /**
   * The store's file if that has other bytes or a later time, and else the record itself.
   * @param share of the bound within which the store has to have been asked
   * @throws ufs_not_found, and ufs_* for a file that the store refuses or has contradicted
   */
  async stateOf(record: FileRecord, share: number): Promise<UfsObject> {
    const { states, pages, differences, reach } = this.#options;
    const { path, loadNumber = 0 } = record;
    if (states.validMs(record, share) > 0 || !differences.follows(path)) return record;
    if (!reach.isOut(path) && !states.isContradicted(record, loadNumber)) {
      await pages.fetch(path, share);
      if (states.validMs(record, share) > 0) return record;
    }
    return reach.isOut(path) ? this.#untested(record, 'store') : this.#byName(record, share);
  }

  async #byName(record: FileRecord, share: number): Promise<UfsObject> {
    const { states, differences, reach, lastChange, metadataMaxAgeMs = 0 } = this.#options;
    const { path, version } = record;
    const boundMs = share * (states.bounds.borderOf(path).boundMs ?? 0);
    const known = this.#heads.peek(path);
    const maxAgeMs = Math.min(
      boundMs,
      known && hasSameBytes(record, known) ? Infinity : metadataMaxAgeMs,
    );
    const limits = { loaded: record };
    const [isAsked, afterChange] = [!this.#heads.has(path, maxAgeMs, limits), lastChange()];
    let object: UfsObject | undefined;
    try {
      object = await reach.untilOut(path, this.#heads.get(path, maxAgeMs, limits));
    } catch (thrown) {
      return this.#withoutObject(record, toRingloadError(thrown), isAsked);
    }
    if (!object) return this.#untested(record, 'store');
    if (hasLostValidator(version, object.version)) return record;
    if (isAsked && !hasSameBytes(record, object))
      await differences.inLookup({ record, object }, afterChange);
    return states.differs(record) || !hasSameBytes(record, object) ? object : record;
  }

  async #withoutObject(
    record: FileRecord,
    error: RingloadError,
    isAsked: boolean,
  ): Promise<FileRecord> {
    const { states, differences, reach } = this.#options;
    const { path } = record;
    if (error.code === 'ufs_credentials') return this.#untested(record, 'store');
    if (error.code !== 'ufs_not_found' && error.code !== 'ufs_forbidden')
      return this.#untested(record, 'read');
    const askedMs = states.stamp();
    const judging = differences.evidence.meaningOf(path, error.code).catch(() => undefined);
    const meaning = (await reach.untilOut(path, judging)) ?? 'present';
    if (meaning === 'unmounted') return record;
    if (meaning === 'refused') throw error;
    if (meaning !== 'absent') return this.#untested(record, meaning === 'out' ? 'store' : 'read');
    if (error.code === 'ufs_forbidden') states.noteAbsent(path, askedMs);
    if (isAsked) await differences.inRead(record);
    if (error.code === 'ufs_not_found') throw error;
    throw new RingloadError('ufs_not_found', `the store has no object ${path}`);
  }

  /** @param scope `store`: so are all its files. @throws ufs_unavailable */
  #untested(record: FileRecord, scope: 'read' | 'store'): FileRecord {
    const { states } = this.#options;
    const { path, loadNumber = 0 } = record;
    const { bounds } = states;
    if (scope === 'store') bounds.setOutUntil(bounds.borderOf(path), states.stamp() + UNTESTED_MS);
    if (!states.isContradicted(record, loadNumber)) return record;
    const message = `the store has replaced or deleted the loaded version of ${path}, and cannot be asked now`;
    throw new RingloadError('ufs_unavailable', message);
  }
}
