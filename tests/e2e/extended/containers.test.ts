/**
 * The container image, made by the steps of its Dockerfile, and the Helm chart, whose pods are started
 * from that image with the settings, files, variables and probes of the rendered manifests.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { chown, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { ExecutionContext } from 'ava';
import { hostAndPort } from '../../../src/base/text/host-port.ts';
import { KIB } from '../../../src/base/units.ts';
import { ObjectSet } from '../../../src/cli/sample/object-set.ts';
import { startSampleStore } from '../../../src/cli/sample/sample-store.ts';
import { CONTAINER, Kubelet, NO_NODE } from '../fuse/kubelet.ts';
import { Cluster } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { type TempFolder, tempFolder } from '../../support/temp-folder.ts';
import { waitFor } from '../../support/wait-for.ts';
import { sharedByTests } from '../../support/shared.ts';
import { ContainerImage, NO_IMAGE } from './support/container-image.ts';
import type { ImageSettings } from './support/dockerfile.ts';
import { commandLine, Manifests, type PodSpec, probe, volumeLines } from './support/pods.ts';
import { pageBlocks } from './support/page-commands.ts';
import { TestHosts } from './support/test-hosts.ts';

const run = promisify(execFile);
const HELM = '.cache/deploy-tools/helm';
const VALIDATE = '.cache/deploy-tools/python/bin/kubernetes-validate';
const CHART = 'deploy/kubernetes/ringload';

const missing = [HELM, VALIDATE].every(existsSync)
  ? (NO_IMAGE ?? (await TestHosts.missing()))
  : 'tests/e2e/extended/install-deploy-tools.sh';

let folder: TempFolder | undefined;
let image: ContainerImage;

sharedByTests(
  async () => {
    if (missing !== undefined) return;
    folder = await tempFolder('containers');
    image = await ContainerImage.build(folder.path);
  },
  () => folder?.[Symbol.asyncDispose](),
);

for (const host of ['127.0.0.1', '::1']) {
  requires(missing)(`image: it serves and loads at ${host}, read-only and without root`, (t) =>
    servesAndLoads(t, host),
  );
}

async function servesAndLoads(t: ExecutionContext, host: string): Promise<void> {
  t.timeout(300_000);
  const volume = join(folder!.path, `volume-${host}`);
  await mkdir(volume);
  const [uid = 0, gid = 0] = image.settings.user.split(':').map(Number);
  await chown(volume, uid, gid);

  const mount = 's3://demo,endpoint=http://127.0.0.1:9000,credentials=anonymous';
  const place = ['--insecure', '--advertise-host', host];
  const container = await image.start(volume, ['serve', ...place, '--mount', mount]);
  const context = (): string => container.child.logs();
  const works = (line: string): Promise<boolean> => container.run(line).then(() => true);
  try {
    await waitFor(() => works(image.settings.healthcheck!), {
      what: 'the health check',
      deadlineMs: 60_000,
      context,
    });
    t.regex(await container.run('node --version'), /^v26\./);
    t.not(await container.run('id --user'), '0');
    await t.throwsAsync(container.run('touch /etc/ringload/x'), {
      message: /Read-only file system/,
    });
    // Their parents end first, so that the first process has to take their exit codes.
    await container.run('(ringload sample-store >/dev/null 2>&1 &)');
    await container.run('(true &)');
    await waitFor(() => works('curl --silent http://127.0.0.1:9000/demo'), {
      what: 'the sample store',
      deadlineMs: 30_000,
    });
    const [rest, s3] = [19999, 29998].map((port) => hostAndPort(host, port));
    const file = 'demo/datasets/labels/0007.json';
    t.regex(
      await container.run(`ringload load s3://demo/models/llama --peer '${rest}'`),
      /SUCCEEDED/,
    );
    t.is(
      await container.run(`curl --fail --silent 'http://${s3}/${file}'`),
      await container.run(`ringload cat s3://${file}`),
    );
    t.is(await container.run(`grep -l '^State:.Z' /proc/[0-9]*/status || true`), '');
    await container.signal('SIGTERM');
    t.deepEqual(await container.child.exited, { code: 0, signal: null });
  } finally {
    await container.child.stop();
  }
}

requires(missing)('image: the commands of the manual start a closed peer', async (t) => {
  t.timeout(300_000);
  const volume = join(folder!.path, 'volume-closed');
  await mkdir(volume);
  const [uid = 0, gid = 0] = image.settings.user.split(':').map(Number);
  await chown(volume, uid, gid);
  const refused = await image.start(volume, ['serve', '--advertise-host', 'localhost']);
  t.not((await refused.child.exited).code, 0);
  t.regex(refused.child.logs(), /there is no cluster secret/);

  // The stand-in for Docker prints what follows the name of the image.
  const docker = `docker() {
    [ "$5" != --entrypoint ] || printf '%s\\0' "$6" >&3
    while [ "$1" != ringload ] || [ "$last" = --name ]; do last=$1; shift; done
    [ "$2" = -c ] || printf 'ringload\\0' >&3
    shift; printf '%s\\0' "$@" '' >&3
  }; exec 3>&1`;
  const block = await dockerCommands('after you have built');
  const { stdout } = await run('bash', ['-ec', `${docker}\n${block}`], { cwd: folder!.path });
  const [secret, access, serve] = stdout.split('\0\0').map((words) => words.split('\0'));
  const start = ([program = '', ...args]: string[] = []) => image.start(volume, args, [program]);
  t.like(await (await start(secret)).child.exited, { code: 0 });
  const made = await start(access);
  await made.child.exited;
  const [token] = /rl_[\w-]+/.exec(made.child.logs())!;
  const container = await start(serve);
  try {
    const status = `RINGLOAD_TOKEN=${token} ringload cluster status`;
    const context = (): string => container.child.logs();
    await waitFor(() => container.run(status), { what: 'the peer', deadlineMs: 60_000, context });
    await t.notThrowsAsync(container.run(image.settings.healthcheck!));
    const curl = "curl --silent --output /dev/null --write-out '%{http_code}'";
    t.is(await container.run(`${curl} http://127.0.0.1:19999/v1/jobs`), '401');
    t.is(await container.run(`${curl} http://127.0.0.1:29998/`), '403');
  } finally {
    await container.signal('SIGTERM');
    await container.child.stop();
  }
});

