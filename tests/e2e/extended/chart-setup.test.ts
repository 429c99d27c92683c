/** The chart's container for `setup`, run from the rendered manifests beside a real peer. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { parse, parseAllDocuments } from 'yaml';
import { runInside } from '../../unit/cli/support/run-inside.ts';
import { Kubelet, NO_NODE } from '../fuse/kubelet.ts';
import { PREVIOUS, releasedProgram } from '../released/releases.ts';
import { Child, cleanEnvironment } from '../../support/child.ts';
import { Cluster, DEFAULT_PROGRAM } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { SUITE_CLIENT } from '../../support/suite-token.ts';
import { tempFolder } from '../../support/temp-folder.ts';
import { waitFor } from '../../support/wait-for.ts';
import { writeCommand } from './support/operator.ts';
import { OWN_PATHS } from './support/pod-runner.ts';
import { Manifests, type PodContainer, type PodSpec } from './support/pods.ts';

const HELM = '.cache/deploy-tools/helm';
const VALIDATE = '.cache/deploy-tools/python/bin/kubernetes-validate';
const missing = [HELM, VALIDATE].every(existsSync)
  ? undefined
  : 'tests/e2e/extended/install-deploy-tools.sh';
const run = promisify(execFile);

async function rendered(...flags: string[]): Promise<string> {
  const chart = [
    'deploy/kubernetes/ringload',
    '--values',
    'tests/e2e/extended/support/named-secrets.yaml',
  ];
  return (await run(HELM, ['template', 'ringload', ...chart, ...flags])).stdout;
}

function setupFiles(manifests: string): { readonly script: string; readonly setup: Buffer } {
  const { data, binaryData } = parseAllDocuments(manifests)
    .find((each) => each.getIn(['metadata', 'name']) === 'ringload-setup')!
    .toJS() as Record<'data' | 'binaryData', Record<string, string>>;
  return { script: data['apply.sh']!, setup: Buffer.from(binaryData['cluster.yaml']!, 'base64') };
}

requires(missing)(
  'chart: it applies the file of cluster export, and removes nothing',
  async (t) => {
    await using folder = await tempFolder('chart');
    await using cluster = await Cluster.start({ peers: 1, mounts: [] });
    const env = { ...SUITE_CLIENT, RINGLOAD_PEER: new URL(cluster.peers[0]!.restUrl).host };
    const store = `endpoint=${cluster.peers[0]!.s3Url}`;
    await runInside(['mount', 'add', 's3://by-hand', store, 'credentials=anonymous', '--force'], {
      env,
    });

    const file = join(folder.path, 'given.yaml');
    const text = 'rules:\r\n  - { path: s3://by-hand/a, pinned: true }\r\n';
    await writeFile(file, text);
    const given = ['--set-file', `setup=${file}`];
    const secure = ['--set', 'secrets.access=a,secrets.tls=t,settings.tls.required=true'];
    await t.throwsAsync(rendered(...given, ...secure, '--set', 'setupToken='), {
      message: /setup needs setupToken/,
    });
    for (const flags of [given, [...given, ...secure, '--set', 'setupToken=ops']]) {
      await writeFile(join(folder.path, 'all.yaml'), await rendered(...flags));
      await t.notThrowsAsync(run(VALIDATE, ['--strict', join(folder.path, 'all.yaml')]));
      t.regex(await readFile(join(folder.path, 'all.yaml'), 'utf8'), /setup\/apply\.sh/);
    }
    t.regex(
      String(setupFiles(await rendered('--set', 'setup.rules[0].path=x')).setup),
      /^rules:\n- path: x/,
    );

    const { script, setup } = setupFiles(await rendered(...given));
    t.is(String(setup), text);
    await writeFile(join(folder.path, 'cluster.yaml'), setup);
    await writeFile(join(folder.path, 'apply.sh'), script);
    const program = `#!/bin/sh\nexec '${process.execPath}' '${DEFAULT_PROGRAM}' "$@"\n`;
    await writeFile(join(folder.path, 'ringload'), program, { mode: 0o755 });
    const child = await Child.start({
      command: 'sh',
      args: [join(folder.path, 'apply.sh')],
      env: {
        ...cleanEnvironment(),
        ...env,
        POD_NAME: 'ringload-0',
        PATH: `${folder.path}:/usr/bin:/bin`,
      },
    });
    try {
      await cluster.waitFor(() => child.logs().includes('add     rule'), 'the file to be applied');
      await writeFile(join(folder.path, 'cluster.yaml'), text.replace('/a', '/b'));
      await cluster.waitFor(() => child.logs().includes('by-hand/b'), 'the change to be applied');
    } finally {
      await child.stop();
    }
    const { stdout } = await runInside(['cluster', 'export'], { env });
    t.regex(stdout, /path: s3:\/\/by-hand\n[^]*by-hand\/a\n[^]*by-hand\/b\n/);
  },
);

requires(missing)('chart: each peer gets the labels of its number', async (t) => {
  await using folder = await tempFolder('chart');
  await writeFile(join(folder.path, 'ringload'), '#!/bin/sh\necho "$@"\n', { mode: 0o755 });
  const labels = [{ label: 'team=a', peers: [0, 11] }, { label: 'gpu/model=x' }];
  const manifests = await rendered('--set-json', `peerLabels=${JSON.stringify(labels)}`);
  const set = parseAllDocuments(manifests).find((each) => each.get('kind') === 'StatefulSet');
  const { command, args } = set!.toJS().spec.template.spec.containers[0] as Record<
    'command' | 'args',
    string[]
  >;
  const [program = '', ...words] = [...command.slice(command.indexOf('--') + 1), ...args];
  const flagsOf = async (POD_NAME: string): Promise<string> => {
    const env = { POD_NAME, PATH: `${folder.path}:/usr/bin:/bin` };
    return (await run(program, words, { env })).stdout.replace(args.join(' '), '').trim();
  };
  t.is(await flagsOf('my-0-ringload-11'), '--label team=a --label gpu/model=x');
  t.is(await flagsOf('my-0-ringload-1'), '--label gpu/model=x');
  await t.throwsAsync(rendered('--set', 'peerLabels[0].label=team'), { message: /peerLabels/ });
});

async function renderedWith(values: string): Promise<string> {
  await using folder = await tempFolder('chart');
  await writeFile(join(folder.path, 'values.yaml'), values);
  return await rendered('--values', join(folder.path, 'values.yaml'));
}

requires(missing)('chart: it refuses values that cannot work', async (t) => {
  for (const [values, message] of [
    ["{ loadToken: '', loads: [{ name: a, path: x }] }", /loads needs loadToken/],
    ["secrets: { access: '' }", /set secrets\.access to a Secret/],
    [
      "{ secrets: { access: '' }, settings: { access: { anonymousRole: read } } }",
      /secrets\.access/,
    ],
    ['loads: [{ name: a, path: x }, { name: a, path: z }]', /has the name a twice/],
    ['{ replicas: 1, loads: [{ name: a, path: x, options: [--replicas=2] }] }', /2 copies/],
    ['loads: [{ name: a, path: x, options: [--snapshot, --replicas, "4"] }]', /4 copies/],
    ['settings: { cluster: { expect: 5 } }', /would never form/],
    ['image: { repository: "host:5000/ringload:0.7.0" }', /put the tag into image\.tag/],
    ['image: { repository: "ringload@sha256:0f" }', /put the tag into image\.tag/],
    ['settings: { peer: { restPort: 8080 } }', /settings\.peer\.restPort must stay 19999/],
    ['guests: { settings: { s3: { port: 0 } } }', /guests\.settings\.s3\.port must stay 29998/],
    ['settings: { peer: { host: 127.0.0.1 } }', /loopback/],
    ['settings: { tls: { required: true } }', /needs secrets\.tls/],
    ['settings: { cache: { sendfile: off } }', /write 'off' in quotes/],
    ['settings: { cache: { restor: false } }', /settings\.cache\.restor is no setting/],
    ['guests: { settings: { level: debug } }', /guests\.settings\.level is no setting/],
    ['loads: [{ name: a, path: x, options: [--snapshots] }]', /unknown option '--snapshots'/],
    ['loads: [{ name: a, path: x, options: [--keep 1h] }]', /write a value as --option=value/],
    ['resources: { requests: { memory: 8Gi } }', /is 8Gi, which is above resources\.limits/],
    ['jobs: { resources: { requests: { cpu: 2 }, limits: { cpu: 1500m } } }', /raise the limit/],
    ['settings: { cache.restore: false }', /write it as \{ cache: \{ restore: VALUE \} \}/],
    ['settings: { cluster: { secret: x } }', /cluster\.secret is no setting/],
    ['resources: { limits: { memory: 4GiB } }', /4GiB, which is no quantity/],
    ['csi: { spoolSize: 50 gigs }', /spoolSize/],
    ['guests: { disks: [{ path: /mnt, size: half }] }', /size/],
  ] as const)
    await t.throwsAsync(renderedWith(values), { message }, values);
  for (const values of [
    'image: { repository: "host:5000/ringload@sha256", tag: 0f }',
    "settings: { peer: { restPort: 19999 }, cache: { sendfile: 'off' } }",
    'enabled: true',
    "{ secrets: { access: '' }, settings: { access: { file: /etc/own/access.yaml } } }",
    "{ loadToken: '', loads: [{ name: a, path: x }], settings: { access: { anonymousRole: load } } }",
    'settings: { preset: local, cache: , log: {} }',
    'loads: [{ name: a, path: x, options: [-q, --no-segmented, --keep, 1h, --json] }]',
    'resources: { requests: { memory: 4096Mi, cpu: 500m }, limits: { cpu: 1 } }',
    'resources: { requests: { memory: 4000000000 } }',
    'resources: { requests: { memory: 8Gi }, limits: { memory: } }',
    '{ csi: { spoolSize: 1.5 GB, readAhead: 64Mi }, guests: { disks: [{ path: /m, size: 50% }] } }',
    'loads: [{ name: a, path: x, options: [--replicas=3] }, { name: b, path: z }]',
  ])
    await t.notThrowsAsync(renderedWith(values), values);
  const numbered = await renderedWith('loads: [{ name: a, path: x, options: [--replicas, 2] }]');
  t.true(numbered.includes('["load","x","--replicas","2"]'));
});

requires(missing)('chart: an empty value means its default, or is named as missing', async (t) => {
  const defaults = parse(
    await readFile('deploy/kubernetes/ringload/values.yaml', 'utf8'),
  ) as object;
  const needed = ['image', 'replicas', 'clusterDomain', 'storage'];
  for (const name of needed)
    await t.throwsAsync(
      renderedWith(`${name}:`),
      { message: /don't meet the specifications/ },
      name,
    );
  const others = Object.keys(defaults).filter((name) => ![...needed, 'secrets'].includes(name));
  t.notRegex(await renderedWith(others.map((name) => `${name}:\n`).join('')), /<no value>|<nil>/);
  const all = `{ settings: { access: { anonymousRole: admin } }, secrets: , loads: [{ name: a, path: x }], setup: { rules: [] },
    csi: { enabled: true }, guests: { enabled: true, disks: [{ path: /mnt }] } }`;
  await t.notThrowsAsync(renderedWith(all));
});

requires(missing)('chart: a schedule keeps its key `on`, and peers mount no token', async (t) => {
  const text = await renderedWith(`{ secrets: { access: a }, setupToken: a,
    setup: { schedules: [{ path: x, every: 1h, on: pool=h100 }] } }`);
  t.deepEqual(parse(String(setupFiles(text).setup)), {
    schedules: [{ path: 'x', every: '1h', on: 'pool=h100' }],
  });
  const { volumes } = new Manifests(text).find('StatefulSet', /./).spec!.template.spec;
  t.like(volumes!.find(({ name }) => name === 'access')!.secret, {
    items: [{ key: 'access.yaml' }],
  });
});

requires(missing)('chart: with zones, a peer gets the zone of its pod', async (t) => {
  await using folder = await tempFolder('chart');
  const manifests = await rendered('--set', 'zones.enabled=true');
  await writeFile(join(folder.path, 'all.yaml'), manifests);
  await t.notThrowsAsync(run(VALIDATE, ['--strict', join(folder.path, 'all.yaml')]));
  t.regex(
    manifests,
    /RINGLOAD_PEER_ZONE\s+valueFrom:\s+fieldRef:\s+fieldPath: metadata\.labels\['topology\.kubernetes\.io\/zone'\]/,
  );
  t.notRegex(await rendered(), /RINGLOAD_PEER_ZONE/);
});

requires(missing)(
  'chart: a class of the system gets a quota, and peers get podLabels',
  async (t) => {
    const find = async (kind: string, ...flags: string[]): Promise<unknown> =>
      parseAllDocuments(await rendered(...flags))
        .find((each) => each.get('kind') === kind)
        ?.toJS();
    const csi = ['--set', 'csi.enabled=true'];
    const priorityClassName = 'system-node-critical';
    const scope = { scopeName: 'PriorityClass', operator: 'In', values: [priorityClassName] };
    t.like(await find('DaemonSet', ...csi), {
      spec: { template: { spec: { priorityClassName } } },
    });
    t.like(await find('ResourceQuota', ...csi), {
      spec: { scopeSelector: { matchExpressions: [scope] } },
    });
    t.is(await find('ResourceQuota', ...csi, '--set', 'csi.priorityClassName=own'), undefined);
    t.is(await find('ResourceQuota'), undefined);

    const labels = { 'azure.workload.identity/use': 'true' };
    t.like(await find('StatefulSet', '--set-json', `podLabels=${JSON.stringify(labels)}`), {
      spec: {
        template: { metadata: { labels: { ...labels, 'app.kubernetes.io/name': 'ringload' } } },
      },
    });
    await t.throwsAsync(rendered('--set', 'podLabels.use=true'), { message: /podLabels/ });
  },
);

requires(missing)('chart: localReads gives peers and mounters one directory', async (t) => {
  await using folder = await tempFolder('chart');
  t.notRegex(await rendered('--set', 'csi.enabled=true'), /ringload-local/);
  const text = await rendered('--set', 'csi.enabled=true,csi.localReads=true');
  await writeFile(join(folder.path, 'all.yaml'), text);
  await t.notThrowsAsync(run(VALIDATE, ['--strict', join(folder.path, 'all.yaml')]));
  const manifests = new Manifests(text);
  const peer = manifests.find('StatefulSet', /./).spec!.template.spec;
  const mounter = manifests.find('DaemonSet', /mounter$/).spec!.template.spec;
  const setting = peer.containers[0]!.env!.find(({ name }) => name.endsWith('LOCAL_SOCKET'));
  const directory = dirname(setting!.value!);
  const onHost = ({ volumes }: PodSpec, { volumeMounts }: PodContainer) => {
    const mount = volumeMounts!.find(({ mountPath }) => mountPath === directory);
    return volumes!.find(({ name }) => name === mount?.name)?.hostPath?.path;
  };
  const shared = '/run/ringload-local/default/ringload';
  t.is(onHost(peer, peer.containers[0]!), shared);
  t.is(onHost(peer, peer.initContainers![0]!), shared);
  t.is(onHost(mounter, mounter.containers[0]!), shared);
  t.is(peer.initContainers![0]!.command!.at(-1), directory);
});

requires(missing)('chart: values override probes, affinity and annotations', async (t) => {
  const affinity = { nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [] } };
  const values = {
    affinity,
    annotations: { released: 'a', both: 'a' },
    podAnnotations: { both: 'b' },
    startupProbe: { failureThreshold: 3 },
    readinessProbe: { tcpSocket: { port: 'rest' } },
    livenessProbe: { enabled: false },
  };
  const text = await rendered('--set-json', JSON.stringify(values));
  const { template } = new Manifests(text).find('StatefulSet', /./).spec!;
  t.like(template, { metadata: { annotations: { released: 'a', both: 'b' } }, spec: { affinity } });
  const { startupProbe, readinessProbe, livenessProbe } = template.spec.containers[0]!;
  t.like(startupProbe, { failureThreshold: 3, httpGet: { port: 'rest' } });
  t.like(readinessProbe, { tcpSocket: { port: 'rest' }, httpGet: undefined, periodSeconds: 5 });
  t.is(livenessProbe, undefined);
  await t.throwsAsync(rendered('--set', 'podAnnotations.a=1'), { message: /podAnnotations/ });
});

requires(missing)('chart: guests share a socket and a Service with the mounters', async (t) => {
  await using folder = await tempFolder('chart');
  await t.throwsAsync(rendered('--set', 'guests.enabled=true'), { message: /needs guests.disks/ });
  await t.throwsAsync(rendered('--set', 'extraVolumes[0].name=data'), { message: /the name data/ });
  const values = 'csi.enabled=true,secrets.tls=t,guests.enabled=true,guests.disks[0].path=/mnt';
  const text = await rendered('--set', values);
  await writeFile(join(folder.path, 'all.yaml'), text);
  await t.notThrowsAsync(run(VALIDATE, ['--strict', join(folder.path, 'all.yaml')]));
  const manifests = new Manifests(text);
  const templateOf = (name: RegExp) => manifests.find('DaemonSet', name).spec!.template;
  for (const name of [/guest$/, /mounter$/, /driver$/]) {
    const annotations = { 'cluster-autoscaler.kubernetes.io/enable-ds-eviction': 'false' };
    t.like(templateOf(name), { metadata: { annotations } });
  }
  const [guest, mounter] = [templateOf(/guest$/).spec, templateOf(/mounter$/).spec];
  const socketsOf = ({ volumes }: PodSpec) => volumes!.find(({ name }) => name === 'local');
  t.truthy(socketsOf(guest));
  t.deepEqual(socketsOf(mounter), socketsOf(guest));
  t.is(socketsOf(manifests.find('StatefulSet', /./).spec!.template.spec), undefined);
  t.true(mounter.containers[0]!.args!.includes('--peer=ringload-local:19999'));

  const program = '#!/bin/sh\necho "$RINGLOAD_PEER_ADVERTISE_HOST"\n';
  await writeFile(join(folder.path, 'ringload'), program, { mode: 0o755 });
  const [shell = '', ...words] = guest.containers[0]!.command!.slice(2);
  const env = {
    POD_IP: '10.1.2.3',
    RINGLOAD_PEER_ADVERTISE_HOST: '10.1.2.3',
    PATH: `${folder.path}:/usr/bin:/bin`,
  };
  t.is((await run(shell, words, { env })).stdout, '10-1-2-3.default.pod.cluster.local\n');
});

const GUESTS = { enabled: true, disks: [{ path: '/mnt' }] };

/** The pod templates of a peer, a guest and a load. */
async function templatesOf(values: object) {
  const all = { guests: GUESTS, loads: [{ name: 'a', path: 's3://a' }], ...values };
  const manifests = new Manifests(await rendered('--set-json', JSON.stringify(all)));
  return (kind: 'StatefulSet' | 'DaemonSet' | 'Job') => manifests.find(kind, /./).spec!.template;
}

