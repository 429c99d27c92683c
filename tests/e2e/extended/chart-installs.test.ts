/** What Helm, the API server and the scheduler make of the chart. No pod runs. Each test has its own namespace. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { hashOf } from '../../../src/auth/access-list.ts';
import { PREVIOUS, unpack } from '../released/releases.ts';
import { requires } from '../../support/requires.ts';
import { sharedByTests } from '../../support/shared.ts';
import { type TempFolder, tempFolder } from '../../support/temp-folder.ts';
import { ControlPlane, KUBERNETES_BIN, PATIENCE_MS } from './support/control-plane.ts';
import { Operator } from './support/operator.ts';

const missing = existsSync(join(KUBERNETES_BIN, 'kube-apiserver'))
  ? undefined
  : 'tests/e2e/extended/install-kubernetes.sh';
const CHART = 'deploy/kubernetes/ringload';
const GUESTS = `--set 'guests.enabled=true,guests.disks[0].path=/mnt,guests.nodeLabels={pool}'`;
const LOAD = `--set 'loads[0].name=a,loads[0].path=s3://a'`;
/** Keeps pods off the nodes of other tests. */
const NOWHERE = '--set nodeSelector.pool=none,guests.nodeSelector.pool=none';
const NAMED = '--set secrets.access=access,loadToken=access';
const ofPods = (field: string): string =>
  `kubectl get statefulset,daemonset -o 'jsonpath={.items[*].spec.template.spec.${field}}'`;
const ACCOUNTS = ofPods('serviceAccountName');
const SECRET = `kubectl get secret ringload-cluster -o 'jsonpath={.metadata.uid} {.data.secret}'`;

let folder: TempFolder;
let plane: ControlPlane;
let operator: Operator;
const sh = (script: string): Promise<string> => operator.sh(script);

sharedByTests(
  async () => {
    if (missing !== undefined) return;
    folder = await tempFolder('installs');
    unpack(PREVIOUS, [CHART], folder.path);
    plane = await ControlPlane.start(folder.path);
    operator = await Operator.at(plane, folder.path);
  },
  async () => {
    if (missing !== undefined) return;
    await plane[Symbol.asyncDispose]();
    await folder[Symbol.asyncDispose]();
  },
);

async function enter(t: ExecutionContext, name: string): Promise<void> {
  t.timeout(PATIENCE_MS);
  await plane.call('POST', '/api/v1/namespaces', { metadata: { name } });
  await sh(`kubectl config set-context --current --namespace ${name}`);
}

for (const account of ['default', 'named']) {
  requires(missing)(
    `installs: an upgrade keeps the secret and the ${account} account`,
    async (t) => {
      await enter(t, `old-${account}`);
      const named = account === 'default' ? '' : `--set serviceAccountName=${account}`;
      const values = `${GUESTS} ${LOAD} ${NOWHERE} ${named} ${NAMED}`;
      await sh(`helm install ringload ${folder.path}/${CHART} ${values}`);
      t.is(await sh(ACCOUNTS), `${account} ${account}`);
      const identity = `${ACCOUNTS}; ${SECRET}; kubectl get serviceaccounts -o 'jsonpath={..uid}'`;
      const before = await sh(identity);
      for (const flags of ['--reuse-values', values]) {
        await sh(`helm upgrade ringload ${CHART} ${flags}`);
        t.is(await sh(identity), before);
        t.is(await sh(ofPods('priorityClassName')), 'system-node-critical');
        await sh('helm rollback ringload 1');
      }
      // The manual's way to name the chart's Secret.
      await sh(
        `helm upgrade ringload ${CHART} --reuse-values --set secrets.cluster=ringload-cluster`,
      );
      t.is(await sh(identity), before);
    },
  );
}

requires(missing)(
  "installs: new guests have the peers' account, and read their node",
  async (t) => {
    await enter(t, 'new');
    await plane.addNode('gpu-1', { pool: 'a100' });
    await sh(`helm install ringload ${CHART} ${GUESTS} ${LOAD} ${NOWHERE}`);
    t.is(await sh(ACCOUNTS), 'default default');
    const mayRead = (account: string): Promise<string> =>
      sh(`kubectl auth can-i get nodes --as system:serviceaccount:new:${account} || true`);
    t.is(await mayRead('default'), 'no');
    const secret = await sh(ofPods('volumes[*].projected.sources[*].secret.name'));
    const token = `kubectl get secret ${secret} -o 'jsonpath={.data.token}' | base64 --decode`;
    await plane.until(token, /./);
    const upgrade = `helm upgrade ringload ${CHART} --reuse-values`;
    await sh(`${upgrade} --set jobs.podLabels.changed=pod`);
    const flags = await sh(`${token} >${folder.path}/token
    export KUBERNETES_SERVICE_HOST=127.0.0.1 KUBERNETES_SERVICE_PORT=${plane.port}
    ringload csi node-flags gpu-1 --label pool --account-dir ${folder.path}`);
    t.regex(flags, /pool=a100/);

    const annotated = `${upgrade} --set serviceAccount.annotations.role=reader`;
    await t.throwsAsync(sh(annotated), { message: /needs serviceAccount.create/ });
    await sh(`${annotated},serviceAccount.create=true`);
    t.is(await sh(ACCOUNTS), 'ringload ringload');
    t.is(await sh('kubectl get serviceaccount ringload -o jsonpath={..role}'), 'reader');
    t.is(await mayRead('ringload'), 'yes');
  },
);