const SETTINGS = { ufs: { mounts: [{ path: 's3://datasets', endpoint: 'http://store:9000' }] } };
const VALUES = {
  settings: SETTINGS,
  secrets: { access: 'ringload-access', store: 'ringload-store' },
  loads: [{ name: 'train', path: 's3://datasets/train', options: ['--snapshot'] }],
  loadToken: 'ringload-trainer',
};

async function rendered(values: object): Promise<string> {
  const file = join(folder!.path, 'values.yaml');
  await writeFile(file, JSON.stringify(values));
  const chart = [
    CHART,
    '--values',
    'tests/e2e/extended/support/named-secrets.yaml',
    '--values',
    file,
  ];
  await run(HELM, ['lint', '--strict', ...chart]);
  return (await run(HELM, ['template', 'ringload', ...chart])).stdout;
}

requires(missing)('chart: Kubernetes knows every field, whatever the values', async (t) => {
  const tls = {
    ...VALUES,
    secrets: { tls: 'ringload-tls' },
    settings: { tls: { required: true } },
  };
  const details = { storage: { className: 'local' }, image: { pullSecrets: [{ name: 'pull' }] } };
  const csi = { enabled: true, write: true, spoolSize: '1GiB', nodeSelector: { gpu: 'yes' } };
  const volumes = [{ csi: { enabled: true } }, { ...tls, csi }];
  for (const [index, values] of [{}, VALUES, tls, details, ...volumes].entries()) {
    const file = join(folder!.path, `rendered-${index}.yaml`);
    await writeFile(file, await rendered(values));
    await t.notThrowsAsync(run(VALIDATE, ['--strict', file]));
  }
  await t.notThrowsAsync(run(VALIDATE, ['--strict', 'deploy/kubernetes/train.yaml']));
});

requires(missing)('chart: only csi.enabled adds volumes, and only csi.write writes', async (t) => {
  t.notRegex(await rendered(VALUES), /csi|DaemonSet|privileged/i);
  const text = await rendered({ csi: { enabled: true } });
  t.notRegex(text, /--allow-write/);
  t.is(text.match(/hostPID: true/g)?.length, 1);
  t.is(text.match(/privileged: true/g)?.length, 1);
  t.like(new Manifests(text).find('DaemonSet', /mounter$/), {
    spec: { updateStrategy: { type: 'OnDelete' } },
  });
  await t.throwsAsync(rendered({ csi: { enable: true } }));
});

requires(missing ?? NO_NODE)('chart: driver and mounter of the image serve a volume', async (t) => {
  t.timeout(120_000);
  const path = `file://${folder!.path}/store`;
  await mkdir(join(folder!.path, 'store'));
  const mounts = [`${path},writes=live`];
  await using cluster = await Cluster.start({ peers: 1, mounts });
  await using node = await Kubelet.create();
  const csi = { enabled: true, write: true, kubeletDir: node.dir, readAhead: '1MiB' };
  const manifests = new Manifests(await rendered({ csi: { ...csi, spoolSize: '1MiB' } }));
  for (const part of [/mounter$/, /driver$/]) {
    const { containers, volumes, hostPID } = manifests.find('DaemonSet', part).spec!.template.spec;
    const container = containers[0]!;
    const lines = container.volumeMounts!.map(({ name, mountPath }) => {
      const source = volumes!.find((each) => each.name === name)!.hostPath?.path;
      const how = source ? `mkdir -p ${source}; mount --rbind ${source}` : 'mount -t tmpfs none';
      return `mkdir -p "$0${mountPath}"; ${how} "$0${mountPath}"`;
    });
    const args = [...container.args!, '--peer', cluster.peers[0]!.restUrl];
    const asRoot = { ...image.settings, user: '0:0', workdir: '/' };
    const script = `mount --bind "$0" "$0"; ${lines.join('\n')}
      mount --rbind /proc "$0/proc"; mount --rbind /dev "$0/dev"; mount -o remount,bind,ro "$0"
      exec chroot "$0" ${commandLine({ ...container, args }, { manifests, image: asRoot, podName: 'gpu-7' })}`;
    const box = hostPID ? ['unshare', '--mount', '--propagation', 'unchanged'] : CONTAINER;
    await node.start([...box, 'bash', '-euc', script, image.root]);
  }
  await node.findDriver();
  const volume = { pod: 'writer', attributes: { path, write: 'true' } };
  t.is(await node.publish(volume), 'OK');
  t.like(await node.inPod(volume, 'echo weights >"$M/last"; cat "$M/last"'), {
    stdout: 'weights\n',
  });
  t.is(await readFile(join(folder!.path, 'store/last'), 'utf8'), 'weights\n');
  t.is(await node.unpublish(volume), 'OK');
});

