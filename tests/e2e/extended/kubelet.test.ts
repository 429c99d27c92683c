/**
 * The page on Kubernetes, word for word, under real kubelets. The tests are the steps of one
 * operator, and build on each other. With `KUBELET_NODES` they use the nodes of `npm run trial kubelets`, so that
 * `--match` can run one step after the other.
 *
 * For that, run `node scripts/install-programs.mjs kubernetes node-disk image-base seaweedfs` first, and
 * export the variables that the nodes print in a second shell.
 */
import { createHash } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { GetObjectCommand } from '@aws-sdk/client-s3';
import test, { type ExecutionContext } from 'ava';
import { parse } from 'yaml';
import { MIB } from '../../../src/base/units.ts';
import { requires } from '../../support/requires.ts';
import { waitFor } from '../../support/wait-for.ts';
import { type KubeObject, PATIENCE_MS } from './support/control-plane.ts';
import { EmulatedNodes, isReady, NO_NODES } from './support/emulated-nodes.ts';
import { Operator } from './support/operator.ts';
import { Page } from './support/page-commands.ts';
import type { PodContainer, PodSpec } from './support/pods.ts';

const chart = await Page.read('docs/kubernetes.md');
const PAGE = {
  // The one change: all peers have to share the node `core`.
  install: chart.take('Install').replace(',onePeerPerNode=true', ''),
  tokens: chart.take('Tokens for your pods'),
  train: chart.take('Train'),
  guests: chart.take('Guests'),
  probe: chart.take('Guests', 'yaml'),
  upgrade: chart.take('Upgrade'),
  add: chart.take('Add or remove peers'),
  remove: chart.take('Add or remove peers'),
  uninstall: chart.take('Uninstall'),
  driver: chart.take('Volumes'),
  pod: chart.take('Volumes', 'yaml'),
  persistent: chart.take('Volumes', 'yaml'),
  write: chart.take('Write'),
  writable: chart.take('Write', 'yaml'),
  replaceMounter: chart.take('Mounters'),
};

const FILE_COUNT = 20;
const WEIGHTS = Buffer.alloc(9 * MIB + 1, 'weights of a model');
const WEIGHTS_SUM = createHash('md5').update(WEIGHTS).digest('hex');
const PEERS = /^ringload-\d$/;
const GUEST = /^ringload-guest-/;
const CURL = 'curl --fail --silent --show-error --header "Authorization: Bearer $token"';
const urlOf = (service: string, path: string): string =>
  `'http://${service}:19999/v1/files/content?path=s3://datasets/${path}'`;

let nodes: EmulatedNodes;
let operator: Operator;
let hasFailed = false;

test.before(async (t) => {
  if (NO_NODES !== undefined) return;
  t.timeout(2 * PATIENCE_MS);
  const given = process.env['KUBELET_NODES'];
  nodes = await (given ? EmulatedNodes.attach(given) : EmulatedNodes.start());
  operator = await Operator.at(nodes.plane, nodes.folder);
});
test.after.always(() => (nodes as EmulatedNodes | undefined)?.[Symbol.asyncDispose]());

function step(title: string, work: (t: ExecutionContext) => Promise<void>): void {
  requires(NO_NODES)(`kubelet: ${title}`, async (t) => {
    if (hasFailed) t.fail('an earlier step has failed');
    t.timeout(2 * PATIENCE_MS);
    await nodes.setClock();
    try {
      await work(t);
    } catch (thrown) {
      hasFailed = true;
      t.log(await sh('kubectl get pods -o wide; kubectl events --types Warning | tail -n 20'));
      throw thrown;
    }
  });
}

const sh = (script: string, input?: string): Promise<string> => operator.sh(script, input);
const until = <T>(what: string, probe: () => Promise<T | undefined | false>): Promise<T> =>
  waitFor(probe, { what, deadlineMs: PATIENCE_MS, intervalMs: 1000 });
const pods = (names: RegExp): Promise<KubeObject[]> => nodes.plane.list(names);
const restartsOf = ({ status }: KubeObject): number =>
  status.containerStatuses?.[0]?.restartCount ?? 0;
