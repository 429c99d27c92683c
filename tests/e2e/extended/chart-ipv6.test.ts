/** The rendered commands of members, a guest and a load, in network namespaces that share only IPv6. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { ExecutionContext } from 'ava';
import { parse } from 'yaml';
import { CertificateAuthority } from '../../support/certificates.ts';
import { Child, cleanEnvironment } from '../../support/child.ts';
import { DEFAULT_PROGRAM } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { testFolder } from '../../support/temp-folder.ts';
import { waitFor } from '../../support/wait-for.ts';
import { KUBERNETES_BIN, PATIENCE_MS } from './support/control-plane.ts';
import { HostsFile } from './support/hosts-file.ts';
import { writeCommand } from './support/operator.ts';
import { Page } from './support/page-commands.ts';
import { OWN_PATHS } from './support/pod-runner.ts';
import { Manifests, type PodContainer, type PodSpec } from './support/pods.ts';

const run = promisify(execFile);
const HELM = join(KUBERNETES_BIN, 'helm');
const missing = existsSync(HELM) ? HostsFile.missing() : 'tests/e2e/extended/install-kubernetes.sh';

const PEERS = 'ringload-peers.default.svc.cluster.local';
const PODS = 'default.pod.cluster.local';
/** The first address of a node's prefix ends with colons, so the guest's name ends with hyphens. */
const ADDRESSES = {
  client: 'fd66::9',
  'ringload-0': 'fd66::10',
  'ringload-1': 'fd66::11',
  guest: 'fd66:0:0:7::',
};
type Pod = keyof typeof ADDRESSES;
const NAMES: Readonly<Record<string, Pod>> = {
  ringload: 'ringload-0',
  'ringload-node': 'guest',
  [`ringload-0.${PEERS}`]: 'ringload-0',
  [`ringload-1.${PEERS}`]: 'ringload-1',
  [`fd66-0-0-7--.${PODS}`]: 'guest',
};
const STORE = '/run/ringload-store';

/** The client's namespace has the bridge. @returns the words that run a command in a pod */
async function openNetwork(t: ExecutionContext, folder: string) {
  const ip = (line: string) => run('ip', line.split(' '));
  const spaceOf = (pod: string): string => `rl6-${process.pid}-${pod}`;
  for (const [pod, address] of Object.entries(ADDRESSES)) {
    const [own, hub] = [spaceOf(pod), spaceOf('client')];
    await ip(`netns add ${own}`);
    t.teardown(async () => {
      await ip(`netns del ${own}`);
    });
    if (own === hub) await ip(`-n ${hub} link add eth0 type bridge mcast_snooping 0`);
    else {
      await ip(`-n ${hub} link add ${pod} type veth peer name eth0 netns ${own}`);
      await ip(`-n ${hub} link set ${pod} master eth0 up`);
    }
    await ip(`-n ${own} address add ${address}/48 dev eth0 nodad`);
    for (const device of ['lo', 'eth0']) await ip(`-n ${own} link set ${device} up`);
  }
  const hosts = await HostsFile.create(folder);
  for (const [name, pod] of Object.entries(NAMES)) await hosts.set(name, ADDRESSES[pod]);
  return (pod: Pod): string[] => ['netns', 'exec', spaceOf(pod), ...hosts.place.prefix];
}

/** The chart, with a ConfigMap as its store, and a Secret for TLS. */
async function render(isSecure: boolean, authority: CertificateAuthority): Promise<Manifests> {
  const values = {
    replicas: 2,
    secrets: { tls: isSecure ? 'tls' : '' },
    settings: {
      access: { anonymousRole: 'admin' },
      tls: { required: isSecure },
      ufs: { mounts: [{ path: `file://${STORE}` }] },
    },
    guests: {
      enabled: true,
      disks: [{ path: '/mnt', size: '1GiB' }],
      settings: { cache: { keepFreePercent: 1 } },
    },
    loads: [{ name: 'model', path: `file://${STORE}`, options: ['--replicas', 'all'] }],
    extraVolumes: [{ name: 'store', configMap: { name: 'store' } }],
    extraVolumeMounts: [{ name: 'store', mountPath: STORE }],
    extraEnv: [{ name: 'RINGLOAD_CACHE_REGION_SIZE_BYTES', value: '16MiB' }],
  };
  const chart = ['ringload', 'deploy/kubernetes/ringload', '--set-json', JSON.stringify(values)];
  const { stdout } = await run(HELM, ['template', ...chart]);
  const names = ['ringload', 'ringload-node', `*.${PEERS}`, `*.${PODS}`];
  const { key, cert } = authority.issue({ names });
  const data = { 'tls.key': btoa(key), 'tls.crt': btoa(cert), 'ca.crt': btoa(authority.cert) };
  const others = [
    { kind: 'Secret', metadata: { name: 'tls' }, data },
    { kind: 'ConfigMap', metadata: { name: 'store' }, data: { weights: 'of a model' } },
  ];
  return new Manifests([stdout, ...others.map((each) => JSON.stringify(each))].join('\n---\n'));
}