async function dockerCommands(place: string): Promise<string> {
  const blocks = pageBlocks(await readFile('docs/install.md', 'utf8'));
  return blocks.find((block) => block.place.startsWith(`with Docker, ${place}`))!.commands;
}

/** Tools of the page that have nothing to talk to here: what they are told is checked. */
const STAND_INS = `
docker() { [ "$1" != build ] || test -e "$3"; }
npm() { :; }
`;

requires(missing)('page: the commands for Docker fit the image', async (t) => {
  const block = await dockerCommands('in a checkout');
  await t.notThrowsAsync(run('bash', ['-euc', STAND_INS + block]));
});

const secret = (name: string, data: Readonly<Record<string, string>>): string =>
  JSON.stringify({
    kind: 'Secret',
    metadata: { name },
    data: Object.fromEntries(
      Object.entries(data).map(([key, value]) => [key, Buffer.from(value).toString('base64')]),
    ),
  });

/** The containers of a pod one after the other, as far as they end. */
function podLines(
  { initContainers = [], containers }: PodSpec,
  known: { readonly manifests: Manifests; readonly image: ImageSettings },
): string {
  const all = [...initContainers, ...containers];
  return all.map((each) => commandLine(each, { ...known, podName: 'job' })).join('\n');
}

requires(missing)('chart: its pods found a cluster, and its jobs wait for the data', async (t) => {
  t.timeout(300_000);
  const objects = new ObjectSet();
  for (let n = 0; n < 40; n++) objects.put(`train/${n}.bin`, 100 * KIB + n);
  const pods = [0, 1, 2].map((n) => `ringload-${n}.ringload-peers.default.svc.cluster.local`);
  await using hosts = await TestHosts.create([...pods, 'job'], { ringload: pods[0]! });
  const place = { host: hosts.storeHost, port: 9000 };
  await using store = await startSampleStore({ bucket: 'datasets', objects, ...place });
  await Promise.all([...pods, 'job'].map((name) => hosts.boot(name, { base: image.root })));

  const token = await hosts.run('job', 'ringload access token t --role load --file a 2>/dev/null');
  const text = [
    await rendered(VALUES),
    await readFile('deploy/kubernetes/train.yaml', 'utf8'),
    secret('ringload-access', { 'access.yaml': await hosts.run('job', 'cat a') }),
    secret('ringload-store', { AWS_ACCESS_KEY_ID: 'any', AWS_SECRET_ACCESS_KEY: 'any' }),
    secret('ringload-trainer', { token: token.trim() }),
  ].join('\n---\n');
  const manifests = new Manifests(text);
  const { spec } = manifests.find('StatefulSet', /^ringload$/).spec!.template;
  const [peer] = spec.containers;
  const known = { manifests, image: image.settings };

  // Started first: it waits for the cluster.
  const load = manifests.find('Job', /^ringload-load-train/).spec!.template.spec;
  const report = hosts.run('job', podLines(load, known));
  report.catch(() => undefined);
  await Promise.all(
    pods.map((host, n) => {
      const command = commandLine(peer!, { ...known, podName: `ringload-${n}` });
      const volumes = volumeLines(spec, peer!, { manifests, user: image.settings.user });
      return hosts.run(host, `${volumes}\nsetsid ${command} >/var/log/peer 2>&1 </dev/null &`);
    }),
  );
  try {
    for (const host of pods) {
      for (const which of ['startupProbe', 'livenessProbe', 'readinessProbe'] as const) {
        await waitFor(() => probe(hosts, host, { container: peer!, which }), {
          what: `the ${which} of ${host}`,
          deadlineMs: 60_000,
        });
      }
    }
    t.regex(await report, /SUCCEEDED .*40\/40 files/);
    const train = manifests.find('Job', /^train$/).spec!.template.spec;
    const [trainer] = train.containers;
    // The project's image has no Python.
    const command = [...trainer!.command!.slice(0, -2), 'true'];
    const start = `exec 2>&1\n${podLines({ containers: [{ ...trainer!, command }] }, known)}`;
    t.regex(await hosts.run('job', start), /the job reads snapshot \S+ of s3:\/\/datasets\/train/);
  } catch (error) {
    for (const host of pods) t.log(await hosts.run(host, 'tail -n 20 /var/log/peer'));
    throw error;
  }
  t.true(store.totals().sentBytes >= 40 * 100 * KIB);
});
