/** Sums over the copies of segments and records. A segment on two peers counts twice. */
import { count, counts, text, type ObjectOf, type Schema } from '../json-schema.ts';

const digest: Schema<string> = {
  ...text,
  pattern: '^[0-9a-f]{16}$',
  description: 'sum modulo 2^64 of identities',
};

export const copySums = {
  ...counts('segmentCount', 'bytes'),
  digest,
  recordCount: count,
  recordDigest: digest,
};
export type CopySums = ObjectOf<typeof copySums>;
