/** The cluster of this folder: three peers in two zones, an access file, and every door open. */
import test from 'ava';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { hashOf } from '../../../../src/auth/access-list.ts';
import { type DoorStage, openDoorStage } from '../../fault/door-stage.ts';
import type { Stage } from '../../fault/stage.ts';
import type { Peer } from '../../../support/peer-process.ts';
import { sharedByTests } from '../../../support/shared.ts';
import { type TempFolder, tempFolder } from '../../../support/temp-folder.ts';

export const S3_KEY = { keyId: 'TRAINERKEY', secret: 'secret-of-the-trainer' };

export let doors: DoorStage;
export let stage: Stage;
export let peers: [Peer, Peer, Peer];
/** Its directory `lists` is mounted. */
export let folder: TempFolder;
/** A live store, which is the bucket `copies`. */
export let copies: string;

/** The token of each principal is its name. */
const principal = (name: string, more: object): object => ({
  name,
  tokens: [`sha256:${hashOf(name)}`],
  ...more,
});

export const ops = principal('ops', { role: 'admin' });
export const viewer = principal('viewer', { role: 'read' });
export let trainer: object;

sharedByTests(
  async () => {
    folder = await tempFolder('secured');
    const lists = join(folder.path, 'lists');
    await mkdir(lists);
    await mkdir(join(folder.path, 'copies'));
    copies = `file://${folder.path}/copies`;
    trainer = principal('trainer', {
      role: 'load',
      paths: ['s3://origin/train', `file://${lists}`],
      keys: [`${S3_KEY.keyId}:${S3_KEY.secret}`],
    });
    doors = await openDoorStage({
      principals: [ops, viewer, trainer],
      mounts: [`file://${lists}`, `${copies},writes=live`],
      zones: ['a', 'a', 'b'],
      env: {
        // Tasks that leave a slow owner make further copies and requests.
        RINGLOAD_LOAD_SLOW_AFTER_MS: '10m',
        RINGLOAD_HF_REPOSITORIES: 's3://origin/own',
        RINGLOAD_HF_XET_THRESHOLD_BYTES: '4000',
      },
    });
    ({ stage } = doors);
    peers = stage.cluster.peers as typeof peers;
  },
  async () => {
    await doors?.close();
    await folder[Symbol.asyncDispose]();
  },
);

test.serial.beforeEach(() => {
  for (const store of Object.values(doors.stores)) store.setAway(false);
});