/** They differ after a restart of a container, or with another pod. */
const lives = async (names: RegExp): Promise<string[]> =>
  (await pods(names)).map((pod) => `${pod.metadata.name} ${pod.metadata.uid} ${restartsOf(pod)}`);

/** Of the pods that have such a name and are on `gpu-7`. */
const readyOnGpuNode = (names: RegExp): Promise<KubeObject> =>
  until(`${String(names)} on gpu-7`, async () =>
    (await pods(names)).find(
      (pod) => pod.spec.nodeName === 'gpu-7' && isReady(pod) && !pod.metadata.deletionTimestamp,
    ),
  );

/** Asks a peer or guest from a node, by default as the admin. */
async function ask(pod: KubeObject, target: string, token?: string): Promise<string> {
  const head = `GET ${target} HTTP/1.0\\r\\nAuthorization: Bearer ${token ?? (await sh('cat ops.token'))}\\r\\n\\r\\n`;
  const script = `exec 3<>/dev/tcp/${pod.status.podIP!}/19999; printf '${head}' >&3; sed '1,/^\\r$/d' <&3`;
  return nodes.run('core', target === '/metrics' ? `${script} | grep ^ringload_read_` : script);
}

async function memberIds(): Promise<string[]> {
  const text = await ask((await pods(PEERS))[0]!, '/v1/cluster');
  return (JSON.parse(text) as { members: { id: string }[] }).members.map(({ id }) => id).sort();
}

/** Bytes that a peer or guest has sent to its clients from its own cache. */
async function hitBytes(pod: KubeObject): Promise<number> {
  const found = /^ringload_read_bytes_total\{result="hit"\} (\d+)/m.exec(
    await ask(pod, '/metrics'),
  );
  return Number(found?.[1] ?? 0);
}

/** Fails unless the manifests meet the level `restricted`. */
const create = (manifests: string): Promise<string> =>
  sh('kubectl create --warnings-as-errors --filename -', manifests);

interface Program {
  readonly node: 'core' | 'gpu-7';
  readonly script: string;
  /** Fields of the page's inline volume, or another kind of volume. Default: none. */
  readonly volume?: { readonly csi: object } | { readonly persistentVolumeClaim: object };
}

/** Starts the pod of the page with another command, which has the trainer's token in `$token`. */
async function startPod(name: string, { node, script, volume }: Program): Promise<void> {
  const pod = parse(PAGE.pod) as { spec: PodSpec & { volumes: [{ csi: object }] } };
  const [container] = pod.spec.containers;
  const own = volume && 'csi' in volume && { csi: { ...pod.spec.volumes[0].csi, ...volume.csi } };
  const spec = {
    ...pod.spec,
    nodeSelector: { 'kubernetes.io/hostname': node },
    tolerations: [{ key: 'nvidia.com/gpu', operator: 'Exists' }],
    terminationGracePeriodSeconds: 1,
    volumes: volume ? [{ name: 'data', ...volume, ...own }] : [],
    containers: [
      {
        ...container,
        ...(!volume && { volumeMounts: [] }),
        command: ['sh', '-c', script],
        envFrom: [{ secretRef: { name: 'ringload-trainer' } }],
      },
    ],
  };
  await create(JSON.stringify({ ...pod, metadata: { name }, spec }));
}

/** Waits for the end of a pod, and deletes it. @returns its log */
async function outputOf(name: string): Promise<string> {
  await until(`the end of ${name}`, async () => {
    const [pod] = await pods(new RegExp(`^${name}$`));
    return ['Succeeded', 'Failed'].includes(pod?.status.phase ?? '');
  });
  const log = await nodes.plane.logOf(name);
  await sh(`kubectl delete pod ${name}`);
  return log.trim();
}

async function runPod(name: string, program: Program): Promise<string> {
  await startPod(name, program);
  return outputOf(name);
}

