/**
 * Reads a sidecar from start to end in windows of bounded size. It skips a damaged record if a
 * sound one follows. Damage without a sound record after it is the end of the log: an incomplete
 * write.
 */
import {
  RECORD_ALIGNMENT_BYTES,
  RECORD_MAX_BYTES,
  SIDECAR_HEADER_BYTES,
  claimedLength,
  decodeRecord,
  type SidecarRecord,
  type Seal,
} from '../../regions/sidecar-format.ts';
import type { DiskFile } from './disk.ts';

const WINDOW_BYTES = 4 * RECORD_MAX_BYTES;
/** Records that are handed over at once: about a millisecond of work. */
const RECORDS_MAX_COUNT = 512;

export type SidecarSource = Pick<DiskFile, 'read' | 'size'>;

export interface ScannedRecord {
  readonly indexOffset: number;
  readonly indexRecord: SidecarRecord;
}

/**
 * Successive records. They share memory and are valid until the next ones are requested.
 */
export interface ScannedWindow {
  readonly records: readonly ScannedRecord[];
  /**
   * End of the last sound record so far. After the last window this is where the next record is
   * written.
   */
  readonly validEnd: number;
  /** Number of damaged stretches that were skipped so far. */
  readonly damagedCount: number;
}

/**
 * @param from where a record begins; default at the first one
 * @param until where a record ends; default at the end of the file
 */
export async function* scanSidecar(
  file: SidecarSource,
  seal: Seal,
  from = SIDECAR_HEADER_BYTES,
  until?: number,
): AsyncGenerator<ScannedWindow> {
  const sizeBytes = until ?? (await file.size());
  let position = from;
  let validEnd = position;
  let damagedCount = 0;
  let isInDamage = false;
  while (position < sizeBytes) {
    const window = new Uint8Array(Math.min(WINDOW_BYTES, sizeBytes - position));
    const bytes = window.subarray(0, await file.read(window, position));
    const isLast = position + bytes.length >= sizeBytes || bytes.length < window.length;
    let records: ScannedRecord[] = [];
    let at = 0;
    while (at < bytes.length) {
      const length = claimedLength(bytes, at);
      // A record that does not end in this window is read again at the start of the next one.
      const isCut = at + (length ?? RECORD_MAX_BYTES) > bytes.length;
      if (isCut && !isLast && at > 0 && bytes.length - at < RECORD_MAX_BYTES) break;
      const indexRecord =
        length === undefined || isCut
          ? undefined
          : decodeRecord(bytes.subarray(at, at + length), seal);
      if (indexRecord && length !== undefined) {
        if (isInDamage) damagedCount++;
        isInDamage = false;
        records.push({ indexOffset: position + at, indexRecord });
        at += length;
        validEnd = position + at;
        if (records.length === RECORDS_MAX_COUNT) {
          yield { records, validEnd, damagedCount };
          records = [];
        }
      } else {
        isInDamage = true;
        at += RECORD_ALIGNMENT_BYTES;
      }
    }
    position += at;
    yield { records, validEnd, damagedCount };
    if (isLast) return;
  }
}
