/** How many members may be away before the others cannot tell whether a file was loaded. Pure. */
import type { PeerId } from '../../../base/ids.ts';
import { holdingOf, missedBy, type HoldingState } from '../../../cluster/state/records/holdings.ts';
import { provedLoadOf, recordsAround } from '../../../cluster/state/records/loaded-paths.ts';
import type { SnapshotRecord } from '../../../cluster/state/records/snapshot-record.ts';

export interface RecordCover {
  /** Each record is in at least so many catalogues, witnesses aside. */
  readonly copyCount: number;
  /** A record with one copy has a witness. */
  readonly isWitnessed: boolean;
  /** Members that may have had records, even if they have left the ring since. */
  readonly holders: readonly PeerId[];
  /** A catalogue that was repaired since this pass may lack some. */
  readonly pass: number;
}

/** Of all loads around the file. Undefined: an earlier loss has left gaps. */
export function coverOfLoads(state: HoldingState, path: string): RecordCover | undefined {
  const loads = recordsAround(state, path);
  const holdings = loads.map((load) => holdingOf(load, state));
  if (holdings.some(({ loss }) => loss?.isUnproved)) return undefined;
  return {
    copyCount: Math.min(...holdings.map(({ copyCount }) => copyCount)),
    isWitnessed: holdings.every(({ isWitnessed }) => isWitnessed === true),
    holders: loads.flatMap((load) => missedBy(load, state)),
    pass: provedLoadOf(state, path)?.number ?? 0,
  };
}

/** Undefined: the state has forgotten the job that made the snapshot. */
export function coverOfSnapshot(
  { jobs, members }: HoldingState,
  { jobId }: SnapshotRecord,
): RecordCover | undefined {
  const { checkpoint, numbers, state } = jobs.get(jobId) ?? {};
  if (!checkpoint || state !== 'SUCCEEDED') return undefined;
  const down = [...members.values()].flatMap((it) => (it.state === 'down' ? it.id : []));
  return {
    copyCount: 1,
    isWitnessed: checkpoint.isWitnessed === true,
    holders: [...(Object.keys(checkpoint.expected) as PeerId[]), ...down],
    pass: numbers?.first ?? 0,
  };
}

/** Whether some other member knows of each record. A second member that is away may be the witness of the first. */
export function isCovered({ copyCount, isWitnessed }: RecordCover, awayCount: number): boolean {
  return awayCount < copyCount || (awayCount === 1 && isWitnessed);
}
