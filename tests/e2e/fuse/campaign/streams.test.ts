/** Faults while the daemon's threads take the READs of a large file by themselves. */
import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { MIB } from '../../../../src/base/units.ts';
import { Cluster } from '../../../support/cluster.ts';
import { requires } from '../../../support/requires.ts';
import { tempFolder } from '../../../support/temp-folder.ts';
import { waitFor } from '../../../support/wait-for.ts';
import { Folder, load, NO_FUSE } from '../folder.ts';

for (const socket of ['auto', 'off']) {
  requires(NO_FUSE)(
    `streams go on beside other requests, and across faults: local socket ${socket}`,
    async (t) => {
      await using disk = await tempFolder();
      const [root, large] = [`file://${disk.path}`, join(disk.path, 'large')];
      await writeFile(large, randomBytes(40 * MIB + 77));
      const env = { RINGLOAD_CACHE_LOCAL_SOCKET: socket };
      await using cluster = await Cluster.start({
        peers: 3,
        mounts: [root],
        env,
      });
      await load(cluster, root, 2);
      await using folder = await Folder.mount(cluster.peers[0]!.restUrl, root);
      /** Two readers, which have read a part of the file when the fault comes. */
      const readAcross = (fault: string) =>
        folder.sh(`
        dd if="$M/large" iflag=nocache count=0 status=none
        dd if="$M/large" iflag=direct bs=100k status=none | cmp - "${large}" & other=$!
        { head -c 9M; ${fault}; cat; } < "$M/large" | cmp - "${large}"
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
      await readAcross('ls -l "$M" > /dev/null; ! test -e "$M/absent"');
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
