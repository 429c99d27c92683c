/**
 * One real peer, and every transfer between it and an under store that lanes do not make. Each transfer
 * is measured by the processor time of the peer's threads. Linux only.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { createServer, request, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { Cluster } from './cluster.ts';
import { tempFolder } from './temp-folder.ts';
import { TestHub } from './test-hub.ts';

export interface TransferCost {
  readonly name: string;
  readonly seconds: number;
  /** Processor time of the peer's main thread. */
  readonly mainSeconds: number;
  /** Processor time of all its threads. */
  readonly cpuSeconds: number;
}

export interface TransferOptions {
  readonly sizeBytes: number;
  /** Of each transfer, 16 at a time. Default 1; with more, the hub is left out. */
  readonly objectCount?: number;
  readonly roundCount: number;
  /** Adds a job. Its listing and its log entries cost the main thread time that no byte causes. */
  readonly withLoad?: boolean;
  readonly program?: string;
  readonly env?: Readonly<Record<string, string | number>>;
}

/** `/proc` counts the time of a process in these units. */
const TICKS_PER_SECOND = 100;

/** @returns the costs of each round. The first round includes the start of threads. */
export async function measureTransfers(options: TransferOptions): Promise<TransferCost[][]> {
  const { sizeBytes, objectCount = 1, roundCount, withLoad = false, ...peerOptions } = options;
  const rounds = Array.from({ length: roundCount }, (_, round) => `r${round}`);
  const bytes = Buffer.alloc(sizeBytes, randomBytes(100_003));
  const sum = crc32(bytes);
  await using folder = await tempFolder('transfers');
  await using hub = await TestHub.start();
  await using bucket = await startBucket();
  const [data, past] = [join(folder.path, 'data'), join(folder.path, 'past')];
  for (const path of [data, past]) await mkdir(path);
  await writeFile(join(past, 'file'), bytes);
  hub.commit('org/model', Object.fromEntries(rounds.map((round) => [round, bytes])));
  await using cluster = await Cluster.start({
    peers: 1,
    timers: 'default',
    cacheCapacity: String(2 ** 28 + 4 * roundCount * objectCount * sizeBytes),
    mounts: [
      `file://${data},writes=live`,
      `file://${past},freshness=skip`,
      `hf://org/model,endpoint=${hub.url}`,
      `s3://bucket,endpoint=${bucket.url},region=us-east-1,credentials=anonymous,writes=live`,
    ],
    ...peerOptions,
  });
  const peer = await cluster.waitForLeader();

  const send = async (method: string, target: string, body?: Buffer | string, headers = {}) => {
    const outgoing = request(`${peer.s3Url}/${target}`, { method, headers, agent: false }).end(
      body,
    );
    const [response] = (await once(outgoing, 'response')) as [IncomingMessage];
    assert.equal(response.statusCode, 200, `${method} ${target}`);
    return response;
  };
  const text = async (...asked: Parameters<typeof send>): Promise<string> => {
    const response = Buffer.concat((await (await send(...asked)).toArray()) as Buffer[]).toString();
    assert.doesNotMatch(response, /<Error>/);
    return response;
  };
  const get = async (target: string): Promise<void> => {
    assert.equal(await sumOf(await send('GET', target)), sum, target);
  };
  /** Asks seldom, because the answers cost the main thread time, too. */
  const load = async (path: string): Promise<void> => {
    const { jobId } = await peer.api.submit({ path });
    const { state } = await peer.api.json<{ state: string }>('GET', `/v1/jobs/${jobId}?wait=60s`);
    assert.equal(state, 'SUCCEEDED');
  };

  const each = (transfer: (name: string) => Promise<unknown>) => (round: string) => {
    let next = 0;
    const work = async (): Promise<void> => {
      while (next < objectCount) await transfer(`${round}/${next++}`);
    };
    return Promise.all(Array.from({ length: 16 }, work));
  };

  const transfers: Record<string, (round: string) => Promise<unknown>> = {
    'upload to file://': each((name) => text('PUT', `data/${name}`, bytes)),
    'upload to S3': each(async (name) => {
      await text('PUT', `bucket/${name}`, bytes);
      assert.equal(bucket.sums.get(name), sum);
    }),
    'upload in parts to file://': each(async (name) => {
      const [, id = ''] =
        /<UploadId>([^<]+)/.exec(await text('POST', `data/p${name}?uploads`)) ?? [];
      const upload = `data/p${name}?uploadId=${id}`;
      const { etag = '' } = (await send('PUT', `${upload}&partNumber=1`, bytes)).resume().headers;
      const part = `<Part><PartNumber>1</PartNumber><ETag>${etag}</ETag></Part>`;
      await text('POST', upload, `<CompleteMultipartUpload>${part}</CompleteMultipartUpload>`);
    }),
    'copy from file:// to S3': each(async (name) => {
      await text('PUT', `bucket/c${name}`, undefined, { 'x-amz-copy-source': `data/p${name}` });
      assert.equal(bucket.sums.get(`c${name}`), sum);
    }),
    'first read from file://': each((name) => get(`data/p${name}`)),
    ...(objectCount === 1 && {
      'first read from the hub': async (round) => {
        assert.equal(crc32(await peer.api.readFile(`hf://org/model/${round}`)), sum);
      },
    }),
    ...(withLoad && { 'load from file://': (round) => load(`file://${data}/${round}`) }),
    'read past the caches': each(() => get('past/file')),
  };
  const costs: TransferCost[][] = [];
  for (const round of rounds) {
    const ofRound: TransferCost[] = [];
    for (const [name, transfer] of Object.entries(transfers)) {
      const before = await usageOf(peer.pid);
      await transfer(round);
      const after = await usageOf(peer.pid);
      ofRound.push({
        name,
        seconds: after.seconds - before.seconds,
        mainSeconds: after.mainSeconds - before.mainSeconds,
        cpuSeconds: after.cpuSeconds - before.cpuSeconds,
      });
    }
    costs.push(ofRound);
    await get(`data/${round}/0`);
  }
  return costs;
}

export async function usageOf(pid: number): Promise<Omit<TransferCost, 'name'>> {
  const [runNs] = (await readFile(`/proc/${pid}/task/${pid}/schedstat`, 'utf8')).split(' ');
  const stat = await readFile(`/proc/${pid}/stat`, 'utf8');
  const [user, system] = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(11);
  return {
    seconds: performance.now() / 1000,
    mainSeconds: Number(runNs) / 1e9,
    cpuSeconds: (Number(user) + Number(system)) / TICKS_PER_SECOND,
  };
}

async function sumOf(body: AsyncIterable<Buffer>): Promise<number> {
  let sum = 0;
  for await (const chunk of body) sum = crc32(chunk, sum);
  return sum;
}

/** An S3 store that accepts every request, and keeps only the CRC32 of each body, by key. */
async function startBucket() {
  const sums = new Map<string, number>();
  const server = createServer((incoming, response) => {
    const key = new URL(incoming.url ?? '', 'http://store').pathname.slice('/bucket/'.length);
    void sumOf(incoming).then((sum) => {
      sums.set(key, sum);
      response.writeHead(200, { etag: '"e"' }).end();
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    sums,
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    [Symbol.asyncDispose]: async (): Promise<void> => {
      server.closeAllConnections();
      await once(server.close(), 'close');
    },
  };
}
