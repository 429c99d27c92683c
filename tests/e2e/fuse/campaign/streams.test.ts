/** Faults while the daemon's threads take the READs of a large file by themselves. */
import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { MIB } from '../../../../src/base/units.ts';
import { Cluster } from '../../../support/cluster.ts';
import { requires } from '../../../support/requires.ts';
import { tempFolder } from '../../../support/temp-folder.ts';
import { waitFor } from '../../../support/wait-for.ts';
import { Folder, NO_FUSE } from '../folder.ts';

for (const socket of ['auto', 'off']) {
  requires(NO_FUSE)(
    `streams go on beside writes, and across faults: local socket ${socket}`,
    async (t) => {
      await using disk = await tempFolder();
      const [root, large] = [`file://${disk.path}`, join(disk.path, 'large')];
      await writeFile(large, randomBytes(40 * MIB + 77));
      const env = { RINGLOAD_CACHE_LOCAL_SOCKET: socket };
      await using cluster = await Cluster.start({
        peers: 3,
        mounts: [`${root},writes=live`],
        env,
      });
      // Threads take no READ of an ordinary path in a live store, whose version has to be checked.
      const job = await cluster.submit({ path: root, replicas: 2, snapshot: true });
      const { snapshotId } = await cluster.waitForState(job, 'SUCCEEDED');
      const read = `$M/.snapshot/${snapshotId}/large`;
      await using folder = await Folder.mount(cluster.peers[0]!.restUrl, root, ['--write']);
      /** Two readers, which have read a part of the file when the fault comes. */
      const readAcross = (fault: string) =>
        folder.sh(`
        dd if="${read}" iflag=nocache count=0 status=none
        dd if="${read}" iflag=direct bs=100k status=none | cmp - "${large}" & other=$!
        { head -c 9M; ${fault}; cat; } < "${read}" | cmp - "${large}"
        wait $other`);
      const untilGranted = () =>
        waitFor(
          async () => {
            const before = (await folder.status()).counters.grantedBytes;
            await readAcross('true');
            return (await folder.status()).counters.grantedBytes - before > 20 * MIB;
          },
          { what: 'threads to take READs', deadlineMs: 60_000 },
        );

      await untilGranted();
      await readAcross(
        `head -c 3M "${large}" | dd of="$M/copy" bs=256k iflag=fullblock status=none`,
      );
      await folder.sh(`head -c 3M "${large}" | cmp - "${disk.path}/copy"`);
      const { daemonPid, kernel } = await folder.status();
      if (kernel.resends) await readAcross(`kill -9 ${daemonPid}`);
      await untilGranted();
      const [hung, dead] = [cluster.peers[1]!, cluster.peers[2]!];
      await readAcross(`kill -STOP ${hung.pid}`).finally(() => process.kill(hung.pid, 'SIGCONT'));
      await Promise.all([readAcross('true'), dead.kill()]);
      await untilGranted();
      t.like(await folder.status(), { pendingRequests: 0, counters: { failedRequests: 0 } });
    },
  );
}
