/**
 * The chart on a real control plane, with pods that are plain processes. That is far cheaper than
 * `kubelet.test.ts`, so the stories that need many restarts of peers are here.
 */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { KIB } from '../../../src/base/units.ts';
import { ObjectSet } from '../../../src/cli/sample/object-set.ts';
import { startSampleStore } from '../../../src/cli/sample/sample-store.ts';
import { folderOf, PREVIOUS, releasedProgram } from '../released/releases.ts';
import { FaultyOrigin } from '../../support/faulty-origin.ts';
import { PeerApi } from '../../support/peer-api.ts';
import { requires } from '../../support/requires.ts';
import { testFolder } from '../../support/temp-folder.ts';
import { waitFor } from '../../support/wait-for.ts';
import { ControlPlane, KUBERNETES_BIN, PATIENCE_MS } from './support/control-plane.ts';
import { parseDockerfile } from './support/dockerfile.ts';
import { HostsFile } from './support/hosts-file.ts';
import { Operator, writeCommand } from './support/operator.ts';
import { Page } from './support/page-commands.ts';
import { PodRunner } from './support/pod-runner.ts';

const missing = existsSync(join(KUBERNETES_BIN, 'kube-apiserver'))
  ? HostsFile.missing()
  : 'tests/e2e/extended/install-kubernetes.sh';
const UPGRADE = 'helm upgrade ringload deploy/kubernetes/ringload --reuse-values';
const ROLLED = [2, 1, 0].flatMap((n) => [`stopping ringload-${n}`, `ready ringload-${n}`]);

/** A cluster of Kubernetes with five nodes and five volumes, in a namespace of the level `restricted`. */
async function openSite(t: ExecutionContext) {
  t.timeout(2 * PATIENCE_MS);
  const folder = await testFolder(t, 'kubernetes');
  const plane = await ControlPlane.start(folder.path);
  t.teardown(() => plane[Symbol.asyncDispose]());
  for (const number of [0, 1, 2, 3, 4]) {
    await plane.addNode(`core-${number}`);
    const [capacity, hostPath] = [{ storage: '100Gi' }, { path: `/unused/${number}` }];
    await plane.call('POST', '/api/v1/persistentvolumes', {
      metadata: { name: `disk-${number}` },
      spec: { capacity, accessModes: ['ReadWriteOnce'], hostPath },
    });
  }
  const operator = await Operator.at(plane, folder.path);
  const oldBin = join(folder.path, 'old');
  await writeCommand(oldBin, releasedProgram(PREVIOUS));
  const hosts = await HostsFile.create(folder.path);
  const pods = new PodRunner({
    plane,
    hosts,
    folder: folder.path,
    image: parseDockerfile(await readFile('deploy/container/Dockerfile', 'utf8')).at(-1)!.settings,
    binOf: (image) => (image.endsWith(PREVIOUS.version) ? oldBin : operator.bin),
    // On loopback, a peer responds only to names that it knows.
    env: { RINGLOAD_CACHE_REGION_SIZE_BYTES: '16MiB', RINGLOAD_HTTP_HOSTS: 'ringload' },
  });
  t.teardown(async () => {
    if (!t.passed) t.log(pods.logs());
    await pods[Symbol.asyncDispose]();
  });
  for (const pod of [0, 1, 2, 3, 4].map((number) => `ringload-${number}`)) {
    await hosts.set(`${pod}.ringload-peers.default.svc.cluster.local`, pods.addressOf(pod));
  }
  await hosts.set('ringload', pods.addressOf('ringload-0'));
  await hosts.set('store', pods.addressOf('store'));
  await operator.setLevel('enforce', 'restricted');
  const sh = (script: string): Promise<string> => operator.sh(script);
  return {
    pods,
    sh,
    apiOf: (pod: string, token?: string) =>
      new PeerApi(`http://${pods.addressOf(pod)}:19999`, token),
    /** The events of pods during the script. */
    eventsOf: async (script: string): Promise<string[]> => {
      const from = pods.events.length;
      await sh(script);
      return pods.events.slice(from);
    },
  };
}