/** Writes the volumes of the pod's container. @returns its command with its variables */
async function layOut(
  pod: Pod,
  { containers, volumes = [] }: PodSpec,
  { manifests, folder }: { manifests: Manifests; folder: string },
): Promise<string[]> {
  const inside = (text: string): string =>
    text.replaceAll(STORE, `${folder}/store`).replace(OWN_PATHS, `${folder}/${pod}$&`);
  const { volumeMounts = [], env = [], command, args = [] } = containers[0]!;
  for (const { name, mountPath } of volumeMounts) {
    const { secret, configMap } = volumes.find((each) => each.name === name) ?? {};
    let files = secret ? manifests.contents('Secret', secret.secretName) : {};
    if (configMap) files = manifests.contents('ConfigMap', configMap.name);
    if (configMap?.items) files = { 'ringload.yaml': files[configMap.items[0]!.key]! };
    await mkdir(inside(mountPath), { recursive: true });
    for (const [file, text] of Object.entries(files)) {
      await writeFile(join(inside(mountPath), file), inside(text), { mode: 0o440 });
    }
  }
  const variables = env.map(({ name, value, valueFrom }) => {
    const field = valueFrom?.fieldRef?.fieldPath === 'status.podIP' ? ADDRESSES[pod] : pod;
    return `${name}=${value?.replace('$(POD_NAME)', pod) ?? field}`;
  });
  const withoutTini = command?.slice(2) ?? ['ringload'];
  const ofImage = 'RINGLOAD_PEER_DATA_DIR=/var/lib/ringload';
  return ['env', ofImage, ...variables, ...withoutTini, ...args].map(inside);
}

for (const scheme of ['http', 'https']) {
  requires(missing)(`chart: members and a guest work with IPv6 and ${scheme}`, async (t) => {
    t.timeout(PATIENCE_MS);
    const temporary = await testFolder(t, 'ipv6');
    const folder = temporary.path;
    const enter = await openNetwork(t, folder);
    const authority = new CertificateAuthority();
    const manifests = await render(scheme === 'https', authority);
    await writeCommand(join(folder, 'bin'), DEFAULT_PROGRAM);
    await writeFile(join(folder, 'ca.crt'), authority.cert);
    const PATH = `${folder}/bin:/usr/sbin:/usr/bin:/bin`;
    const env = cleanEnvironment({
      PATH,
      CURL_CA_BUNDLE: join(folder, 'ca.crt'),
      no_proxy: '*',
      token: 'any',
    });
    const inPod = async (pod: Pod, words: readonly string[]): Promise<string> =>
      (await run('ip', [...enter(pod), ...words], { env })).stdout;
    const specOf = (kind: string): PodSpec => manifests.find(kind, /./).spec!.template.spec;

    const start = async (pod: Pod, spec: PodSpec): Promise<void> => {
      const args = [...enter(pod), ...(await layOut(pod, spec, { manifests, folder }))];
      const child = await Child.start({ command: 'ip', args, env });
      t.teardown(async () => {
        await child.stop(0);
      });
      const { path } = spec.containers[0]!.startupProbe!.httpGet;
      const url = `${scheme}://[${ADDRESSES[pod]}]:19999${path}`;
      await waitFor(() => inPod('client', ['curl', '--fail', '--insecure', url]), {
        what: `the startup probe of ${pod}`,
        deadlineMs: 60_000,
        intervalMs: 500,
        context: () => child.logs(),
      });
    };
    const member = specOf('StatefulSet');
    await Promise.all([start('ringload-0', member), start('ringload-1', member)]);
    await start('guest', specOf('DaemonSet'));

    const page = await Page.read('docs/kubernetes.md');
    const path = `file://${folder}/store`;
    const text = page
      .take('Guests', 'yaml')
      .replace('http', scheme)
      .replace('s3://datasets/model', path);
    const probe = (parse(text) as PodContainer).readinessProbe!.exec!.command;
    await t.throwsAsync(inPod('client', probe), { message: /error: 503/ });
    const load = await layOut('client', specOf('Job'), { manifests, folder });
    t.regex(await inPod('client', load), /1 of 1 ha\w+ all files/);
    await t.notThrowsAsync(inPod('client', probe));

    // Commands in a pod use IPv4's loopback.
    const offer = await inPod('guest', [
      'curl',
      '--insecure',
      `${scheme}://127.0.0.1:19999/v1/files/places`,
    ]);
    const { guest } = JSON.parse(offer) as { guest: string };
    const read = [
      'env',
      `RINGLOAD_CA_FILE=${folder}/ca.crt`,
      `RINGLOAD_PEER=${scheme}://${guest}`,
      'ringload',
      'cat',
      `${path}/weights`,
    ];
    t.is(await inPod('client', read), 'of a model');
  });
}
