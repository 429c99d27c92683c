/**
 * Histories with long stretches in which the store changes and clients read, but nobody loads or lists, because
 * either would mend a fault. `follow-judge.ts` judges the answers. Only the simulator has the time for them.
 */
import { BOUND_MS, RETURN_NOTICED_MS } from '../../support/history/follow-judge.ts';
import { INNER, OUTER, type Reloads } from '../../support/history/reloads.ts';
import { readersOf } from '../../support/history/scene.ts';
import type { SimScene } from './sim-scene.ts';

/** Until the work that reads and loads have left behind is done. */
const WINDING_DOWN_MS = 15_000;
const STEP_COUNT = 16;

/** Nothing may be away, and the store may not change. @returns the requests that the store has got meanwhile */
async function requestsOf(scene: SimScene, step: () => Promise<void>): Promise<string[]> {
  const requests: string[] = [];
  scene.world.ufs.onRequest = (action) => requests.push(action);
  await step();
  scene.world.ufs.onRequest = undefined;
  return requests;
}

function requireAtMost(it: Reloads, promise: string, most: number, requests: string[]): void {
  const message = () => `${requests.length} requests, not ${most} at most, such as ${requests[0]}`;
  it.tally.verdict(promise, requests.length <= most, message);
}

async function idle(it: Reloads, scene: SimScene): Promise<void> {
  it.tally.count('idle');
  await scene.sleep(WINDING_DOWN_MS);
  const requests = await requestsOf(scene, () => scene.sleep(2 * BOUND_MS));
  requireAtMost(it, 'idle costs nothing', 0, requests);
}

/** The member comes back without its catalogue, so only guests and further copies have its records. */
const loseRecords = (it: Reloads): Promise<void> => it.damage('compacted');

async function cutFromStore(it: Reloads, scene: SimScene, step: () => Promise<void>) {
  const peer = it.pick(it.running);
  await it.withoutStore(step, { peer, takeAway: () => scene.cutFromStore(peer) });
  await scene.sleep(RETURN_NOTICED_MS + 1);
}

function drawChange(it: Reloads): void {
  const lot = it.tally.random.next();
  if (lot < 0.1) it.empty(it.pick([OUTER, INNER]));
  else if (lot < 0.25) it.touch(0.5);
  else if (lot < 0.4) it.revert(it.pick([0.3, 1]));
  else it.change({ written: it.pick([0.1, 0.5]), deleted: it.pick([0, 0.2]) });
}

function drawStep(it: Reloads, scene: SimScene): Promise<unknown> {
  const { away, hasQuorum } = it;
  const standing = readersOf(scene).filter((peer) => !away.includes(peer));
  const strike = () => it.strike(it.pick(['kill', 'stop', 'pause', 'cut']), it.pick(standing));
  const changeAndRead = async (): Promise<void> => {
    drawChange(it);
    await scene.sleep(it.pick([0, 1_200, 5_000]));
    await it.readSome(it.pick([0.3, 1]));
  };
  const weighted: [weight: number, step: () => Promise<unknown>][] = [
    [8, changeAndRead],
    [4, () => scene.sleep(BOUND_MS * it.tally.random.next())],
    [3, () => it.readLate()],
    [hasQuorum ? 5 : 0, strike],
    [3 * away.length, () => it.bringBack(it.pick(away))],
    [hasQuorum ? 1 : 0, () => strike().then((peer) => it.bringBack(peer))],
    [away.length === 0 ? 2 : 0, () => loseRecords(it)],
    [hasQuorum ? 2 : 0, () => it.withFreshness(it.pick(['always', '3s']), changeAndRead)],
    [1, () => it.withoutStore(changeAndRead)],
    [1, () => cutFromStore(it, scene, changeAndRead)],
    [away.length === 0 ? 1 : 0, () => it.evict()],
    [away.length === 0 ? 1 : 0, () => idle(it, scene)],
  ];
  return it.pick(weighted.flatMap(([length, step]) => Array.from({ length }, () => step)))();
}

