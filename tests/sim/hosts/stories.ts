/** What happens to the hosts of a cluster with a snapshot, and what must hold. All follows from the seed. */
import { FILE_COUNT, HostsScene } from './hosts-scene.ts';

const STOP_MAX_MS = 30_000;
const PROMPT_MS = 6000;
/** A peer is suspect after 3 s, or without a leader 3 s after its link has timed out. */
const RESCUE_MS = 8000;

async function expectTwoCopies(scene: HostsScene): Promise<void> {
  const least = Math.min(...scene.leaseCounts());
  scene.expect(least >= 2, `a segment is kept by ${least} peers`);
  await scene.expectWhole();
}

export const STORIES = {
  'from 8 peers to 3 by SIGTERM, one every 30 s': async (scene) => {
    await scene.begin(8, 2);
    for (const peer of scene.chance.shuffled(scene.living).slice(3)) {
      const [stop] = await scene.terminate([peer]);
      scene.expect(stop!.tookMs < STOP_MAX_MS && !stop!.hasLeftCopies, JSON.stringify(stop));
      await scene.expectWhole();
      await scene.advance(30_000 - stop!.tookMs);
      await expectTwoCopies(scene);
    }
    scene.expect((await scene.risks()).length === 0, 'the snapshot is said to be at risk');
  },

  'a host is killed and replaced every 18 s': async (scene) => {
    await scene.begin(scene.chance.whole(3, 5), 2);
    for (let count = 0; count < 8; count++) {
      const dueMs = scene.world.time.nowMs + 18_000;
      await scene.addHost();
      await scene.advance(Math.max(0, dueMs - scene.world.time.nowMs));
      await expectTwoCopies(scene);
      scene.living[0]!.crash(true);
      await scene.expectWhole();
    }
  },

  'three of five hosts die before the ring changes': async (scene) => {
    await scene.begin(5, 2);
    const { epoch } = scene.world.history.state;
    for (const peer of scene.chance.shuffled(scene.living).slice(2)) {
      peer.crash(true);
      await scene.advance(RESCUE_MS);
      scene.expect(Math.min(...scene.leaseCounts()) >= 2, 'a last copy was not doubled');
    }
    scene.expect(scene.world.history.state.epoch === epoch, 'the ring has changed');
    await scene.expectWhole();
  },

  'most peers get SIGTERM at once, with one copy or two': async (scene) => {
    await scene.begin(6, scene.chance.whole(1, 2));
    const leaving = scene.chance.shuffled(scene.living).slice(scene.chance.whole(1, 3));
    for (const stop of await scene.terminate(leaving))
      scene.expect(stop.tookMs < STOP_MAX_MS && !stop.hasLeftCopies, JSON.stringify(stop));
    await scene.advance(RESCUE_MS);
    await scene.expectWhole();
  },

  'all peers get SIGTERM at once, and start again': async (scene) => {
    await scene.begin(5, scene.chance.whole(1, 2));
    const stops = await scene.terminate(scene.living);
    scene.expect(
      stops.every(({ tookMs }) => tookMs < PROMPT_MS),
      JSON.stringify(stops),
    );
    scene.expect(
      stops.some(({ hasLeftCopies }) => hasLeftCopies),
      'no peer tells what it keeps',
    );
    for (const peer of scene.peers) peer.start();
    for (const peer of scene.peers) await scene.untilUp(peer);
    await scene.advance(RESCUE_MS);
    await scene.expectWhole();
  },

  'restarts in turn move nothing but last copies, which give their room back': async (scene) => {
    await scene.begin(4, 2);
    const counts = [await scene.copyCount('snapshot'), await scene.copyCount('plain')];
    for (const awayMs of [0, 10_000]) {
      let hasCopied = false;
      for (const peer of scene.peers) {
        await scene.terminate([peer]);
        await scene.advance(awayMs);
        hasCopied ||= scene.living.some((it) => it.services!.repair.copiedSegmentCount() > 0);
        peer.start();
        await scene.untilUp(peer);
        await scene.advance(scene.chance.between(500, 2000));
      }
      await scene.advance(RESCUE_MS);
      scene.expect(hasCopied === awayMs > 0, `away for ${awayMs} ms, copied: ${hasCopied}`);
    }
    scene.expect((await scene.copyCount('plain')) === counts[1], 'plain files were copied');
    scene.expect((await scene.copyCount('snapshot')) === counts[0], 'spare copies are left');
    const leases = scene.leaseCounts();
    scene.expect(
      leases.every((count) => count === 2),
      `kept by ${leases.join()} peers`,
    );
  },

  'the status names a snapshot with one copy or lost files, until they are back': async (scene) => {
    await scene.begin(3, 2);
    // A peer that is alone in one of two zones has a copy of everything, so it must not be the survivor.
    const survivor = scene.chance.pick([scene.living[0], scene.living[2]]);
    const [first, second] = scene.chance.shuffled(scene.living.filter((it) => it !== survivor));
    const expectRisk = async (test: (lost: number, single: number) => boolean): Promise<void> => {
      await scene.advance(20_000);
      const [risk, ...more] = await scene.risks();
      const { lostFiles = 0, singleCopyFiles = 0 } = risk ?? {};
      scene.expect(more.length === 0 && test(lostFiles, singleCopyFiles), JSON.stringify(risk));
    };
    first!.crash(false);
    second!.crash(false);
    await expectRisk((lost, single) => lost > 0 && lost + single === FILE_COUNT);
    first!.start();
    await expectRisk((lost, single) => lost + single === 0);
    first!.crash(false);
    await expectRisk((lost, single) => lost === 0 && single === FILE_COUNT);
  },
} satisfies Record<string, (scene: HostsScene) => Promise<void>>;

export type Story = keyof typeof STORIES;

/** Seeds take the stories in turn. */
export function storyOf(seed: number): Story {
  const names = Object.keys(STORIES) as Story[];
  return names[seed % names.length]!;
}

/** Resolves with what has gone wrong, if anything has. */
export async function runStory(
  seed: number,
  log?: (line: string) => void,
): Promise<string | undefined> {
  const scene = new HostsScene(seed, log);
  const thrown = await STORIES[storyOf(seed)](scene).catch(String);
  for (const peer of scene.peers) peer.running?.life.end();
  return scene.world.violation?.message ?? thrown ?? undefined;
}
