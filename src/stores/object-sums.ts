/** The checksums and hashes that stores have of whole objects. */
import type { CombinableSum, SumAlgorithm } from '../base/checksums/crc-combine.ts';

/** A checksum or hash of a whole object. */
export interface ObjectSum {
  readonly algorithm: SumAlgorithm;
  /** Lower-case hex digits. */
  readonly value: string;
}

/** A sum that can be computed from the checksums of the object's ranges. */
export interface ObjectChecksum extends ObjectSum {
  readonly algorithm: CombinableSum;
}
