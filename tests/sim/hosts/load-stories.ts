/** What happens to the hosts of a cluster during a load, and what must hold. All follows from the seed. */
import { EVERY_PEER } from '../../../src/base/model/copies.ts';
import type { JobSpec } from '../../../src/load/job/spec/spec.ts';
import { LoadScene } from './load-scene.ts';

const EVERY_MS = 18_000;
const CHANGES_MAX_MS = 300_000;
/** A peer is suspect after 3 s. */
const UNNOTICED_MS = 3500;
const AMPLIFICATION_MAX = 1.1;
/** The first two hosts that die take their segments with them. Then there are spare copies. */
const ONE_COPY_AMPLIFICATION_MAX = 1.3;
/** Units that are open at once. Those of a stop or a death are done again. */
const OPEN_MAX_COUNT = 24;
/** Less than a copy waits for the response of its source. */
const SILENT_COPY_MS = 25_000;

/** The victim is the oldest host, the leader, or any. The load has to end while that goes on. */
async function replaceHosts(
  scene: LoadScene,
  fields: Partial<JobSpec>,
  signal: 'KILL' | 'TERM',
  amplificationMax = AMPLIFICATION_MAX,
): Promise<void> {
  const { chance, world } = scene;
  await scene.form(chance.whole(3, 5));
  await scene.submit(200, 2000, fields);
  const untilMs = world.time.nowMs + CHANGES_MAX_MS;
  let killedMs = world.time.nowMs;
  let count = 0;
  for (; !scene.hasEnded && world.time.nowMs < untilMs; count++) {
    scene.addPeer(scene.living);
    await scene.load(killedMs + EVERY_MS - world.time.nowMs);
    if (scene.job.endedAtMs !== undefined) break;
    const victim =
      chance.pick([scene.living[0], scene.leader(), chance.pick(scene.living)]) ?? scene.living[0]!;
    killedMs = world.time.nowMs;
    if (signal === 'KILL') victim.crash(true);
    else await scene.terminate([victim]);
  }
  scene.expect(
    scene.hasEnded && count >= 3,
    `the load is ${scene.job.state} after ${count} changes`,
  );
  const lostCount = Number(world.time.nowMs - killedMs < UNNOTICED_MS);
  await scene.expectSuccess(lostCount);
  scene.expect(scene.amplification <= amplificationMax, `amplification ${scene.amplification}`);
  if (lostCount >= scene.job.spec.replicaCount && !fields.on) return;
  await scene.expectReadable(chance.pick(scene.living)!);
  await scene.rest();
  await scene.expectVerified();
}

