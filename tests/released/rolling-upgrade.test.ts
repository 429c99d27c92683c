/** Peers of a release and of this build form one cluster while one replaces the other. */
import type { ExecutionContext } from 'ava';
import type { MountAnswer } from '../../src/http/contract/services.ts';
import { expectLoaded } from '../fault/expect.ts';
import { currentView, PATIENT, readSteadily } from '../fault/members.ts';
import { Stage } from '../fault/stage.ts';
import { DEFAULT_PROGRAM } from '../support/cluster.ts';
import { PeerAnswerError } from '../support/peer-api.ts';
import type { Peer } from '../support/peer-process.ts';
import { requires } from '../support/requires.ts';
import { missingFor, nameOf, releasedProgram, RELEASES } from './releases.ts';

/** The cluster format that mounts of the cluster need. */
const MOUNT_FORMAT = 2;

for (const release of RELEASES) {
  requires(missingFor(release))(
    `rolling upgrade from ${nameOf(release)}: with a secret no read and no load fails, also when one peer goes back in between`,
    async (t) => {
      const released = releasedProgram(release);
      const env = {
        ...PATIENT,
        RINGLOAD_RAFT_SNAPSHOT_EVERY_ENTRIES: 20,
        RINGLOAD_CLUSTER_SECRET: 'a-secret-of-the-cluster',
      };
      await using stage = await Stage.open({ peers: 3, program: released, env });
      const cached = stage.addFiles({ count: 12 });
      await (await stage.load(cached, { replicas: 2 })).succeeds();
      await using reader = readSteadily(stage, cached);
      const steps = [
        [0, DEFAULT_PROGRAM],
        [1, DEFAULT_PROGRAM],
        [1, released],
        [1, DEFAULT_PROGRAM],
        [2, DEFAULT_PROGRAM],
      ] as const;
      for (const [step, [index, program]] of steps.entries()) {
        const peer = stage.cluster.peers[index];
        if (peer === undefined) throw new Error(`no peer ${index}`);
        stage.slowReads(100);
        const load = await stage.load(stage.addFiles({ count: 16 }), { replicas: 2 });
        await load.isUnderWay();
        t.deepEqual(await peer.stop(), { code: 0, signal: null }, peer.logs());
        peer.program = program;
        await peer.start();
        await peer.waitReady();
        stage.calm();
        await expectMountsWait(
          t,
          stage,
          step,
          release.clusterFormat < MOUNT_FORMAT ? released : undefined,
        );
        await load.succeeds();
        await expectLoaded(t, load);
        t.deepEqual(
          stage.cluster.peers.map(({ running }) => running),
          [true, true, true],
          stage.cluster.logs(),
        );
      }
      await reader.expectUnhurt(t);
      t.is((await currentView(stage)).members.length, 3);
    },
  );
}

/**
 * Mounts of the cluster are refused by name of the older peers, and work as soon as there is none. The
 * version of a peer that was started again is known when it has announced itself.
 *
 * @param tooOld the program that does not know mounts of the cluster
 */
async function expectMountsWait(
  t: ExecutionContext,
  { cluster, origin }: Stage,
  step: number,
  tooOld: string | undefined,
): Promise<void> {
  const [peer] = cluster.peers as [Peer];
  const older = cluster.peers.filter(({ program }) => program === tooOld);
  const add = (): Promise<MountAnswer> =>
    peer.api.json('POST', '/v1/mounts', {
      path: `s3://origin/later-${String(step)}`,
      endpoint: origin.endpoint,
      credentials: { kind: 'anonymous' },
    });
  if (older.length === 0) {
    const { waitingFor } = await cluster.waitFor(add, 'the mount to be accepted');
    t.deepEqual(waitingFor, []);
    return;
  }
  await cluster.waitFor(async () => {
    const error = await t.throwsAsync(add(), { instanceOf: PeerAnswerError });
    t.is(error?.status, 409, error?.body);
    return older.every(({ advertisedAddress }) => error?.body.includes(advertisedAddress));
  }, 'the refusal to name the older peers');
}