requires(missing)('chart: Jobs run where the peers do, unless values say otherwise', async (t) => {
  const place = { nodeSelector: { pool: 'core' }, tolerations: [{ key: 'core' }] };
  const usual = await templatesOf(place);
  t.like(usual('Job').spec, place);

  const other = { nodeSelector: { pool: 'jobs' }, tolerations: [{ key: 'jobs' }] };
  const resources = { limits: { cpu: '1' } };
  const podAnnotations = { 'karpenter.sh/do-not-disrupt': 'false' };
  const jobs = { ...other, resources, podAnnotations, podLabels: { mesh: 'no' } };
  t.like((await templatesOf({ ...place, jobs }))('Job'), {
    metadata: { annotations: podAnnotations, labels: jobs.podLabels },
    spec: { ...other, initContainers: [{ resources }], containers: [{ resources }] },
  });
});

requires(missing)(
  'chart: Karpenter may drain peers, and each autoscaler is a choice',
  async (t) => {
    for (const [blockEviction, ofPeer, ofJob, isSafe] of [
      [null, undefined, 'true', 'false'],
      [{ karpenter: true }, 'true', 'true', 'false'],
      [{ karpenter: false, clusterAutoscaler: false }, undefined, undefined, 'true'],
    ] as const) {
      const of = await templatesOf({ blockEviction });
      const expected = [ofPeer, ofJob].map((stays) => ({
        metadata: {
          annotations: {
            'karpenter.sh/do-not-disrupt': stays,
            'cluster-autoscaler.kubernetes.io/safe-to-evict': isSafe,
          },
        },
      }));
      t.like([of('StatefulSet'), of('Job')], expected);
    }
  },
);

