/** Resuming a checkpoint of many files with each value of `writes`. bench/README.md has the method. */
import { randomBytes } from 'node:crypto';
import type { AddressInfo } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { forEachAtOnce } from '../src/base/limits/work-limit.ts';
import { Uploader } from '../tests/extended/support/real-store.ts';
import { Folder, load } from '../tests/fuse/folder.ts';
import { startProxy } from '../tests/fuse/proxies.ts';
import { Cluster } from '../tests/support/cluster.ts';
import { startSeaweedFs } from '../tests/support/seaweedfs.ts';
import { numberOf } from './support/flags.ts';
import { type Figure, hostLine, printFigures } from './support/report.ts';

export const question =
  'What does it cost to resume a checkpoint with writes=live, beside writes=through?';

const MODES = ['through', 'live'] as const;
const OPTIONS = {
  files: { type: 'string', default: '1000' },
  kib: { type: 'string', default: '256' },
  threads: { type: 'string', default: '16' },
  'delay-ms': { type: 'string', default: '20' },
  rounds: { type: 'string', default: '3' },
} as const;
/** Prints the seconds and the bytes. */
const READER = `import os, re, sys, time, urllib.request
from concurrent.futures import ThreadPoolExecutor
threads, directory, *port = sys.argv[1:]
def read(path):
    with urllib.request.urlopen(f"{port[0]}/{path}") if port else open(path, "rb") as file:
        return file.read()
def keys(after=""):
    page = re.findall("<Key>([^<]+)", read(f"?list-type=2&prefix={directory}/&start-after={after}").decode())
    return page + keys(page[-1]) if len(page) == 1000 else page
began = time.monotonic()
paths = keys() if port else [f"{directory}/{name}" for name in os.listdir(directory)]
with ThreadPoolExecutor(int(threads)) as pool:
    size = sum(pool.map(lambda path: len(read(path)), paths))
print(time.monotonic() - began, size)`;

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  const fileCount = numberOf('files', values.files);
  const bytes = randomBytes(numberOf('kib', values.kib) * 1024);
  await using weed = await startSeaweedFs();
  using uploader = new Uploader(weed, 'demo');
  const numbers = Array.from({ length: fileCount }, (_, at) => at);
  for (const mode of MODES)
    await forEachAtOnce(numbers, 16, (at) => uploader.put(`${mode}/step/${at}`, bytes));
  const requests: string[] = [];
  await using proxy = await startProxy(weed.endpoint, ({ method = '', url = '' }) => {
    requests.push(url.includes('list-type') ? 'LIST' : method);
    return delay(Number(values['delay-ms']), undefined);
  });
  const settings = `endpoint=http://127.0.0.1:${(proxy.address() as AddressInfo).port},credentials=env:ID:SECRET`;
  await using cluster = await Cluster.start({
    timers: 'default',
    peers: 1,
    mounts: MODES.map((mode) => `s3://demo/${mode},${settings},writes=${mode}`),
    env: { ID: weed.accessKeyId, SECRET: weed.secretAccessKey },
  });
  const { restUrl = '', s3Url = '' } = cluster.peers[0] ?? {};
  for (const mode of MODES) await load(cluster, `s3://demo/${mode}/step`);

  const resume = async (mode: string, way: 'mount' | 'S3 port'): Promise<Figure[]> => {
    await using folder =
      way === 'mount'
        ? await Folder.mount(restUrl, `s3://demo/${mode}`, ['--write'])
        : await Folder.create();
    const place = way === 'mount' ? '"$M/step"' : `${mode}/step ${s3Url}/demo`;
    requests.length = 0;
    const script = `python3 -c "$READER" ${numberOf('threads', values.threads)} ${place}`;
    const output = await folder.sh(script, { env: { READER }, deadlineS: 3600 });
    const [seconds = NaN, size] = output.split(' ').map(Number);
    if (size !== fileCount * bytes.length) throw new Error(`the job has read ${size} bytes`);
    const countOf = (method: string): Figure => [
      `${way}, writes=${mode}: ${method} requests`,
      requests.filter((each) => each === method).length,
      0,
    ];
    return [
      [`${way}, writes=${mode}: seconds`, seconds, 2],
      ...['HEAD', 'LIST', 'GET'].map(countOf),
    ];
  };
  const rounds: Figure[][] = [];
  for (let round = 0; round < numberOf('rounds', values.rounds); round++)
    for (const way of ['mount', 'S3 port'] as const)
      for (const mode of MODES) rounds.push(await resume(mode, way));
  printFigures(
    `${fileCount} files of ${values.kib} KiB, ${values.threads} threads, ${values['delay-ms']} ms for each request`,
    rounds,
  );
  console.log(hostLine());
}
