/** How the console names a snapshot. */
import type { SnapshotStatus } from '../../src/contract/values.ts';

export function snapshotText({ id, current, staged, tags = [] }: SnapshotStatus): string {
  const marks = [...(current ? ['current'] : []), ...(staged ? ['staged'] : [])];
  return [id, ...tags.map(({ name }) => name), ...marks].join(', ');
}
