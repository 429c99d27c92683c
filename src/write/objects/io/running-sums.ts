/** Computes the checksums that clients declare, while the bytes are passed on. */
import { crc32InBase64 } from '../../../base/checksums/crc-combine.ts';
import type { ChecksumName } from '../../../base/checksums/s3-checksums.ts';
import { ExtraSum } from '../../../base/io/running-sum.ts';
import { continueCrc32c } from '../../../cache/io/checksums/folding-memory.ts';
import type { RunningSum } from '../payload.ts';

export function newRunningSum(name: ChecksumName): RunningSum {
  if (name === 'crc32c') {
    let crc = 0;
    return {
      update: (bytes) => void (crc = continueCrc32c(bytes, crc)),
      result: () => crc32InBase64(crc),
    };
  }
  const sum = new ExtraSum(name);
  return {
    update: (bytes) => {
      sum.update(bytes);
    },
    result: () => Buffer.from(sum.result(), 'hex').toString('base64'),
  };
}
