/**
 * Three real peers for which koffi does not load, so that no connection can move to another thread. Two
 * of them have TLS. Linux counts the bytes that each thread reads and writes.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import type { ExecutionContext } from 'ava';
import { Agent, request } from 'undici';
import { MIB } from '../../../src/base/units.ts';
import { fileIdOf } from '../../../src/http/alluxio/worker/file-id.ts';
import { CertificateFiles } from '../../support/certificate-files.ts';
import { Cluster } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import type { Peer } from '../../support/peer-process.ts';
import { requires } from '../../support/requires.ts';
import { SUITE_HEADERS, SUITE_LINES } from '../../support/suite-token.ts';
import { tempFolder, type TempFolder } from '../../support/temp-folder.ts';
import { waitFor } from '../../support/wait-for.ts';
import { sharedByTests } from '../../support/shared.ts';

const NEED = process.platform === 'linux' ? undefined : 'Linux';
const onLinux = requires(NEED);

const FILE = randomBytes(8 * MIB);
/** Links, logs and the catalogue take a few kilobytes of it in a second. */
const MAIN_MAX_BYTES = FILE.length / 8;

let folder: TempFolder;
let cluster: Cluster;
let dispatcher: Agent;
let ca = '';
let root = '';
const workerPorts: number[] = [];

sharedByTests(
  async () => {
    if (NEED) return;
    folder = await tempFolder('without-koffi');
    const share = join(folder.path, 'share');
    root = `file://${share}/org/model`;
    await mkdir(join(share, 'org/model'), { recursive: true });
    await writeFile(join(share, 'org/model/file'), FILE);
    const certificates = await CertificateFiles.write(folder.path);
    ca = certificates.authority.cert;
    dispatcher = new Agent({ connect: { ca } });
    while (workerPorts.length < 3) workerPorts.push(await freePort());
    cluster = await Cluster.start({
      mounts: [`file://${share},writes=through,bucket=share`],
      foundedTogether: true,
      env: {
        NODE_OPTIONS: `--import ${new URL('../../support/without-koffi.js', import.meta.url).href}`,
        RINGLOAD_LOAD_SEGMENT_SIZE_BYTES: 2 * MIB,
        RINGLOAD_HF_REPOSITORIES: `file://${share}`,
        RINGLOAD_WORKER_ENABLED: true,
      },
      envOf: (index) => ({
        ...(index < 2 && certificates.env),
        RINGLOAD_WORKER_PORT: String(workerPorts[index]),
      }),
    });
    await load();
  },
  async () => {
    await (dispatcher as Agent | undefined)?.destroy();
    for (const each of [cluster, folder])
      await (each as typeof each | undefined)?.[Symbol.asyncDispose]();
  },
);

async function load(): Promise<void> {
  await cluster.waitForState(await cluster.submit({ path: root, replicas: 1 }), 'SUCCEEDED');
}

async function mainBytes({ pid }: Peer): Promise<number> {
  const counts = (await readFile(`/proc/${pid}/task/${pid}/io`, 'utf8')).match(/(?<=char: )\d+/g);
  return Number(counts?.[0]) + Number(counts?.[1]);
}

async function expectNoMainThread(t: ExecutionContext, what: string, work: () => Promise<void>) {
  const before = await Promise.all(cluster.peers.map(mainBytes));
  await work();
  const after = await Promise.all(cluster.peers.map(mainBytes));
  const most = Math.max(...after.map((bytes, at) => bytes - (before[at] ?? NaN)));
  t.true(most < MAIN_MAX_BYTES, `${what}: a main thread has moved ${most} bytes`);
}

