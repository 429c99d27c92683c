/** A data directory for a peer that has an id already, and no cluster. */
import { mkdir, rm } from 'node:fs/promises';
import type { PeerId } from '../base/ids.ts';
import { writeIdentity } from '../cluster/membership/io/identity.ts';

/** Removes all that the directory has. */
export async function resetDataDir(dataDir: string, peerId: PeerId): Promise<void> {
  await rm(dataDir, { recursive: true, force: true });
  await mkdir(dataDir, { mode: 0o700 });
  await writeIdentity(dataDir, { peerId, generation: 1 });
}
