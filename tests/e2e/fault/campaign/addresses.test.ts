/** The name of the store has several addresses, some of which fail, and then gets others. */
import { HostsFile } from '../../extended/support/hosts-file.ts';
import { freePort } from '../../../support/free-port.ts';
import { requires } from '../../../support/requires.ts';
import { silentPort } from '../../../support/silent-port.ts';
import { TcpProxy } from '../../../support/tcp-proxy.ts';
import { testFolder } from '../../../support/temp-folder.ts';
import { expectBytes, expectLoaded } from '../expect.ts';
import { SEGMENT_BYTES, Stage } from '../stage.ts';

const STORE = 'store.ring';
const [REFUSING, SILENT, ...SOUND] = ['127.0.8.1', '127.0.8.2', '127.0.8.3', '127.0.8.4'] as const;
const LATER = '127.0.8.5';

requires(HostsFile.missing())(
  'addresses: a load and a read use all that work, without a retry, and follow the name',
  async (t) => {
    const folder = await testFolder(t, 'hosts');
    const hosts = await HostsFile.create(folder.path);
    await hosts.set(STORE, '::1', REFUSING, SILENT, ...SOUND);
    const port = await freePort();
    await using _silent = await silentPort(SILENT, port);
    await using stage = await Stage.open({
      peers: 1,
      places: [hosts.place],
      advertiseHostOf: () => '127.0.0.1',
      originAt: () => `http://${STORE}:${port}`,
      env: {
        ...{ RINGLOAD_UFS_RETRY_MAX_COUNT: 0, RINGLOAD_LOAD_TASK_RETRY_MAX_COUNT: 0 },
        ...{
          RINGLOAD_UFS_CONNECT_TIMEOUT_MS: 10_000,
          RINGLOAD_CLUSTER_SECRET: 'a-secret-of-the-story',
        },
      },
    });
    const target = { host: '127.0.0.1', port: Number(new URL(stage.origin.endpoint).port) };
    const servers = await Promise.all(
      [...SOUND, LATER].map((host) => TcpProxy.start({ host, port, target })),
    );
    t.teardown(() => Promise.all(servers.map((server) => server.close())).then(() => undefined));
    /** Whether each server has sent bytes of files for a load. */
    const serversOfLoad = async (): Promise<boolean[]> => {
      const before = servers.map((server) => server.passedBytes('down'));
      const load = await stage.load(stage.addFiles({ count: 8 }));
      await load.succeeds();
      await expectLoaded(t, load);
      return servers.map((server, at) => server.passedBytes('down') - before[at]! > SEGMENT_BYTES);
    };
    stage.slowReads(50);
    t.deepEqual(await serversOfLoad(), [true, true, false]);
    await expectBytes(t, stage, stage.addFiles({ count: 2 }).keys);

    // The former addresses go on working, and the loads keep their connections from being idle.
    await hosts.set(STORE, LATER);
    await stage.cluster.waitFor(
      async () => String(await serversOfLoad()) === String([false, false, true]),
      'a load from the new address alone',
    );
  },
);