requires(missing)('chart: only pods with a host path get the SELinux options', async (t) => {
  const seLinuxOptions = { type: 'spc_t' };
  for (const localReads of [false, true]) {
    const of = await templatesOf({
      seLinuxOptions,
      guests: { ...GUESTS, enabled: !localReads },
      csi: { enabled: localReads, localReads },
    });
    t.like(of(localReads ? 'StatefulSet' : 'DaemonSet').spec.securityContext, { seLinuxOptions });
    t.like(of(localReads ? 'Job' : 'StatefulSet').spec.securityContext, {
      seLinuxOptions: undefined,
    });
  }
});

requires(missing)('chart: the user is a value, or left to the platform', async (t) => {
  const user = 1_000_730_000;
  const chosen = await templatesOf({ user });
  for (const kind of ['StatefulSet', 'DaemonSet', 'Job'] as const) {
    t.like(chosen(kind).spec.securityContext, { runAsUser: user, runAsGroup: user, fsGroup: user });
  }
  t.is(chosen('DaemonSet').spec.initContainers![0]!.command![1], `${user}:${user}`);
  const text = await rendered('--set', 'user=auto,loads[0].name=a,loads[0].path=x');
  t.notRegex(text, /runAsUser|runAsGroup|fsGroup:/);
  await t.throwsAsync(templatesOf({ user: 'auto' }), { message: /user must be a number/ });
});

