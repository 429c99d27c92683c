/** A leader of this build compares files with their hashes, although released peers hold them. */
import { randomBytes } from 'node:crypto';
import { PATIENT } from '../fault/members.ts';
import { SEGMENT_BYTES, Stage } from '../fault/stage.ts';
import { requires } from '../support/requires.ts';
import { TestHub } from '../support/test-hub.ts';
import { missingFor, nameOf, releasedProgram, RELEASES } from './releases.ts';
import { leadByThisBuild } from './upgraded-leader.ts';

// The first release has no hub.
for (const release of RELEASES.slice(1)) {
  requires(missingFor(release))(
    `hashes beside ${nameOf(release)}: sound files load, and a damaged one fails`,
    async (t) => {
      await using hub = await TestHub.start();
      await using stage = await Stage.open({
        peers: 3,
        program: releasedProgram(release),
        env: PATIENT,
        mountsAt: () => [`hf://org,endpoint=${hub.url},credentials=anonymous`],
      });
      const { cluster } = stage;
      await leadByThisBuild(cluster);

      const contents = Array.from({ length: 4 }, () => randomBytes(3 * SEGMENT_BYTES));
      hub.commit('org/model', { ...Object.fromEntries(contents.entries()), 'config.json': '{}' });
      hub.damaged.add(contents[0]!);
      const request = { path: 'hf://org/model', replicas: 2 };
      const { failedFiles } = await cluster.waitForState(await cluster.submit(request), 'FAILED');
      t.deepEqual(
        failedFiles.map(({ path, code }) => `${code} ${path}`),
        ['ufs_corrupt hf://org/model/0'],
      );
      hub.damaged.clear();
      const { counters } = await cluster.waitForState(await cluster.submit(request), 'SUCCEEDED');
      t.is(counters.checkedFiles, 5);
      for (const peer of cluster.peers) {
        t.true((await cluster.readFile('hf://org/model/0', peer)).equals(contents[0]!));
      }
    },
  );
}
