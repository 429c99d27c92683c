/** One history in the simulator. All follows from the seed. */
import {
  drawGuestRound,
  drawHostRound,
  drawRound,
  Rounds,
  type DirectedRound,
} from '../../support/history/rounds.ts';
import { DISK_STORIES, type DiskStory } from './disk-stories.ts';
import { FOLLOW_STORIES, type FollowStory } from './follow-stories.ts';
import { Reloads } from '../../support/history/reloads.ts';
import { DRAWN_RELOADS, needsWrites, play, type Story } from '../../support/history/stories.ts';
import { Tally } from '../../support/history/tally.ts';
import { SimScene } from './sim-scene.ts';
import { renameDirectory, slowLastCopy } from './rename-story.ts';

type Log = ((line: string) => void) | undefined;

const ROUND_COUNT = 2;
const MAIN_THREAD_SHARE = 0.3;

export const DIRECTED_ROUNDS = {
  'a follower is cut off, and the leader writes': (scene) => ({
    strike: (peer) => scene.strike('cut', peer),
    writer: 'leader',
  }),
  'a follower is cut off, and writes': (scene) => ({
    strike: (peer) => scene.strike('cut', peer),
    writer: 'follower',
    lags: true,
  }),
  'a follower dies in its write': (scene) => ({
    strike: (peer) => scene.doom(peer),
    writer: 'follower',
  }),
  'a guest is cut off, and the leader writes': (scene) => ({
    strike: (peer) => scene.strike('cut', peer),
    isOfGuest: true,
    writer: 'leader',
  }),
  'a guest is cut off, and files are freed': (scene) => ({
    strike: (peer) => scene.strike('cut', peer),
    isOfGuest: true,
    hasFrees: true,
    writer: 'leader',
  }),
} satisfies Record<string, (scene: SimScene) => DirectedRound>;

export type Directed = keyof typeof DIRECTED_ROUNDS;

/** @param options.directed in place of the drawn rounds */
export function runHistory(
  seed: number,
  { log, directed }: { readonly log?: Log; readonly directed?: Directed } = {},
): Promise<Tally> {
  const scene = new SimScene(seed, { log, killsLate: true });
  return simulate(scene, async (tally) => {
    const drawn = Array.from({ length: ROUND_COUNT }, () => drawRound(tally.random));
    const rounds = new Rounds(scene, tally);
    const round: DirectedRound | undefined = directed && DIRECTED_ROUNDS[directed](scene);
    const hasGuests = round ? round.isOfGuest : seed % 2 === 1;
    if (hasGuests) await scene.addGuests(2);
    // A peer that lacks a file has to ask others, and may catch up meanwhile.
    await rounds.begin(round && scene.peerCount);
    // A check would undo what a directed round is to show.
    if (directed || seed % 3 === 0) await scene.declareImmutable();
    if (round) return rounds.playDirected(round);
    const { random } = tally;
    const first = hasGuests ? [drawGuestRound(random, scene)] : drawn;
    for (const each of first) await rounds.play(each);
    await rounds.play(drawHostRound(random));
    // These faults meet a cluster that has a new host and a dead member.
    if (hasGuests) await rounds.play(drawGuestRound(random, scene));
  });
}

/** @param options.isImmutable no check finds what a peer has missed */
export function runStory(
  seed: number,
  story: Story,
  { log, isImmutable }: { readonly log?: Log; readonly isImmutable?: boolean } = {},
): Promise<Tally> {
  const scene = new SimScene(seed, { log, isReadOnly: !needsWrites(story) });
  return simulate(scene, async (tally) => {
    await scene.addGuests(story === DRAWN_RELOADS && seed % 3 === 0 ? 1 : 0);
    await play(story, scene, tally, isImmutable);
  });
}

/** @param options.asksAlways the freshness is `always`, and the judge is not told of it */
export function runFollowStory(
  seed: number,
  story: FollowStory,
  { log, asksAlways }: { readonly log?: Log; readonly asksAlways?: boolean } = {},
): Promise<Tally> {
  const scene = new SimScene(seed, { log, isReadOnly: true });
  return simulate(scene, async (tally) => {
    scene.isReadInMainThread = () => tally.random.next() < MAIN_THREAD_SHARE;
    const reloads = new Reloads(scene, tally);
    // The load fills a guest that is there. One that comes later borrows its records from the members.
    await scene.addGuests(reloads.pick([0, 1]));
    await reloads.load({ copies: reloads.pick([1, 1, 2]) });
    await scene.addGuests(1);
    if (asksAlways) await scene.setFreshness(0, 'always');
    await reloads.readEverywhere();
    await FOLLOW_STORIES[story](reloads, scene);
  });
}

export function runDiskStory(seed: number, story: DiskStory, log?: Log): Promise<Tally> {
  const scene = new SimScene(seed, { log, isReadOnly: true });
  scene.world.hasSickDisks = true;
  return simulate(scene, (tally) => DISK_STORIES[story](new Reloads(scene, tally), scene));
}

export function runRename(seed: number, log?: Log): Promise<Tally> {
  const scene = new SimScene(seed, { log });
  slowLastCopy(scene);
  return simulate(scene, (tally) => renameDirectory(scene, tally));
}

/** Ends at the first broken promise. */
async function simulate(scene: SimScene, history: (tally: Tally) => Promise<void>): Promise<Tally> {
  const { world } = scene;
  const tally = new Tally(world.seed, (line) => world.say(line));
  await scene.formed();
  const run = { isOver: false };
  void history(tally)
    .catch((error: unknown) => tally.failures.push(String(error)))
    .finally(() => (run.isOver = true));
  while (!run.isOver && !world.violation && tally.failures.length === 0) await scene.advance(50);
  if (world.violation) tally.failures.push(world.violation.message);
  for (const peer of scene.peers) peer.running?.life.end();
  return tally;
}