/** From then on, only the caches have them. */
async function deleteSamples(): Promise<void> {
  using bucket = await nodes.bucket('datasets');
  for (let n = 0; n < FILE_COUNT; n++) await bucket.delete(`train/${n}`);
}

const linesOf = async (pod: string): Promise<string[]> =>
  (await nodes.plane.logOf(pod)).split('\n').slice(0, -1);

/** Waits until a pod that keeps reading has read again. @returns all different lines that it has printed */
async function resultsOf(pod: string): Promise<string[]> {
  const { length } = await until(`${pod} to start`, () => linesOf(pod));
  await until(`${pod} to read again`, async () => (await linesOf(pod)).length > length);
  return [...new Set(await linesOf(pod))];
}

/** @returns the sets of peers that were not ready, in the order in which they were seen during the work */
async function absencesDuring(work: Promise<unknown>): Promise<string[]> {
  const names = (await pods(PEERS)).map(({ metadata }) => metadata.name);
  const ended = Promise.allSettled([work]);
  const seen: string[] = [];
  while (await Promise.race([ended.then(() => false), delay(500, true)])) {
    const serving = (await pods(PEERS))
      .filter((pod) => isReady(pod) && !pod.metadata.deletionTimestamp)
      .map(({ metadata }) => metadata.name);
    const absent = names.filter((name) => !serving.includes(name)).join();
    if (absent !== '' && absent !== seen.at(-1)) seen.push(absent);
  }
  await work;
  return seen;
}

test.serial('kubelet: every block of the page belongs to a step', (t) => {
  t.deepEqual(chart.left, []);
});

step('install and load, at the level restricted', async (t) => {
  using bucket = await nodes.bucket('datasets');
  for (let n = 0; n < FILE_COUNT; n++) await bucket.put(`train/${n}`, Buffer.from(`sample ${n}\n`));
  await bucket.put('model/weights', WEIGHTS);
  await bucket.put('raw/0', Buffer.from('not published'));
  await operator.setLevel('enforce', 'restricted');
  const said = await sh(PAGE.install);
  t.regex(said, /RINGLOAD_PEER=http:..ringload.default.svc.cluster.local/);
  t.regex(said, /^members +3: 3 up/m);
  const [load] = await pods(/^ringload-load-train/);
  t.regex(await nodes.plane.logOf(load!.metadata.name), /SUCCEEDED .*20\/20 files/);
  await sh(PAGE.tokens);
  const token = await sh('sed -n s/^token=//p trainer.env');
  for (const pod of await pods(PEERS)) {
    const knowsIt = async () => !(await ask(pod, '/version', token)).includes('unauthenticated');
    await until('the new access file', knowsIt);
  }
  t.deepEqual((await pods(PEERS)).map(restartsOf), [0, 0, 0]);
});

step('the default local socket works on the Node of the image', async (t) => {
  const [peer] = await pods(PEERS);
  const { socket } = JSON.parse(await ask(peer!, '/v1/files/places')) as { socket: string };
  const connect = `net.connect('\\\\0${socket.slice(1)}', () => { console.log('open'); process.exit(); })`;
  t.is(await sh(`kubectl exec ringload-0 -- node --eval "${connect}"`), 'open');
});

step('the example job trains at the level restricted', async (t) => {
  await sh(PAGE.train);
  const [pod] = await pods(/^train-/);
  t.true((await linesOf(pod!.metadata.name)).includes('sample 0'));
  await sh('kubectl delete job train');
});

step('pods read an inline and a persistent volume', async (t) => {
  await operator.setLevel('enforce', 'privileged');
  await sh(PAGE.driver);
  await operator.setLevel('warn', 'restricted');
  await create(`${PAGE.pod}---\n${PAGE.persistent}`);
  const volume = { persistentVolumeClaim: { claimName: 'datasets' } };
  await startPod('claimant', { node: 'gpu-7', volume, script: 'cat /data/train/7; touch /data/x' });
  t.is((await outputOf('train')).match(/^-rw-r--r-- /gm)?.length, FILE_COUNT);
  t.regex(await outputOf('claimant'), /^sample 7\ntouch: .* Read-only file system$/);
  const loading = { csi: { volumeAttributes: { path: 's3://datasets/raw', load: 'true' } } };
  await runPod('loader', { node: 'gpu-7', volume: loading, script: 'ls /data' });
  t.regex(await sh('kubectl events --for pod/loader'), /Loaded .* 1 of 1 files/);
});

