/** Released owners take the tasks of a job that has given way and goes on in the same run and term. */
import { expectFewFetches, expectLoaded, replacedCountOf } from '../fault/expect.ts';
import { Load } from '../fault/load.ts';
import { PATIENT } from '../fault/members.ts';
import { Stage } from '../fault/stage.ts';
import { requires } from '../support/requires.ts';
import { missingFor, nameOf, releasedProgram, RELEASES } from './releases.ts';
import { leadByThisBuild } from './upgraded-leader.ts';

for (const release of RELEASES) {
  requires(missingFor(release))(
    `priorities beside ${nameOf(release)}: a load gives way twice and reads nothing twice`,
    async (t) => {
      const env = { ...PATIENT, RINGLOAD_LOAD_MAX_RUNNING_JOBS: 1 };
      await using stage = await Stage.open({ peers: 3, program: releasedProgram(release), env });
      const { api } = await leadByThisBuild(stage.cluster);
      const submit = async (count: number, priority: string): Promise<Load> => {
        const files = stage.addFiles({ count });
        const { jobId: id } = await api.submit({ path: files.path, priority });
        return new Load(stage, { id, files, replicaCount: 1 });
      };
      const letGo = stage.holdReadsAfter(16);
      const low = await submit(32, 'low');
      await low.isUnderWay();

      // The owners still have the tasks of the first driver when those of the second one come.
      const stopped = await submit(1, 'high');
      t.like(await api.job(low.id), { state: 'WAITING', queuePlace: 1 });
      await api.stop(stopped.id);
      await low.reaches(({ peers }) => peers.some((peer) => peer.inflightTaskCount > 0), 'tasks');

      // Their results are refused before those of the third one come.
      const high = await submit(1, 'high');
      letGo();
      await high.succeeds();
      await low.succeeds();
      expectFewFetches(t, low, { repeatedMaxCount: await replacedCountOf(stage) });
      await expectLoaded(t, low);
    },
  );
}
