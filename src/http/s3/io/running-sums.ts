/** Computes the checksums that S3 clients declare, while the bytes are passed on. */
import { ExtraSum } from '../../../base/io/running-sum.ts';
import type { ChecksumName, RunningSum } from '../writes/payload.ts';

export function newRunningSum(name: ChecksumName): RunningSum {
  const sum = new ExtraSum(name);
  return {
    update: (bytes) => {
      sum.update(bytes);
    },
    result: () => Buffer.from(sum.result(), 'hex').toString('base64'),
  };
}
