/** How the command and the console show a tag. */
import type { SnapshotStatus } from '../../contract/values.ts';

export function tagText({ name, on }: NonNullable<SnapshotStatus['tags']>[number]): string {
  return on ? `${name} on ${on.join(' or ')}` : name;
}
