/**
 * Why the cluster state names the members that have missed a load. The state is bounded, so a mark is often wider
 * than the files of its load, and must then concern no other member. The files are immutable, so no test against the
 * store hides a mistake.
 */
import test, { type ExecutionContext } from 'ava';
import { RECENT_MAX_COUNT } from '../../../src/cluster/state/apply/apply-change.ts';
import { JOB_LIMITS, UNPINNED_INDEX } from '../../../src/load/job/spec/spec.ts';
import { DEFAULT_TUNING } from '../../../src/raft/options.ts';
import { inCampaign } from '../../support/campaign.ts';
import { MOUNT } from '../cluster/sim-ufs.ts';
import { CONFIG, type FleetPeer } from './fleet-peer.ts';
import { open, ROOT, type Scene } from './guest-scene.ts';

const ONE_COPY = { hasOneCopy: true } as const;
const SNAPSHOT_EVERY_COUNT = 100;

function putFiles({ world }: Scene, directory: string, length: number): string[] {
  const paths = Array.from({ length }, (_, at) => `${directory}/${at}`);
  for (const path of paths) world.ufs.put(path, Buffer.of(1));
  return paths;
}

/** Gives a follower, and a file of which it has the only copy. */
async function afterLoad(t: ExecutionContext) {
  const raft = { ...CONFIG.raft, snapshotEveryEntries: SNAPSHOT_EVERY_COUNT };
  const scene = await open(t, { ...CONFIG, raft });
  await scene.turnChecksOff();
  const paths = putFiles(scene, ROOT, 30);
  await scene.load(ONE_COPY);
  const holder = scene.peers.find((peer) => peer !== scene.leader)!;
  return { scene, holder, path: (await holder.catalog.getAll(paths)).find(Boolean)!.path };
}

/** Loads an index file with more lines than the state takes. */
async function loadLongIndex(scene: Scene, ...lines: string[]) {
  const files = putFiles(scene, `${MOUNT}/other`, JOB_LIMITS.pathsMaxCount + 1);
  const path = `${MOUNT}/index`;
  scene.world.ufs.put(path, Buffer.from([...lines, ...files].join('\n')));
  return (await scene.load({ ...ONE_COPY, path, index: UNPINNED_INDEX })).state;
}

async function bringBack(scene: Scene, away: FleetPeer): Promise<void> {
  await scene.restart(away);
  await scene.pass(20_000);
}

test.serial(
  'missed loads: a deleted file is gone before its holder knows of the load',
  async (t) => {
    const { scene, holder, path } = await afterLoad(t);
    const other = scene.peers.find((peer) => peer !== holder && peer !== scene.leader)!;
    await scene.kill(holder);
    scene.world.ufs.delete(path);
    t.is((await scene.load(ONE_COPY)).state, 'SUCCEEDED');
    scene.cutOff = { address: holder.address, but: other.address };
    await scene.restart(holder);
    await scene.until('the link', () =>
      other.services!.cluster.ring.readPlacement().isReachable(holder.id),
    );
    await t.throwsAsync(scene.read(other, path), { code: 'ufs_not_found' });
    t.deepEqual(holder.services!.cluster.state.current.loadMarks, []);
  },
);

test.serial('missed loads: a file that is deleted in a directory of a long index', async (t) => {
  const { scene, holder, path } = await afterLoad(t);
  await scene.kill(holder);
  scene.world.ufs.delete(path);
  t.is(await loadLongIndex(scene, ROOT), 'SUCCEEDED');
  await bringBack(scene, holder);
  for (const peer of scene.peers)
    await t.throwsAsync(scene.read(peer, path), { code: 'ufs_not_found' });
});

test.serial('missed loads: a deleted file beside those of a long index stays', async (t) => {
  const { scene, path } = await afterLoad(t);
  scene.world.ufs.delete(path);
  t.is(await loadLongIndex(scene, ...putFiles(scene, `${MOUNT}/more`, 1)), 'SUCCEEDED');
  await scene.pass(20_000);
  for (const peer of scene.peers) t.is(await scene.read(peer, path), 1);
});

inCampaign('missed loads: a kept file outlives more new files than the log lists', async (t) => {
  const { scene, holder, path } = await afterLoad(t);
  scene.world.ufs.delete(path);
  await scene.kill(holder);
  for (let at = 0; at <= RECENT_MAX_COUNT; at++)
    scene.world.ufs.put(`${ROOT}/new${at}`, Buffer.of(2));
  t.is((await scene.load({ ...ONE_COPY, keepDeleted: true })).state, 'SUCCEEDED');
  // The member gets a Raft snapshot in place of the entries that it has missed.
  const entries = Array.from(
    { length: DEFAULT_TUNING.keepTailEntries + SNAPSHOT_EVERY_COUNT },
    () => scene.ring.cluster.proposer.commit({ kind: 'job.prune', jobIds: [] }),
  );
  await scene.settle('further entries', Promise.all(entries));
  await bringBack(scene, holder);
  for (const peer of scene.peers) t.is(await scene.read(peer, path), 1);
});