/** Each begins with a guest, and with files that have been loaded and then read everywhere. */
export const FOLLOW_STORIES = {
  'unchanged files are read after their load, and much later': async (it, scene) => {
    await it.load({ copies: 1 });
    const first = await requestsOf(scene, () => it.readEverywhere());
    const ofFiles = first.filter((action) => !action.startsWith('list '));
    requireAtMost(it, 'just loaded is not asked for', 0, ofFiles);
    await scene.sleep(2 * BOUND_MS);
    const late = await requestsOf(scene, async () => {
      for (let count = 0; count < 4; count++) {
        await it.readEverywhere();
        await scene.sleep(2_000);
      }
    });
    const readCount = it.keyCount * readersOf(scene).length;
    requireAtMost(it, 'two requests for an unchanged file', 2 * readCount, late);
  },
  'nobody reads': async (it, scene) => {
    await idle(it, scene);
    it.empty(OUTER);
    await it.readEverywhere();
    await idle(it, scene);
  },
  'a directory is emptied, and then the store': async (it) => {
    for (const directory of [INNER, OUTER]) {
      it.empty(directory);
      await it.readLate();
    }
    it.revert(1);
    await it.readLate();
  },
  'the same bytes are written again': async (it) => {
    await it.scene.sleep(1_000);
    it.touch(1);
    await it.readLate();
    await it.scene.sleep(WINDING_DOWN_MS);
    await it.withoutStore(() => it.readEverywhere());
  },
  'a member loses its records, and the guest has them': async (it) => {
    await loseRecords(it);
    it.change({ written: 0.5, deleted: 0.5 });
    await it.readEverywhere();
    await it.readLate();
  },
  'the store changes while a member checks its damaged catalogue': async (it) => {
    await it.load({ copies: 1 });
    await it.damage('newest');
    it.change({ written: 0.5, deleted: 0.5 });
    for (let count = 0; count < 8; count++) {
      await it.readEverywhere();
      await it.scene.sleep(600);
    }
  },
  'a member is lost for good': async (it) => {
    await it.strike('kill');
    it.change({ written: 0.5, deleted: 0.5 });
    await it.readEverywhere();
    await it.readLate();
  },
  'the store changes while a member is away, and all peers restart': async (it) => {
    const absent = await it.strike('kill');
    it.change({ written: 0.7, deleted: 0.3 });
    await it.readEverywhere();
    await it.bringBack(absent);
    await it.readEverywhere();
    for (const peer of it.running) await it.bringBack(await it.strike('kill', peer));
  },
  'a member and the guest are cut off for minutes': async (it, scene) => {
    await it.strike('cut');
    await it.strike('cut', scene.peerCount);
    for (let count = 0; count < 2; count++) {
      it.change({ written: 0.5, deleted: 0.2 });
      await it.readLate();
    }
  },
  'one peer cannot reach the store': async (it, scene) => {
    await cutFromStore(it, scene, async () => {
      it.change({ written: 0.5, deleted: 0.2 });
      await it.readLate();
    });
    await it.readEverywhere();
  },
  'a freshness rule is set and removed': async (it) => {
    await it.withFreshness('always', async () => {
      it.change({ written: 0.7, deleted: 0.3 });
      await it.readEverywhere();
    });
    await it.readEverywhere();
  },
  'drawn stretches': async (it, scene) => {
    for (let count = 0; count < STEP_COUNT; count++) await drawStep(it, scene);
    await it.readLate();
    it.change({ written: 1 });
    await it.settle();
  },
} satisfies Record<string, (it: Reloads, scene: SimScene) => Promise<void>>;

export type FollowStory = keyof typeof FOLLOW_STORIES;
export const FOLLOW_STORY_NAMES = Object.keys(FOLLOW_STORIES) as FollowStory[];

export const isFollowStory = (name: string): name is FollowStory => name in FOLLOW_STORIES;
