/** Reads a file at a simulated peer as a serving thread does: by the shared record, and else by the main thread. */
import type { Clock } from '../../../src/base/clock.ts';
import { watchCutOff } from '../../../src/base/http/cut-off.ts';
import { MIB } from '../../../src/base/units.ts';
import { SharedRecords, type FoundRecord } from '../../../src/cache/index/shared-records.ts';
import type { WantedPart, OpenRange } from '../../../src/read/engine/door.ts';
import type { MarkedFile } from '../../../src/read/engine/records/store-lookups.ts';
import { ANYONE } from '../../../src/read/rights/principal.ts';
import { readRange } from '../../support/read-range.ts';
import type { Services } from './sim-process.ts';
import type { FileRecord } from '../../../src/cache/file-catalog.ts';

/** The memory of the serving threads, with a wait that passes in virtual time. */
export class SimRecords extends SharedRecords {
  #isUsed = false;
  #onUse: (() => void) | undefined;

  constructor(clock: Clock) {
    super(MIB, () => clock.nowMs());
  }

  override findWhole(path: string, view?: string): FoundRecord | undefined {
    this.#isUsed = true;
    this.#onUse?.();
    return super.findWhole(path, view);
  }

  override async untilUsed(): Promise<void> {
    if (!this.#isUsed) await new Promise<void>((resolve) => (this.#onUse = resolve));
    this.#isUsed = false;
  }
}

type Reading = Pick<Services, 'records' | 'reader'>;

export async function statAsThread(
  { records, reader }: Reading,
  path: string,
): Promise<FileRecord> {
  return records.find(path) ?? reader.stat(path);
}

export function readAsThread(
  { records, reader }: Reading,
  path: string,
  part?: WantedPart,
): Promise<OpenRange> {
  let shared = records.find(path);
  const find = async (): Promise<MarkedFile> => {
    const record = shared;
    shared = undefined;
    return record ? { source: 'catalog', ...record } : reader.find(path);
  };
  // The reads of a named reader count as handed out.
  const open: typeof reader.open = (file, range) => reader.open(file, range, ANYONE.name);
  return readRange({ find, open }, path, part);
}

/** The returned function tells whether a thread marks its response as that of a cut-off peer. */
export function watchThreadCutOff({ records }: Reading): () => boolean {
  return watchCutOff(() => records.cutOffPhase);
}