step('the guest copies a model, and serves the pods of its node', async (t) => {
  await sh(PAGE.guests);
  const guest = await readyOnGpuNode(GUEST);
  t.is((await pods(GUEST)).length, 1);
  const before = await hitBytes(guest);
  // Each curl is a new connection, which kube-proxy routes anew.
  const script = `for n in 1 2 3; do ${CURL} ${urlOf('ringload-local', 'model/weights')} | md5sum; done | uniq`;
  t.is(await runPod('near', { node: 'gpu-7', script }), `${WEIGHTS_SUM}  -`);
  t.is(await hitBytes(guest), before + 3 * WEIGHTS.length);
  const small = `${CURL} ${urlOf('ringload-local', 'train/3')}`;
  t.is(await runPod('far', { node: 'core', script: small }), 'sample 3');
});

step('the probe of a model passes only on the node of the guest', async (t) => {
  const { command } = (parse(PAGE.probe) as PodContainer).readinessProbe!.exec!;
  const script = `if ${command.at(-1)!} >/dev/null 2>&1; then echo ready; else echo unready; fi`;
  t.is(await runPod('near', { node: 'gpu-7', script }), 'ready');
  t.is(await runPod('far', { node: 'core', script }), 'unready');
});

step('a new mounter allows a writable volume', async (t) => {
  using bucket = await nodes.bucket('checkpoints');
  await bucket.createBucket();
  const mounters = await lives(/^ringload-csi-mounter/);
  await sh(PAGE.write);
  t.deepEqual(await lives(/^ringload-csi-mounter/), mounters);
  await sh(PAGE.replaceMounter);
  await readyOnGpuNode(/^ringload-csi-mounter/);
  const script =
    'mkdir /data/step-1; cd /data/step-1; seq 20000 >new && mv new state && tail -n 1 state';
  const volume = { csi: parse(PAGE.writable) as object };
  t.is(await runPod('writer', { node: 'gpu-7', volume, script }), '20000');
  const key = { Bucket: 'checkpoints', Key: 'run-1/step-1/state' };
  const { Body } = await bucket.client.send(new GetObjectCommand(key));
  const expected = Array.from({ length: 20_000 }, (_, n) => `${n + 1}\n`).join('');
  t.true((await Body!.transformToString()) === expected);
});

step("a volume reads the model from the disk of its node's guest", async (t) => {
  const script = `md5sum </data/weights; grep -o '"placedBytes":[0-9]*' /data/~ringload-status`;
  const volume = { csi: { volumeAttributes: { path: 's3://datasets/model' } } };
  const [sum, placed] = (await runPod('server', { node: 'gpu-7', volume, script })).split('\n');
  t.is(sum, `${WEIGHTS_SUM}  -`);
  // No peer is on that node.
  t.true(Number(placed?.split(':')[1]) >= WEIGHTS.length, placed);
});

const SAMPLES = { csi: { volumeAttributes: { path: 's3://datasets/train' } } };

/** Each round asks a peer: the Service directly, and the volume for a name that it cannot know. */
async function startReader(service: string): Promise<void> {
  const script = `n=0; while sleep 3; do n=$((n + 1))
    echo $(${CURL} ${urlOf(service, 'train/1')} 2>&1) $(cat /data/2 2>&1) $(stat /data/no-$n 2>&1 | sed 's/.*: //')
  done`;
  await startPod('reader', { node: 'gpu-7', volume: SAMPLES, script });
  await resultsOf('reader');
}

