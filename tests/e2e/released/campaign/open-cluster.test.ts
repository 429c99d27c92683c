/** A cluster of the previous release on a network address, without an access file, follows the changelog's steps. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { principalOf } from '../../fault/doors.ts';
import { PATIENT } from '../../fault/members.ts';
import { Stage } from '../../fault/stage.ts';
import { DEFAULT_PROGRAM } from '../../../support/cluster.ts';
import { NO_OTHER_USER, relayAs } from '../../../support/other-user.ts';
import { requires } from '../../../support/requires.ts';
import { tempFolder } from '../../../support/temp-folder.ts';
import { RingloadClient } from '../../../../src/client/client.ts';
import { missingFor, PREVIOUS, releasedProgram } from '../releases.ts';
import { replace } from '../upgrade-steps.ts';

const test = requires(missingFor(PREVIOUS) ?? NO_OTHER_USER);
const READERS_USER = 65_534;

test('open cluster: it is upgraded and then closed under the readers of another user, and no read fails', async (t) => {
  t.timeout(600_000);
  const place = { host: '127.0.0.1', listensOn: '0.0.0.0', prefix: [] };
  await using stage = await Stage.open({
    program: releasedProgram(PREVIOUS),
    places: [place, place, place],
    advertiseHostOf: () => place.host,
    token: 'ops',
    env: { ...PATIENT, RINGLOAD_CLUSTER_SECRET: 'a-secret-of-the-cluster' },
  });
  const { cluster, origin } = stage;
  const files = stage.addFiles({ count: 4 });
  await (await stage.load(files, { replicas: 2 })).succeeds();
  const targets = cluster.peers.map(({ host, restPort }) => [restPort, { host, port: restPort }]);
  await using relay = await relayAs(READERS_USER, Object.fromEntries(targets));
  const peers = Object.values(relay.ports).map((port) => `http://127.0.0.1:${port}`);

  const credentials: { token?: string } = {};
  let isReading = true;
  const failures: string[] = [];
  let readCount = 0;
  const readers = peers.map(async (_, first) => {
    for (let turn = first; isReading; turn++) {
      const key = files.keys[turn % files.keys.length]!;
      const client = new RingloadClient({
        peers: [...peers.slice(first), ...peers.slice(0, first)],
        timeoutMs: 30_000,
        ...credentials,
      });
      try {
        const bytes = await buffer((await client.openContent(`s3://origin/${key}`, {})).body);
        if (!origin.expectedBytes(key).equals(bytes)) failures.push(`${key} has other bytes`);
      } catch (thrown) {
        failures.push(String(thrown));
      }
      await client.close();
      readCount++;
      await delay(50);
    }
  });
  t.teardown(() => void (isReading = false));
  const restartEach = async (settings: Record<string, string | undefined>): Promise<void> => {
    for (const peer of cluster.peers) {
      peer.settings = settings;
      await replace(t, peer, DEFAULT_PROGRAM);
      const countBefore = readCount;
      await cluster.waitFor(() => readCount > countBefore + 3 * peers.length, 'further reads');
    }
  };
  const statusesWithoutToken = () =>
    Promise.all(peers.map(async (peer) => (await fetch(`${peer}/v1/mounts`)).status));

  const first = cluster.peers[0]!;
  await first.stop(60_000);
  first.program = DEFAULT_PROGRAM;
  first.settings = { RINGLOAD_ACCESS_ANONYMOUS_ROLE: undefined };
  await first.start();
  t.is((await cluster.waitFor(() => first.exit, 'the peer to refuse its old settings')).code, 78);
  t.regex(first.logs(), /no access file.*ringload access token.*access\.anonymousRole/);
  first.program = releasedProgram(PREVIOUS);
  await first.start();
  await first.waitReady();

  await restartEach({ RINGLOAD_ACCESS_ANONYMOUS_ROLE: 'admin' });
  t.deepEqual(await statusesWithoutToken(), [200, 200, 200]);

  await using folder = await tempFolder('open-cluster');
  const file = join(folder.path, 'access.yaml');
  const principals = [principalOf('ops', 'admin'), principalOf('trainer', 'read')];
  await writeFile(file, JSON.stringify(principals), { mode: 0o600 });
  credentials.token = 'trainer';
  await restartEach({ RINGLOAD_ACCESS_FILE: file });
  t.deepEqual(await statusesWithoutToken(), [401, 401, 401]);

  isReading = false;
  await Promise.all(readers);
  t.deepEqual(failures, []);
});