async function send(url: string, options: Parameters<typeof request>[1] = {}): Promise<Buffer> {
  // The S3 port takes no token.
  const headers = {
    ...(/\/(?:v1|hf)\//.test(url) && SUITE_HEADERS),
    ...(options.headers as object),
  };
  const { statusCode, body } = await request(url, { ...options, headers, dispatcher });
  const bytes = Buffer.from(await body.arrayBuffer());
  if (statusCode !== 200) throw new Error(`${url}: ${statusCode} ${bytes.toString()}`);
  return bytes;
}

const first = (): Peer => cluster.peers[0] as Peer;
const content = (name = 'file'): string => `/v1/files/content?path=${root}/${name}`;
const getOf = (target: string, more = 'connection: close\r\n'): string =>
  `GET ${target} HTTP/1.1\r\nhost: localhost\r\n${SUITE_LINES}${more}\r\n`;

async function exchange(socket: Socket, requests: string): Promise<Buffer> {
  socket.write(requests);
  return Buffer.concat((await socket.toArray()) as Buffer[]);
}

for (const scheme of ['http', 'https']) {
  onLinux(`without koffi: reads and writes over ${scheme} pass no main thread`, async (t) => {
    const peer = first();
    t.regex(await peer.api.metrics(), /^ringload_sendfile_enabled 0$/m);
    const rest = `${scheme}://${peer.host}:${peer.restPort}`;
    const worker = `${scheme}://${peer.host}:${workerPorts[0]}`;
    const json = { 'content-type': 'application/json' };
    const batch = JSON.stringify({ files: [`${root}/file`] });
    const doors: Record<string, () => Promise<Buffer>> = {
      s3: () => send(`${peer.s3Url.replace('http', scheme)}/share/org/model/file`),
      rest: () => send(rest + content()),
      hub: () => send(`${rest}/hf/org/model/resolve/main/file`),
      batch: () => send(`${rest}/v1/files/batch`, { method: 'POST', headers: json, body: batch }),
      alluxio: () =>
        send(`${worker}/v1/chunk/${fileIdOf(`${root}/file`)}?ufsFullPath=${root}/file`),
      upload: async () => {
        await send(`${rest}/v1/writes?path=${root.replace(/model$/, scheme)}`, {
          method: 'PUT',
          body: FILE,
        });
        return readFile(join(folder.path, 'share/org', scheme));
      },
    };
    for (const [door, read] of Object.entries(doors)) {
      await expectNoMainThread(t, door, async () => {
        t.true((await read()).includes(FILE), door);
      });
    }
  });
}

onLinux('without koffi: nor do targets in absolute form, or requests behind others', async (t) => {
  const absolute = getOf(`http://localhost${content()}`);
  for (const requests of [absolute, getOf('/version', '') + getOf(content())]) {
    await expectNoMainThread(t, requests, async () => {
      t.true((await exchange(connect(first().restPort), requests)).includes(FILE));
    });
  }
});

onLinux('without koffi: a link that begins TLS as a client does is accepted', async (t) => {
  const options = { host: '127.0.0.1', port: first().restPort, localAddress: '127.0.0.9', ca };
  const link = getOf('/v1/peer', 'connection: upgrade\r\nupgrade: websocket\r\n');
  t.is((await exchange(connectTls(options), link)).length, 0);
  t.regex((await exchange(connectTls(options), link)).toString(), /x-ringload-refused/i);
  t.true((await exchange(connectTls(options), getOf(content()))).includes(FILE));
});

onLinux('without koffi: a serving thread ends, and port and links come back', async (t) => {
  const peer = first();
  const kept = connect(peer.restPort).on('error', () => undefined);
  kept.write(getOf('/version', ''));
  await once(kept, 'data');
  const closed = once(kept.resume(), 'close');
  await peer.kill('SIGUSR2');
  await closed;
  // The main thread accepts meanwhile, and the request waits for the next thread.
  await waitFor(() => peer.api.ready(), { what: 'the port' });
  t.true((await exchange(connect(peer.restPort), getOf(content()))).includes(FILE));
  const isInThread = async (): Promise<boolean> => {
    const { headers, body } = await request(`${peer.restUrl}/version`, { dispatcher });
    await body.dump();
    return headers['connection'] === 'keep-alive';
  };
  await waitFor(() => isInThread().catch(() => false), { what: 'the next thread to accept' });
  await writeFile(join(folder.path, 'share/org/model/second'), FILE);
  await load();
  await expectNoMainThread(t, 'afterwards', async () => {
    t.true((await exchange(connect(peer.restPort), getOf(content('second')))).includes(FILE));
  });
});

onLinux('without koffi: the others elect a new leader, and peers stop in order', async (t) => {
  const leader = await cluster.waitForLeader();
  t.deepEqual(await leader.stop(60_000), { code: 0, signal: null }, leader.logs());
  t.not(await cluster.waitForLeader({ other: leader }), leader);
});
