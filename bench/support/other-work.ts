/** What other users do to paths of their own while a benchmark reads. */
import { randomUUID } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Peer } from '../../tests/support/peer-process.ts';
import { ask } from './ask.ts';
import { freeOn, loadOn, s3UrlOf } from './peers.ts';

/** Name of the folder that they use, which is mounted and takes writes. */
export const OTHER_BUCKET = 'other';
const STEP_MS = 1000;
const FILE_COUNT = 10;

type Step = (peer: Peer, folder: string, number: number) => Promise<unknown>;

export const OTHER_WORK: Readonly<Partial<Record<string, Step>>> = {
  frees: async (peer, folder) => {
    await fill(join(folder, 'freed'), 1);
    await peer.api.readFile(`file://${folder}/freed/0`);
    await freeOn(peer, `file://${folder}/freed`);
  },
  pins: (peer, folder, number) =>
    peer.api.json('POST', '/v1/cache/rules', {
      path: `file://${folder}/pinned`,
      pinned: number % 2 === 0,
    }),
  snapshots: async (peer, folder) => {
    await fill(join(folder, 'snapshots'), FILE_COUNT);
    await loadOn(peer, { path: `file://${folder}/snapshots`, snapshot: true });
  },
  writes: async (peer) => {
    for (let file = 0; file < FILE_COUNT; file++)
      await ask(`${s3UrlOf(peer)}/${OTHER_BUCKET}/written/${file}`, {
        method: 'PUT',
        body: randomUUID(),
      });
  },
};

let stepCount = 0;

/** Takes a step each second until `running` has ended. */
export async function besideWork<T>(
  running: Promise<T>,
  step: Step,
  peer: Peer,
  folder: string,
): Promise<T> {
  const ended = running.then(() => true);
  for (let isEnded = false; !isEnded;) {
    const paused = delay(STEP_MS, false);
    await step(peer, folder, stepCount++);
    isEnded = await Promise.race([ended, paused]);
  }
  return running;
}

async function fill(folder: string, count: number): Promise<void> {
  await mkdir(folder, { recursive: true });
  for (let file = 0; file < count; file++) await writeFile(join(folder, `${file}`), randomUUID());
}
