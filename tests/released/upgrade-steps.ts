/** What the tests of upgrades do to a stage. */
import type { ExecutionContext } from 'ava';
import type { Stage } from '../fault/stage.ts';
import type { Peer } from '../support/peer-process.ts';
import { WRITABLE } from './writes.ts';

export async function replace(t: ExecutionContext, peer: Peer, program: string): Promise<void> {
  t.deepEqual(await peer.stop(60_000), { code: 0, signal: null }, peer.logs());
  peer.program = program;
  await peer.start();
  await peer.waitReady();
}

/** Loads files of one byte into every cache. */
export async function cacheEverywhere(
  { cluster, origin }: Stage,
  names: readonly string[],
): Promise<void> {
  for (const name of names) origin.objects.put(`${WRITABLE}/${name}`, 1);
  const id = await cluster.submit({ path: `s3://origin/${WRITABLE}`, replicas: 3 });
  await cluster.waitForState(id, 'SUCCEEDED');
}
