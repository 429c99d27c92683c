/** One history in the simulator. All follows from the seed. */
import { drawRound, Rounds, type Round } from '../../history/rounds.ts';
import { Tally } from '../../history/tally.ts';
import { SimScene } from './sim-scene.ts';

const ROUND_COUNT = 2;

/** @param options.round in place of the drawn rounds */
export async function runHistory(
  seed: number,
  { log, round }: { readonly log?: (line: string) => void; readonly round?: Round } = {},
): Promise<Tally> {
  const scene = new SimScene(seed, log);
  const { world } = scene;
  const tally = new Tally(seed, (line) => world.say(line));
  await scene.formed();
  const run = { isOver: false };
  void play(new Rounds(scene, tally), round ? [round] : drawn(tally))
    .catch((error: unknown) => tally.failures.push(String(error)))
    .finally(() => (run.isOver = true));
  while (!run.isOver && !world.violation && tally.failures.length === 0) await scene.advance(50);
  if (world.violation) tally.failures.push(world.violation.message);
  for (const peer of scene.peers) peer.running?.life.end();
  return tally;
}

function drawn({ random }: Tally): Round[] {
  return Array.from({ length: ROUND_COUNT }, () => drawRound(random));
}

async function play(rounds: Rounds, planned: readonly Round[]): Promise<void> {
  await rounds.begin();
  for (const round of planned) await rounds.play(round);
}
