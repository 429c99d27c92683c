/** A leader of this build removes deleted files from the caches of released peers as well. */
import { PATIENT } from '../fault/members.ts';
import { SEGMENT_BYTES, Stage } from '../fault/stage.ts';
import { requires } from '../support/requires.ts';
import { missingFor, nameOf, releasedProgram, RELEASES } from './releases.ts';
import { leadByThisBuild } from './upgraded-leader.ts';

const PATH = 's3://origin/ds';

for (const release of RELEASES) {
  requires(missingFor(release))(
    `deleted files beside ${nameOf(release)}: a load takes them out of every cache`,
    async (t) => {
      const program = releasedProgram(release);
      await using stage = await Stage.open({ peers: 3, program, env: PATIENT });
      const { cluster, origin } = stage;
      const keys = Array.from({ length: 12 }, (_, at) => `ds/${String(at + 10)}`);
      const [deleted, kept] = [keys.slice(0, 9), keys.slice(9)];
      const load = async () =>
        cluster.waitForState(await cluster.submit({ path: PATH, replicas: 2 }), 'SUCCEEDED');
      for (const key of keys) origin.objects.put(key, 2 * SEGMENT_BYTES);
      await load();

      const upgraded = await leadByThisBuild(cluster);
      for (const key of deleted) origin.objects.delete(key);
      await load();

      const { counters } = (await upgraded.api.newestJobOf(PATH)) ?? {};
      t.is(counters?.removedFiles, deleted.length);
      for (const { s3Url } of cluster.peers) {
        const served = [];
        for (const key of keys) {
          const response = await fetch(`${s3Url}/origin/${key}`);
          await response.arrayBuffer();
          if (response.status !== 404) served.push(key);
        }
        t.deepEqual(served, kept, s3Url);
      }
    },
  );
}
