/** `--files N` (100,000): a client lists so many names page by page, at the S3 port and at the REST port. */
import { parseArgs } from 'node:util';
import { Cluster } from '../tests/support/cluster.ts';
import { usageOf } from '../tests/support/store-transfers.ts';
import { IMAGES_ROOT as ROOT, startImages } from './support/many-images.ts';
import { hostLine, printTable } from './support/report.ts';

export const question = "What does a client's listing cost, and how much of it the main thread?";

export async function run(args: readonly string[]): Promise<void> {
  const options = {
    files: { type: 'string', default: '100000' },
    program: { type: 'string' },
  } as const;
  const { files, ...program } = parseArgs({ args: [...args], options }).values;
  const count = Number(files);
  await using store = await startImages(count, 0);
  const mounts = [store.mount];
  await using cluster = await Cluster.start({ timers: 'default', peers: 1, mounts, ...program });
  const { s3Url, restUrl, pid } = cluster.peers[0] ?? { pid: 0 };
  await cluster.waitForState(await cluster.submit({ path: ROOT, metadataOnly: true }), 'SUCCEEDED');
  const rows = [['', 'CPU of the main thread, ms', 'of all threads, ms']];
  for (const [name, url] of [
    ['ListObjects', `${s3Url}/bench?prefix=data/&marker=`],
    ['/v1/files/children', `${restUrl}/v1/files/children?path=${ROOT}&after=`],
    ['/v1/files/list', `${restUrl}/v1/files/list?root=${ROOT}&after=`],
  ] as const) {
    await listAll(url, count);
    const before = await usageOf(pid);
    await listAll(url, count);
    const after = await usageOf(pid);
    const ms = (key: 'mainSeconds' | 'cpuSeconds'): string =>
      (1000 * (after[key] - before[key])).toFixed(0);
    rows.push([name, ms('mainSeconds'), ms('cpuSeconds')]);
  }
  printTable(rows);
  console.log(`\n${hostLine()}\n${count} names of an S3 store, after one listing to warm up`);
}

/** @param url ends with the parameter that names the previous page's last name */
async function listAll(url: string, count: number): Promise<void> {
  let listedCount = 0;
  for (let after: string | undefined = ''; after !== undefined;) {
    const text: string = await (await fetch(url + after)).text();
    listedCount += text.match(/<Key>|"path":/g)?.length ?? 0;
    after = /(?:<NextMarker>|"next":")([^<"]+)/.exec(text)?.[1];
  }
  if (listedCount !== count) throw new Error(`${listedCount} of ${count} names were listed`);
}