requires(missing)('page: 3, 5, 3, 5 peers with the old claims, and a slow drain', async (t) => {
  const { pods, sh, apiOf, eventsOf } = await openSite(t);
  const page = await Page.read('docs/kubernetes.md');
  const addPeers = page.take('Add or remove peers');
  const objects = new ObjectSet();
  for (let n = 0; n < 40; n++) objects.put(`train/${n}.bin`, 100 * KIB + n);
  const place = { host: pods.addressOf('store'), port: 9000 };
  await using store = await startSampleStore({ bucket: 'datasets', objects, ...place });

  // Only a kubelet can run a command in a pod.
  await sh(page.take('Install').replace(/^kubectl exec .*/m, ''));
  const token = await sh('cat ops.token');
  const api = apiOf('ringload-0', token);
  await t.throwsAsync(apiOf('ringload-0').cluster(), { message: /401/ });
  await sh(page.take('Tokens for your pods'));
  const members = async () => (await api.cluster()).members;
  const ids = async (): Promise<string[]> => (await members()).map(({ id }) => id).sort();
  const first = await ids();
  const expectCached = async (): Promise<void> => {
    const before = store.totals().sentBytes;
    for (let n = 0; n < 40; n++) {
      t.is((await api.readFile(`s3://datasets/train/${n}.bin`)).length, 100 * KIB + n);
    }
    t.is(store.totals().sentBytes, before);
  };

  const grow = async (): Promise<string[]> => {
    t.deepEqual((await eventsOf(addPeers)).sort(), ['ready ringload-3', 'ready ringload-4']);
    const isInOrder = async (): Promise<boolean> => {
      const { repair, epoch } = await api.cluster();
      return repair.filter((each) => each.idle && each.epoch === epoch).length === 5;
    };
    await waitFor(isInOrder, { what: 'five peers with their shares', deadlineMs: 60_000 });
    return ids();
  };
  const second = await grow();

  // A load that waits for its store holds the drain up.
  await using slow = await FaultyOrigin.start();
  slow.objects.put('held/file', KIB);
  const { promise: until, resolve: release } = Promise.withResolvers<void>();
  slow.script({ operation: 'get', action: { kind: 'hold', until } });
  await sh(`RINGLOAD_TOKEN=${token} ringload --peer ${pods.addressOf('ringload-0')} \\
    mount add s3://origin endpoint=${slow.endpoint} credentials=anonymous`);
  await api.submit({ path: 's3://origin/held' });
  await t.throwsAsync(
    sh(`${UPGRADE} --set replicas=3,secrets.access=ringload-access,loadToken=a`),
    {
      message: /replicas=3 has to drain ringload-3, which needs setupToken/,
    },
  );
  const from = pods.events.length;
  await t.throwsAsync(sh(`${UPGRADE} --set replicas=3 --timeout 3s`), { message: /pre-upgrade/ });
  const areDraining = async (): Promise<boolean> =>
    (await members()).filter(({ state }) => state === 'draining').length === 2;
  await waitFor(areDraining, { what: 'two peers to drain' });
  t.deepEqual(pods.events.slice(from), []);
  t.is(await sh('kubectl get statefulset ringload -o jsonpath={.spec.replicas}'), '5');
  release();
  await sh(page.take('Add or remove peers'));
  t.deepEqual(await ids(), first);
  await sh('kubectl wait --for=delete --timeout=2m pod/ringload-3 pod/ringload-4');
  await expectCached();

  const third = await grow();
  t.is(new Set([...second, ...third]).size, 7);
  await expectCached();
  t.notRegex(pods.events.join(), /restarting/);
});

requires(missing)('upgrade: the values and the image of the previous release', async (t) => {
  const { sh, apiOf, eventsOf } = await openSite(t);
  const rolled = 'kubectl rollout status statefulset/ringload';
  await sh(`helm install ringload ${folderOf(PREVIOUS)}/deploy/kubernetes/ringload \\
    --set image.tag=${PREVIOUS.version},annotations.team=vision; ${rolled}`);
  const token = await sh(
    "kubectl get secret ringload-access -o 'jsonpath={.data.token}' | base64 -d",
  );
  const members = async () => (await apiOf('ringload-0', token).cluster()).members;
  await waitFor(async () => (await members()).length === 3, { what: 'three members' });
  const ids = (await members()).map(({ id }) => id);
  const upgrade = `${UPGRADE} --set image.tag=new`;
  t.regex(await sh(`${upgrade} --dry-run=server`), /minReadySeconds: 30\n/);
  t.deepEqual(await eventsOf(`${upgrade},minReadySeconds=1; ${rolled}`), ROLLED);
  t.is((await members()).length, 3);
  t.deepEqual(await eventsOf(`${UPGRADE} --set settings.log.level=warn; ${rolled}`), ROLLED);
  t.regex(
    JSON.stringify(await apiOf('ringload-0', token).json('GET', '/v1/cluster/audit')),
    /"restart"/,
  );
  t.is(await sh('kubectl get pod ringload-0 -o jsonpath={.metadata.annotations.team}'), 'vision');
  t.deepEqual(
    (await members()).map(({ id }) => id),
    ids,
  );
});
