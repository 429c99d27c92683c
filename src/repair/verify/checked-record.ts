/** Records under verification: every home has to have the newest one of its file. */
import { gather } from '../../base/calls/peer-call.ts';
import { groupBy } from '../../base/collections/group-by.ts';
import type { PeerId } from '../../base/ids.ts';
import { isSameContent, type FileRecord } from '../../cache/file-catalog.ts';
import { sendOrders } from '../copy-orders.ts';
import type { DifferenceLog } from './difference-log.ts';
import type { KnownFile } from './merged-catalogue.ts';
import type { VerifyNetwork, VerifyPlacement } from './verify-network.ts';

export interface CheckedRecord {
  readonly file: KnownFile;
  readonly record: FileRecord;
  readonly homes: readonly PeerId[];
  readonly findings: DifferenceLog;
}

interface Options {
  readonly network: VerifyNetwork;
  readonly placement: VerifyPlacement;
  readonly repair: boolean;
  /** Peers whose catalogues could not be read. */
  readonly unread: ReadonlySet<PeerId>;
  /** How many of the sound records of a file count in the sums. */
  readonly summed: (soundCount: number, homes: readonly PeerId[]) => number;
}

/** Restores what homes lack, if that is wanted, and adds the results to the findings. */
export async function checkRecords(
  records: readonly CheckedRecord[],
  { network, placement, repair, unread, summed }: Options,
): Promise<void> {
  const restored = new Set<string>();
  // A listing alone does not prove that a snapshot had the file: `lost-names.ts` brings such a record back.
  const proven = records.filter(({ file, record }) => file.records.size > 0 || !record.space);
  const byHome = groupBy(repair ? proven : [], lackingHomesOf);
  await gather([...byHome.keys()].filter(placement.isReachable), (home) =>
    sendOrders(
      (byHome.get(home) ?? []).map(({ record }) => record),
      (open) => network.restoreRecords(home, open),
      ({ path }, isStored) => isStored && restored.add(`${home} ${path}`),
    ),
  );
  for (const checked of records) {
    const { file, record, homes, findings } = checked;
    const source = file.records.size > 0 ? 'from-peer' : 'from-ufs';
    let soundCount = homes.length;
    for (const peerId of lackingHomesOf(checked)) {
      const absence = unread.has(peerId) ? 'unreachable' : 'missing';
      const kind = file.records.has(peerId) ? 'other-version' : absence;
      const repaired = restored.has(`${peerId} ${record.path}`) ? source : 'no';
      if (repaired === 'no') soundCount -= 1;
      findings.differ({ path: record.path, peerId, kind, ...(repair && { repaired }) });
    }
    for (let copy = summed(soundCount, homes); copy > 0; copy -= 1) findings.addRecord(record);
  }
}

function lackingHomesOf({ file, record, homes }: CheckedRecord): PeerId[] {
  return homes.filter((home) => {
    const known = file.records.get(home);
    return !known || !isSameContent(known, record);
  });
}
