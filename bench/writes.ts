/**
 * Small writes through three peers, beside another build (`--against DIST`). The store is in this
 * process: it keeps nothing, and responds to a write after `--store-ms`.
 */
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { Cluster, DEFAULT_PROGRAM } from '../tests/support/cluster.ts';
import { runPairs, type Contender } from './support/pairs.ts';
import { printReport } from './support/report.ts';

export const question = 'How many small writes do three peers take, beside another build?';

const BODY = Buffer.alloc(1024);
const EMPTY_LISTING = '<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>';
const OPTIONS = {
  against: { type: 'string' },
  pairs: { type: 'string', default: '5' },
  count: { type: 'string', default: '1000' },
  writers: { type: 'string', default: '16' },
  'store-ms': { type: 'string', default: '30' },
  json: { type: 'boolean', default: false },
} as const;

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  const { against, json } = values;
  if (against === undefined) throw new Error('--against has to name the dist of another build');
  const [count, writerCount] = [Number(values.count), Number(values.writers)];
  const store = await startStore(Number(values['store-ms']));
  try {
    await using own = await startCluster(store, DEFAULT_PROGRAM);
    await using other = await startCluster(store, join(resolve(against), 'cli/main.js'));
    const subject = contenderOf('this build', own, count, writerCount);
    const yardstick = contenderOf(against, other, count, writerCount);
    // The first writes compile code, and change the format of the cluster.
    for (const contender of [subject, yardstick]) await contender.run();
    const comparison = await runPairs({ subject, yardstick, pairs: Number(values.pairs) });
    const note = `${count} writes of 1 KiB by ${writerCount} writers over 3 peers; the store takes ${values['store-ms']} ms`;
    printReport('writes', comparison, [note], { json });
  } finally {
    store.close().closeAllConnections();
  }
}

async function startStore(delayMs: number): Promise<Server> {
  const server = createServer((request, response) => {
    const body = request.method === 'GET' ? EMPTY_LISTING : '';
    request.resume().on('end', () => {
      setTimeout(() => response.writeHead(200, { etag: '"1"' }).end(body), delayMs);
    });
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return server;
}

function startCluster(store: Server, program: string): Promise<Cluster> {
  const endpoint = `http://127.0.0.1:${(store.address() as AddressInfo).port}`;
  return Cluster.start({
    timers: 'default',
    mounts: [`s3://bench,endpoint=${endpoint},region=local,writes=through,credentials=env:ID:KEY`],
    env: { ID: 'id', KEY: 'key' },
    program,
  });
}

function contenderOf(name: string, cluster: Cluster, count: number, writers: number): Contender {
  const { peers } = cluster;
  let writtenCount = 0;
  const write = async (writer: number, lastCount: number): Promise<void> => {
    while (writtenCount < lastCount) {
      const url = `${peers[writer % peers.length]?.s3Url ?? ''}/bench/${writtenCount++}`;
      const response = await fetch(url, { method: 'PUT', body: BODY });
      const text = await response.text();
      if (!response.ok) throw new Error(`${url}: ${response.status} ${text}`);
    }
  };
  return {
    name,
    pids: () => peers.flatMap(({ pid }) => pid ?? []),
    run: async () => {
      const lastCount = writtenCount + count;
      await Promise.all(Array.from({ length: writers }, (_, writer) => write(writer, lastCount)));
      return { bytes: 0, objects: count };
    },
  };
}