const ACCESS = `kubectl get secret ringload-access -o 'jsonpath={.metadata.uid} {.data}'`;
const MOUNTED = ofPods('volumes[?(@.name=="access")].secret.secretName');

requires(missing)(
  'installs: the token is drawn once, and its access file may change',
  async (t) => {
    await enter(t, 'drawn');
    const values = `${GUESTS} ${LOAD} ${NOWHERE} --set setup.rules[0].path=x`;
    const install = `helm install ringload ${CHART} ${values}`;
    const [advice] = /kubectl .* get secret .*/.exec(await sh(install))!;
    const token = await sh(advice);
    t.regex(token, /^rl_\w{43}$/);
    const file = `kubectl get secret ringload-access -o 'jsonpath={.data.access\\.yaml}' | base64 -d`;
    t.true((await sh(file)).endsWith(`sha256:${hashOf(token)}`));
    t.is(await sh(MOUNTED), 'ringload-access ringload-access');
    const users = "kubectl get job,statefulset -o 'jsonpath={..secretKeyRef.name}'";
    t.is(await sh(users), 'ringload-access ringload-access');

    await sh(`kubectl patch secret ringload-access -p '{"stringData":{"access.yaml":"[]"}}'`);
    const before = await sh(ACCESS);
    for (const step of [
      `helm upgrade ringload ${CHART} ${values}`,
      `helm upgrade ringload ${CHART} --reuse-values --set settings.access.anonymousRole=admin`,
      'helm rollback ringload 1',
      `helm uninstall ringload; ${install}`,
    ]) {
      await sh(step);
      t.is(await sh(`${ACCESS}; ${MOUNTED}`), `${before}ringload-access ringload-access`, step);
    }
    await t.notThrowsAsync(sh(`${install} --namespace not-yet --create-namespace`));
    t.not(await sh(advice.replace('drawn', 'not-yet')), token);
  },
);

requires(missing)('installs: the upgrade of an open release waits for a choice', async (t) => {
  await enter(t, 'open');
  await sh(`helm install ringload ${folder.path}/${CHART} ${LOAD} ${NOWHERE}`);
  const upgrade = `helm upgrade ringload ${CHART} --reuse-values`;
  const versions =
    "kubectl get statefulset,configmap,secret -o 'jsonpath={..uid} {..generation} {..data}'";
  const message = /drawToken=true.*anonymousRole=admin/;
  const before = await sh(versions);
  await t.throwsAsync(sh(upgrade), { message });
  t.is(await sh(versions), before);
  for (const [choice, mounted] of [
    ['settings.access.anonymousRole=admin', ''],
    ['settings.access.anonymousRole=read', 'ringload-access'],
    ['drawToken=true', 'ringload-access'],
    ['secrets.access=own,loadToken=own', 'own'],
  ] as const) {
    await sh(`${upgrade} --set ${choice}`);
    t.is(await sh(MOUNTED), mounted, choice);
    // The Secret that stays does not close the release.
    await sh('helm rollback ringload 1');
    await t.throwsAsync(sh(upgrade), { message });
  }
});

requires(missing)('installs: a second rendering cannot replace the secret', async (t) => {
  await enter(t, 'rendered');
  const render = `helm template ringload ${CHART} ${GUESTS} ${LOAD} ${NOWHERE} ${NAMED}`;
  await sh(`${render} | kubectl apply -f -`);
  const before = await sh(SECRET);
  await t.throwsAsync(sh(`${render} | kubectl apply -f -`), { message: /cluster.*immutable/ });
  const named = `${render} --set secrets.cluster=ringload-cluster`;
  t.is(await sh(named), await sh(named));
  await sh(`${named} | kubectl apply -f -`);
  t.is(await sh(SECRET), before);
});

