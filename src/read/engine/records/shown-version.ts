/**
 * Compares the version that readers get with the one that the store has, for a change that is about to take or
 * destroy the latter. It asks the store only if the cluster keeps readers on a version of its own.
 *
 * A write that is under way is left out of account: it may yet be refused, and readers then go back.
 */
import { isLaterTime } from '../../../base/model/file-time.ts';
import type { Freshness } from '../../../base/model/path-rule.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import { mayBeSelected } from '../../../cluster/state/records/guests.ts';
import { recordsAround } from '../../../cluster/state/records/loaded-paths.ts';
import type { UfsObject } from '../../../stores/under-store.ts';
import { decide } from '../../../versions/decide.ts';
import type { AbsentRecords } from './absent-records.ts';
import type { SearchResult } from './record-search.ts';

/** What readers get: the store's state, an older version, a file that the store has deleted, or none of its object. */
export type Shown = 'stored' | 'older' | 'deleted' | 'none';

/** Null: the store has no such object. */
export type LookUp = () => Promise<UfsObject | null>;

export interface ShownVersion {
  readonly shown: Shown;
  /** With `older`: the members that respond cannot tell whether there is such a version. */
  readonly isUnsure?: boolean;
  /** Absent if the store was not asked. */
  readonly stored?: UfsObject | null;
  /** Of the older version, if that is known. */
  readonly sizeBytes?: number | undefined;
  /** The snapshot directory whose snapshot readers get. */
  readonly root?: string;
  /**
   * Present if single peers may serve another version: one that they have seen within this time under a freshness
   * rule, or a guest's copy of what the ring has lost.
   */
  readonly maxAgeMs?: number;
}

export interface ShownVersionParts {
  readonly freshness: Freshness | undefined;
  readonly state: ClusterState | undefined;
  /** Finds the record of a load, unless a change that has ended has overtaken it. */
  readonly search: () => Promise<SearchResult>;
  readonly absent: Pick<AbsentRecords, 'of' | 'rulesOut'>;
  /** The version that the first home keeps of a file that was read through. */
  readonly remembered: () => Promise<FileRecord | undefined>;
}

const AS_STORED: ShownVersion = { shown: 'stored' };

/** Outside snapshots. @throws as `lookUp` */
export async function shownVersionOf(
  parts: ShownVersionParts,
  path: string,
  lookUp: LookUp,
): Promise<ShownVersion> {
  const { freshness, state, search, absent, remembered } = parts;
  const maxAgeMs = typeof freshness === 'object' ? freshness.revalidateAfterMs : undefined;
  const decision = decide({ freshness });
  if (decision === 'bypass' || maxAgeMs === 0) return AS_STORED;
  const { record, wasSilent } = await search();
  if (maxAgeMs !== undefined) {
    const stored = await lookUp();
    const isLoaded = stored?.version === record?.version;
    return { shown: 'stored', stored, ...(stored && !isLoaded && { maxAgeMs }) };
  }
  if (record) return compared(record, await lookUp());
  if (state && (await absent.of([{ path }], wasSilent)).has(path)) {
    const stored = await lookUp();
    const other = stored && (await absent.of([stored], wasSilent)).get(path);
    if (!other) return { shown: 'stored', stored };
    if (other.isWitnessed) return { shown: 'older', stored };
    const times = recordsAround(state, path).map(({ proof }) => proof?.submittedMs ?? 0);
    const loadedAtMs = other.away === 'unknown' ? Math.min(...times) : -Infinity;
    const view = besideUnknown(stored, loadedAtMs);
    if (!view.isUnsure || !(await absent.rulesOut(path, wasSilent))) return view;
    return { shown: 'stored', stored };
  }
  const kept = decision === 'remember' ? await remembered() : undefined;
  if (kept) return compared(kept, await lookUp());
  if (!mayBeSelected(state?.guests, path)) return AS_STORED;
  return { shown: 'stored', stored: await lookUp(), maxAgeMs: 0 };
}

export function compared(
  { version, sizeBytes }: Pick<FileRecord, 'version' | 'sizeBytes'>,
  stored: UfsObject | null,
): ShownVersion {
  if (!stored) return { shown: 'deleted', stored };
  // Two empty versions have the same bytes.
  const isSame = sizeBytes === stored.sizeBytes && (version === stored.version || sizeBytes === 0);
  return isSame ? { shown: 'stored', stored } : { shown: 'older', stored, sizeBytes };
}

/** No member that responds knows the loaded version. An object that is later than its load may hide behind it. */
export function besideUnknown(stored: UfsObject | null, loadedAtMs: number): ShownVersion {
  const isLater = stored && isLaterTime(stored.mtimeMs, loadedAtMs);
  return isLater ? { shown: 'older', isUnsure: true, stored } : { shown: 'stored', stored };
}