requires(missing)('chart: the chart keeps a given address, affinity and priority', async (t) => {
  const own = { topologyKey: 'rack' };
  const apart = (...terms: object[]) => ({
    podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: terms },
  });
  const templateOf = await templatesOf({
    onePeerPerNode: true,
    affinity: apart(own),
    priorityClassName: 'high',
    guests: { ...GUESTS, priorityClassName: 'none', settings: { peer: { host: 'own' } } },
  });
  t.like(templateOf('StatefulSet').spec, {
    affinity: apart(own, { topologyKey: 'kubernetes.io/hostname' }),
    priorityClassName: 'high',
  });
  t.notRegex(JSON.stringify(templateOf('DaemonSet')), /priorityClassName|RINGLOAD_PEER_HOST/);
});

requires(missing)(
  'chart: guests keep a share free, and start with the previous image',
  async (t) => {
    await using folder = await tempFolder('chart');
    await mkdir(join(folder.path, 'cluster'));
    await writeFile(join(folder.path, 'cluster/secret'), 's'.repeat(48), { mode: 0o600 });
    await mkdir(join(folder.path, 'access'));
    const access = join(folder.path, 'access/access.yaml');
    await runInside(['access', 'token', 'ops', '--role', 'admin', '--file', access]);
    const settingsOf = async (program: string, settings = {}): Promise<string> => {
      const values = JSON.stringify({ guests: GUESTS, settings });
      const text = await rendered('--set-json', values);
      const manifests = new Manifests(text.replace(OWN_PATHS, folder.path));
      const file = join(folder.path, 'guest.yaml');
      await writeFile(file, manifests.contents('ConfigMap', 'ringload')['guest.yaml']!);
      await writeCommand(folder.path, program);
      const { command } = manifests.find('DaemonSet', /./).spec!.template.spec.containers[0]!;
      const env = {
        RINGLOAD_PEER_ADVERTISE_HOST: '127.0.0.1',
        PATH: `${folder.path}:/usr/bin:/bin`,
      };
      return (await run('env', [...command!.slice(2), 'config', 'show', '--config', file], { env }))
        .stdout;
    };
    t.regex(await settingsOf(DEFAULT_PROGRAM), /keepFreePercent\W+20\b/);
    t.regex(
      await settingsOf(DEFAULT_PROGRAM, { cache: { keepFreePercent: 0 } }),
      /keepFreePercent\W+0\b/,
    );
    t.regex(await settingsOf(releasedProgram(PREVIOUS)), /guest\W+true/);
  },
);

requires(missing ?? NO_NODE)(
  'chart: probes ask driver and mounter, and kill no mounter',
  async (t) => {
    await using node = await Kubelet.create();
    const text = await rendered('--set', `csi.enabled=true,csi.kubeletDir=${node.dir}`);
    const [driver, mounter] = [/driver$/, /mounter$/].map(
      (name) => new Manifests(text).find('DaemonSet', name).spec!.template.spec.containers[0]!,
    ) as [PodContainer, PodContainer];
    t.deepEqual([mounter.startupProbe, mounter.livenessProbe], [undefined, undefined]);
    const probes = [driver.livenessProbe, driver.readinessProbe, mounter.readinessProbe];
    const results = async (): Promise<string> => {
      const all = await Promise.all(probes.map((each) => node.run(each!.exec!.command)));
      return all.map(({ code }) => code === 0).join();
    };
    t.is(await results(), 'false,false,false');
    const started = await node.startDriver([]);
    t.is(await results(), 'true,true,false');
    await node.startMounter([]);
    t.is(await results(), 'true,true,true');
    started.kill('SIGKILL');
    await waitFor(async () => (await results()) === 'false,false,true', { what: 'a dead driver' });
  },
);