step('a restart of the kubelets disturbs no volume and no peer', async (t) => {
  // Up to Kubernetes 1.34, a starting kubelet reports its pods as not ready, and all peers share one.
  await startReader('ringload-peers');
  const running = /^(reader|ringload-(\d|csi|guest))/;
  const before = await lives(running);
  const driver = (await readyOnGpuNode(/^ringload-csi-driver/)).metadata.name;
  const registrations = async (): Promise<number> =>
    (await linesOf(driver)).filter((line) => line.includes('has registered')).length;
  const count = await registrations();
  for (const node of ['core', 'gpu-7'] as const)
    await nodes.run(node, 'kill $(cat /run/kubelet.pid)');
  await until('the driver to register again', async () => (await registrations()) > count);
  t.is(
    await runPod('later', { node: 'gpu-7', volume: SAMPLES, script: 'cat /data/5' }),
    'sample 5',
  );
  await until('all pods to be ready', async () => (await pods(running)).every(isReady));
  t.deepEqual(await lives(running), before);
  t.deepEqual(await resultsOf('reader'), ['sample 1 sample 2 No such file or directory']);
  await sh('kubectl delete pod reader');
});

step('an upgrade restarts the peers one by one, while a pod reads', async (t) => {
  await startReader('ringload');
  const ids = await memberIds();
  t.deepEqual(await absencesDuring(sh(PAGE.upgrade)), ['ringload-2', 'ringload-1', 'ringload-0']);
  t.deepEqual(await memberIds(), ids);
  await sh(`kubectl rollout status daemonset/ringload-guest
    kubectl rollout status daemonset/ringload-csi-driver`);
  t.deepEqual(await resultsOf('reader'), ['sample 1 sample 2 No such file or directory']);
  await sh('kubectl delete pod reader');
  t.is(await nodes.run('gpu-7', 'grep -c " fuse[. ]" /proc/mounts || true'), '0');
});

step('two peers come, and are drained when they go', async (t) => {
  const [ids, before] = [await memberIds(), await lives(PEERS)];
  await sh(PAGE.add);
  t.is((await memberIds()).length, 5);
  await sh(PAGE.remove);
  t.deepEqual(await memberIds(), ids);
  await until('two pods to go', async () => (await pods(PEERS)).length === 3);
  t.deepEqual(await lives(PEERS), before);
  await deleteSamples();
  const script = `${CURL} ${urlOf('ringload', `train/[0-${FILE_COUNT - 1}]`)} | sort -u | wc -l`;
  t.is(await runPod('checker', { node: 'core', script }), String(FILE_COUNT));
});

step('the last peer serves its cache again after a restart', async (t) => {
  await deleteSamples();
  // The successors of the other two find no node.
  await sh('kubectl cordon core; kubectl delete pod ringload-1 ringload-2');
  await sh('kubectl exec ringload-0 -- sh -c "kill 1"');
  await until('the peer to be ready again', async () => {
    const [peer] = await pods(PEERS);
    return restartsOf(peer!) > 0 && isReady(peer!);
  });
  // The ConfigMap has changed since this pod began, which must not fail the restart.
  t.is(restartsOf((await pods(PEERS))[0]!), 1);
  // It has about two thirds of the files. The Service gets its endpoint a moment later.
  const script = `until ${CURL} http://ringload:19999/livez >/dev/null 2>&1; do sleep 1; done
    ${CURL} --parallel --parallel-immediate --max-time 5 ${urlOf('ringload', `train/[0-${FILE_COUNT - 1}]`)}`;
  t.regex(await runPod('survivor', { node: 'gpu-7', script }), /^sample \d+$/m);
});

step('uninstall leaves nothing that runs', async (t) => {
  await sh(PAGE.uninstall);
  await until('all pods to go', async () => (await pods(/./)).length === 0);
  t.is(await sh('kubectl get csidriver,pvc -o name'), 'persistentvolumeclaim/datasets');
  t.is(await nodes.run('gpu-7', 'pgrep --count -f "cli/[m]ain.js" || true'), '0');
  t.regex(await nodes.run('gpu-7', 'ls /mnt/nvme/ringload/default/ringload'), /^cache$/m);
});