export const LOAD_STORIES = {
  'a load on every peer ends in one pass while hosts are replaced': (scene) =>
    replaceHosts(scene, { replicaCount: scene.chance.whole(1, 2), on: [EVERY_PEER] }, 'KILL'),

  'a load ends in one pass while a host is killed and replaced every 18 s': (scene) =>
    replaceHosts(scene, { replicaCount: 2 }, 'KILL'),

  'a snapshot is made in one pass while a host is stopped or killed every 18 s': (scene) => {
    const fields = {
      replicaCount: scene.chance.whole(2, 3),
      snapshot: true,
      keepSnapshots: 2,
      owner: '',
    } as const;
    return replaceHosts(scene, fields, scene.chance.hit(0.5) ? 'KILL' : 'TERM');
  },

  'a load with one copy ends in one pass while a host is killed and replaced every 18 s': (scene) =>
    replaceHosts(scene, { replicaCount: 1 }, 'KILL', ONE_COPY_AMPLIFICATION_MAX),

  'a death during a load with one copy costs the segments of that host, also after a resume':
    async (scene) => {
      const { chance, world } = scene;
      await scene.form(5);
      await scene.submit(100, 200, { replicaCount: 1 });
      await scene.untilSettled(30);
      await scene.stopAndResume();
      await scene.untilSettled(60);
      const victim = chance.hit(0.5) ? scene.leader()! : chance.pick(scene.living)!;
      const lostCount = victim.running!.cache!.usage().segmentCount;
      victim.crash(true);
      await scene.expectSuccess();
      const again = {
        reads: world.ufs.gets.length - scene.segmentCount,
        tasks: scene.taskCount - scene.segmentCount,
      };
      const text = `${JSON.stringify(again)} more than segments, for ${lostCount} that were lost`;
      scene.expect(Math.max(again.reads, again.tasks) <= lostCount + OPEN_MAX_COUNT, text);
      await scene.expectVerified();
      await scene.expectReadable(chance.pick(scene.living)!);
    },

  'copies that follow the fetches of a host go on soon after it has lost power': async (scene) => {
    await scene.form(4);
    await scene.submit(12, 2000, { replicaCount: 1, on: [EVERY_PEER] });
    await scene.untilSettled(2);
    scene.chance.pick(scene.living.filter((each) => each !== scene.leader()))!.crash(true);
    await scene.load(SILENT_COPY_MS);
    scene.expect(scene.hasEnded, 'the load has waited for the timeouts of its copies');
    await scene.expectSuccess();
  },

  'hosts that join during a load with one copy get their segments, and nothing else moves': async (
    scene,
  ) => {
    await scene.form(3);
    await scene.submit(100, 1000, { replicaCount: 1 });
    await scene.load(20_000);
    await scene.addHost();
    await scene.expectSuccess();
    scene.expect(scene.amplification === 1, `amplification ${scene.amplification}`);
    const copyCount = (await scene.holderCounts()).reduce((sum, count) => sum + count - 1, 0);
    const ownedCount = scene.job.checkpoint!.expected[scene.peers[3]!.id]!.segmentCount;
    scene.expect(
      copyCount > 0 && copyCount <= ownedCount,
      `${copyCount} copies for ${ownedCount} segments`,
    );
    await scene.expectVerified();
  },

  'a load places no copy on a peer that stops, also while that lives on': async (scene) => {
    await scene.form(4);
    await scene.submit(100, 1000, { replicaCount: 2 });
    await scene.load(10_000);
    const peer = scene.chance.pick(scene.living.filter((each) => each !== scene.leader()))!;
    await scene.finish(peer.services!.cluster.stopping.stop(), 'the notice');
    // It finishes the tasks that it has.
    await scene.load(3000);
    const { segmentCount } = peer.running!.cache!.usage();
    await scene.expectSuccess();
    scene.expect(peer.running!.cache!.usage().segmentCount === segmentCount, 'it has got copies');
    scene.expect(!(peer.id in scene.job.checkpoint!.expected), 'the verdict counts its copies');
    await scene.expectVerified();
  },

  'others stand in for a full disk: for the verdict, readers, verification and repair': async (
    scene,
  ) => {
    const { chance } = scene;
    await scene.form(5);
    const [full, dying] = chance.shuffled(scene.living);
    const snapshot = chance.hit(0.5) && ({ snapshot: true, keepSnapshots: 2, owner: '' } as const);
    await scene.submit(100, 500, { replicaCount: 2, ...snapshot });
    await scene.load(chance.between(0, 5000));
    full!.cacheDisk.weather.isFull = true;
    if (chance.hit(0.5)) await scene.addHost();
    await scene.expectSuccess();
    const { fullPeers } = scene.job.checkpoint!;
    scene.expect(fullPeers?.join() === full!.id, `full are ${String(fullPeers)}`);
    scene.expect(scene.amplification <= AMPLIFICATION_MAX, `amplification ${scene.amplification}`);
    await scene.expectVerified();
    await scene.expectReadable(full!);
    dying!.crash(true);
    await scene.rest();
    const least = Math.min(...(await scene.holderCounts()));
    scene.expect(least >= 2, `after repair a segment is on ${least} peers`);
    await scene.expectVerified();
    await scene.expectReadable(chance.pick(scene.living)!);
  },
} satisfies Record<string, (scene: LoadScene) => Promise<void>>;

type LoadStory = keyof typeof LOAD_STORIES;

/** Seeds take the stories in turn, and zones and followed fetches come with each of them. */
export function loadStoryOf(seed: number): LoadStory {
  const names = Object.keys(LOAD_STORIES) as LoadStory[];
  return names[(seed + Math.floor(seed / names.length)) % names.length]!;
}

/** Resolves with what has gone wrong, if anything has, and with what the load has cost. */
export async function runLoadStory(
  seed: number,
  log?: (line: string) => void,
): Promise<{
  readonly failure: string | undefined;
  readonly amplification: number;
  readonly tasksPerSegment: number;
}> {
  const scene = new LoadScene(seed, log);
  const thrown = await LOAD_STORIES[loadStoryOf(seed)](scene).catch(String);
  for (const peer of scene.peers) peer.running?.life.end();
  const failure = scene.world.violation?.message ?? thrown ?? undefined;
  const { amplification, taskCount, segmentCount } = scene;
  return { failure, amplification, tasksPerSegment: taskCount / segmentCount };
}
