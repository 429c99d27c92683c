/** The ring loses the only records of files that guests go on serving. */
import test from 'ava';
import { FILE_COUNT, open, POOL, ROOT, SEGMENT_COUNT } from './guest-scene.ts';

/** More than a page of a round. */
const MORE_COUNT = 1500;
const ROUND_MS = 75_000;

test.serial('lost records: guests still follow the store, after the loss of a host', async (t) => {
  const scene = await open(t);
  const { ufs } = scene.world;
  const guests = [await scene.guest(), await scene.guest()];
  const more = Array.from({ length: MORE_COUNT }, (_, at) => `${ROOT}/more/${at}`);
  for (const path of more) ufs.put(path, Buffer.alloc(1, 1));
  await scene.load({ replicaCount: 1, hasOneCopy: true, on: POOL });
  for (const { cache } of guests) t.is(cache.usage().segmentCount, SEGMENT_COUNT + MORE_COUNT);

  const lost = scene.peers.slice(0, 3).find((peer) => peer !== scene.leader)!;
  const others = scene.peers.slice(0, 3).filter((peer) => peer !== lost);
  const atOthers = await Promise.all(others.map(({ catalog }) => catalog.getAll(more)));
  const orphans = more.filter((_, at) => atOthers.every((records) => !records[at])).sort();
  const [deleted, unchanged, replaced] = [orphans[0]!, orphans[1]!, orphans.at(-1)!];
  await scene.kill(lost);
  await scene.pass(ROUND_MS);

  scene.put(2);
  ufs.put(replaced, Buffer.alloc(1, 2));
  ufs.delete(deleted);
  await scene.pass(ROUND_MS);
  for (const guest of guests) {
    t.is(await scene.readAll(guest), '2'.repeat(FILE_COUNT));
    t.is(await scene.read(guest, replaced), 2);
    await t.throwsAsync(scene.read(guest, deleted), { code: 'ufs_not_found' });
  }
  ufs.isDead = true;
  for (const guest of guests) t.is(await scene.read(guest, unchanged), 1, 'it keeps the others');
});
