/** The data directory as a whole. */
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { PeerId } from '../base/ids.ts';
import { writeIdentity } from '../cluster/membership/io/identity.ts';

/** The records of a guest must never pass for those of a member, which repair hands on. */
export function catalogFolder(dataDir: string, isGuest = false): string {
  return join(dataDir, isGuest ? 'guest-catalog' : 'catalog');
}

/** Removes all that the directory has, for a peer that has an id already, and no cluster. */
export async function resetDataDir(dataDir: string, peerId: PeerId): Promise<void> {
  await rm(dataDir, { recursive: true, force: true });
  await mkdir(dataDir, { mode: 0o700 });
  await writeIdentity(dataDir, { peerId, generation: 1 });
}