requires(missing)('installs: peers keep apart, and a guest gets room on a full node', async (t) => {
  await enter(t, 'placed');
  for (const name of ['core-1', 'core-2']) {
    await plane.addNode(name, { pool: 'core' });
    await sh(`kubectl taint node ${name} core:NoSchedule`);
  }
  for (const name of ['a', 'b', 'c']) {
    const [capacity, hostPath] = [{ storage: '100Gi' }, { path: `/unused/${name}` }];
    await plane.call('POST', '/api/v1/persistentvolumes', {
      metadata: { name },
      spec: { capacity, hostPath, accessModes: ['ReadWriteOnce'], storageClassName: 'own' },
    });
  }
  await plane.addNode('full', { pool: 'h100' });
  await plane.until('kubectl get serviceaccounts', /default/);
  const container = { name: 'it', image: 'it', resources: { requests: { cpu: '16' } } };
  await plane.call('POST', '/api/v1/namespaces/placed/pods', {
    metadata: { name: 'filler' },
    spec: { nodeName: 'full', terminationGracePeriodSeconds: 0, containers: [container] },
  });
  await sh(`helm install ringload ${CHART} ${GUESTS} ${LOAD} --set guests.nodeSelector.pool=h100 \\
    --set 'onePeerPerNode=true,storage.className=own,nodeSelector.pool=core,tolerations[0].key=core'`);
  const placed = 'kubectl get pods -o custom-columns=:metadata.name,:spec.nodeName,:..message';
  await plane.until(placed, /2 node.s. didn't match pod anti-affinity/);
  await plane.until(placed, /guest-\w+ +full.*\n.*load-\S+ +core/);
  await plane.addNode('core-3', { pool: 'core' });
  await plane.until(placed, /ringload-\d +core-3/);

  const { spec } = await plane.call<{ spec: { selector: Record<string, string> } }>(
    'GET',
    '/api/v1/namespaces/placed/services/ringload-node',
  );
  t.like(spec, { internalTrafficPolicy: 'Local' });
  const selector = Object.entries(spec.selector).map((pair) => pair.join('='));
  t.regex(await sh(`kubectl get pods -o name -l ${selector.join()}`), /^pod.ringload-guest-\w+$/);
});

const SCALE = 'kubectl scale statefulset/ringload --replicas';
const PEER_COUNT = "kubectl get statefulset ringload -o 'jsonpath={.spec.replicas}'";

for (const release of ['this', 'the previous']) {
  requires(missing)(
    `installs: upgrades after kubectl scale, from ${release} release`,
    async (t) => {
      await enter(t, `scaled-${release.replace(' ', '-')}`);
      const chart = release === 'this' ? CHART : `${folder.path}/${CHART}`;
      await sh(`helm install ringload ${chart} ${NOWHERE}; ${SCALE}=5`);
      // No pod runs, so the hooks are only rendered.
      const upgrade = `helm upgrade ringload ${CHART} --reuse-values`;
      const apply = (flags: string) =>
        sh(`${upgrade} --no-hooks ${flags} >/dev/null; ${PEER_COUNT}`);
      const hooksOf = async (flags: string): Promise<string> =>
        (await sh(`${upgrade} ${flags} --dry-run=server`)).replace(/^MANIFEST:.*/ms, '');

      await t.throwsAsync(sh(`${upgrade} --no-hooks --set replicas=6`), { message: /conflict/ });
      const hooks = await hooksOf('--set image.tag=new');
      t.regex(hooks, /ringload-restarts/);
      t.notRegex(hooks, /ringload-drain/);
      t.is(await apply('--set image.tag=new'), '5');
      t.is(await apply('--set image.tag=newer --force-conflicts'), '5');

      // That raises the value, and still removes a peer.
      const lowering = await hooksOf('--set replicas=4 --force-conflicts');
      t.regex(lowering, /drain\W+ringload-4\./);
      t.notRegex(lowering, /ringload-3\./);
      t.is(await apply('--set replicas=4 --force-conflicts'), '4');

      await sh(`${SCALE}=0`);
      t.notRegex(await hooksOf('--set image.tag=newest'), /ringload-(?:restarts|drain)/);
      t.is(await apply('--set image.tag=newest'), '0');
    },
  );
}

requires(missing)('installs: a variable of extraEnv replaces that of the chart', async (t) => {
  await enter(t, 'variables');
  const names = ['TMPDIR', 'RINGLOAD_PEER_ADVERTISE_HOST'];
  const own = JSON.stringify(names.map((name) => ({ name, value: 'own' })));
  await sh(`helm install ringload ${CHART} ${GUESTS} ${NOWHERE} --set-json 'extraEnv=${own}'`);
  for (const name of names)
    t.is(await sh(ofPods(`containers[0].env[?(@.name=="${name}")].value`)), 'own own');
});
