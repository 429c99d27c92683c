/** The sample store and the peers of the demo, on loopback. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import type { JobStatus } from '../../load/job/report/job-status.ts';
import { type Processes, requireAlive, type Started, textOf } from '../processes.ts';

export interface Store {
  readonly started: Started;
  readonly endpoint: string;
}

export interface DemoPeer {
  readonly number: number;
  readonly address: string;
  readonly started: Started;
}

export interface SampleFile {
  readonly key: string;
  readonly sizeBytes: number;
  readonly sha256: string;
}

const BUCKET = 'demo';
export const MOUNT = `s3://${BUCKET}`;
/** About 300 MB take some twelve seconds. */
export const THROTTLE = '24MB';
const PEER_COUNT = 3;
const FILE_COUNT = 10;
const PEER_SETTINGS = {
  // After that silence the dead peer's share is loaded elsewhere.
  RINGLOAD_LIVENESS_DOWN_AFTER_MS: '6000',
  RINGLOAD_S3_PORT: '0',
  // With a slow store and all files at once, all would be done in the same moment.
  RINGLOAD_LOAD_CONCURRENCY: '2',
};

/** @param first undefined: any. @throws if a port is in use */
export async function freePorts(first: number | undefined): Promise<number[]> {
  const servers = Array.from({ length: PEER_COUNT }, () => createServer());
  try {
    const ports: number[] = [];
    for (const [index, server] of servers.entries()) {
      const port = first === undefined ? 0 : first + index;
      await once(server.listen(port, '127.0.0.1'), 'listening').catch(() => {
        throw new Error(`port ${port} is in use by another program`);
      });
      ports.push((server.address() as AddressInfo).port);
    }
    return ports;
  } finally {
    for (const server of servers) server.close();
  }
}

export async function startStore(processes: Processes): Promise<Store> {
  const words = ['--port', '0', '--bucket', BUCKET, '--throttle', THROTTLE, '--json'];
  const started = processes.start(['sample-store', ...words], { log: 'store.log' });
  const endpoint = await processes.until('the sample store to start', () => {
    requireAlive(started, 'the sample store');
    return /"endpoint"\s*:\s*"([^"]+)"/.exec(textOf(started.stdout))?.[1];
  });
  return { started, endpoint };
}

export async function startPeers(
  processes: Processes,
  { folder, ports, store }: { folder: string; ports: readonly number[]; store: Store },
): Promise<DemoPeer[]> {
  const mount = `${MOUNT},endpoint=${store.endpoint},region=us-east-1,forcePathStyle=true,credentials=anonymous`;
  const peers = ports.map((port, index): DemoPeer => {
    const name = `peer-${index + 1}`;
    const words = [
      ...['serve', '--data-dir', join(folder, name), '--rest-port', String(port)],
      ...['--expect', String(ports.length), '--mount', mount],
      ...ports.flatMap((other) => ['--join', `127.0.0.1:${other}`]),
    ];
    const started = processes.start(words, { log: `${name}.log`, settings: PEER_SETTINGS });
    return { number: index + 1, address: `127.0.0.1:${port}`, started };
  });
  for (const { number, address } of peers) {
    await processes.until(`peer ${number} to be ready`, async () => {
      for (const peer of peers) requireAlive(peer.started, `peer ${peer.number}`);
      return (await ask(address, '/readyz')) !== undefined;
    });
  }
  return peers;
}

export async function newestJob(peers: readonly DemoPeer[]): Promise<JobStatus | undefined> {
  for (const { address } of peers) {
    const list = await ask(address, `/v1/jobs?path=${encodeURIComponent(MOUNT)}`);
    if (list !== undefined) return (list as { jobs: JobStatus[] }).jobs[0];
  }
  return undefined;
}

/** Waits while none of them leads, as after a death or on a busy machine. */
export function leaderOf(processes: Processes, peers: readonly DemoPeer[]): Promise<DemoPeer> {
  return processes.until('a leader', async () => {
    const words = ['cluster', 'leader', '--json', ...peerFlag(peers)];
    const { exit, stdout } = await processes.run(words);
    if (exit !== 0) return undefined;
    // Others name a dead leader until they have missed it.
    const { leader } = JSON.parse(textOf(stdout)) as { leader: { address: string } };
    return peers.find(({ address }) => address === leader.address);
  });
}

export function peerFlag(peers: readonly DemoPeer[]): string[] {
  return ['--peer', peers.map(({ address }) => address).join(',')];
}

/** Two with odd names, then one of each size, as the store has them. */
export async function sampleFiles({ endpoint }: Store): Promise<SampleFile[]> {
  const xml = await (await fetch(`${endpoint}/${BUCKET}?list-type=2&encoding-type=url`)).text();
  const listed = [...xml.matchAll(/<Key>([^<]*)<\/Key>[^]*?<Size>(\d+)<\/Size>/g)]
    .map(([, key = '', size]) => ({
      key: decodeURIComponent(key.replaceAll('+', ' ')),
      sizeBytes: Number(size),
    }))
    .sort((a, b) => a.sizeBytes - b.sizeBytes);
  if (listed.length === 0) throw new Error('the store lists nothing');
  const odd = listed.filter(({ key }) => /[^\w./-]/.test(key)).slice(0, 2);
  const bySize = new Map(listed.map((file) => [file.sizeBytes, file]));
  const files: SampleFile[] = [];
  for (const file of [...new Set([...odd, ...bySize.values()])].slice(0, FILE_COUNT)) {
    const path = file.key.split('/').map(encodeURIComponent).join('/');
    const response = await fetch(`${endpoint}/${BUCKET}/${path}`);
    if (!response.ok) throw new Error(`the store responded ${response.status} for ${file.key}`);
    files.push({ ...file, sha256: sha256Of(Buffer.from(await response.arrayBuffer())) });
  }
  return files;
}

export function sha256Of(bytes: Buffer): string {
  return createHash('sha256').update(bytes).digest('hex');
}

/** Undefined: the peer is away or refuses. */
async function ask(address: string, target: string): Promise<unknown> {
  try {
    const signal = AbortSignal.timeout(2000);
    const response = await fetch(`http://${address}${target}`, { signal });
    const body = await response.json();
    return response.ok ? body : undefined;
  } catch {
    return undefined;
  }
}
