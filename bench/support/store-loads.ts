/**
 * The same load from several kinds of stores, each beside rclone: `--store` of load-large and load-small.
 * The servers are the fakes of the conformance suites. They are slower than a peer, so the figure that
 * counts is the processor time.
 */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Child, cleanEnvironment } from '../../tests/support/child.ts';
import { waitFor } from '../../tests/support/wait-for.ts';
import type { LoadBenchmark } from './load.ts';
import { cpuPerUnit, runPairs, type Contender, type Sample } from './pairs.ts';
import { peerContender, type LoadSource } from './peer-contender.ts';
import { printReport, spread } from './report.ts';
import { installedTools, programContender, versionOf } from './tools.ts';

/** Of a row that loads each object as one segment. Only then is the MD5 of an S3 object compared. */
const WHOLE = ',segments=1';

/** The rows of `--store all`. */
function allRows({ sizeBytes, segmentSizeBytes }: LoadBenchmark): readonly string[] {
  const rows = [
    's3',
    's3 with CRC64',
    'gcs',
    'azure',
    'http',
    'hub,responseChecksums=ignore',
    'hub',
  ];
  if (sizeBytes <= segmentSizeBytes) return rows;
  return [...rows, `s3 with MD5,responseChecksums=thorough${WHOLE}`, 'azure with MD5'];
}

/** @param stores names of servers, each with further settings of its mount behind a comma; or `all` */
export async function runStoreLoads(
  benchmark: LoadBenchmark,
  stores: readonly string[],
): Promise<void> {
  const { name, count, sizeBytes, segmentSizeBytes, pairs, profileFolder, json, against } =
    benchmark;
  const folder = await mkdtemp(join(tmpdir(), 'ringload-bench-'));
  const children: Child[] = [];
  try {
    const [rclone] = installedTools(benchmark.toolNames).filter((tool) => tool.name === 'rclone');
    const sources = new Map<string, LoadSource>();
    const peers: Contender[] = [];
    const rivals: Contender[] = [];
    for (const store of stores.flatMap((each) => (each === 'all' ? allRows(benchmark) : each))) {
      const [server = ''] = store.split(/,(?=\w+=)/);
      let source = sources.get(server);
      if (!source) {
        source = { ...(await startServer(server, benchmark, children)), count, sizeBytes };
        sources.set(server, source);
        const args = rclone && !server.includes(' ') && (await rcloneSource(source, folder));
        if (args) {
          const command = (target: string) => ['rclone', ...RCLONE, ...args, target] as const;
          rivals.push(programContender(`rclone ${server}`, command, folder));
        }
      }
      const origin = {
        ...source,
        mount: source.mount + store.slice(server.length).replace(WHOLE, ''),
      };
      const cut = { segmentSizeBytes: store.includes(WHOLE) ? sizeBytes : segmentSizeBytes };
      peers.push(peerContender({ name: store, origin, folder, ...cut, profileFolder }));
      if (against === undefined) continue;
      const program = join(resolve(against), 'cli/main.js');
      rivals.push(
        peerContender({ name: `${store} of ${against}`, origin, folder, ...cut, program }),
      );
    }
    const [subject, yardstick, ...others] = [...peers, ...rivals];
    if (!subject || !yardstick) throw new Error('name two stores, or install rclone');
    const comparison = await runPairs({ subject, yardstick, others, pairs });
    const samplesOf = (contender: Contender): readonly Sample[] =>
      comparison.samples.get(contender) ?? [];
    const ratioLine = (own: Contender, base: Contender): string => {
      const ratios = samplesOf(own).map(
        (each, at) => cpuPerUnit(each) / cpuPerUnit(samplesOf(base)[at] ?? each),
      );
      return `CPU of ${own.name} / ${base.name}: ${spread(ratios, 2)}`;
    };
    const [md5Base, ...withMd5] = peers.filter((peer) => peer.name.includes(' with MD5'));
    const ratios = [
      ...[yardstick, ...others].map((each) => ratioLine(each, subject)),
      ...(md5Base ? withMd5.map((each) => ratioLine(each, md5Base)) : []),
    ];
    const checked = peers.map((peer) => `${peer.name}: ${samplesOf(peer)[0]?.checkedObjects ?? 0}`);
    const notes = [
      `${count} objects of ${sizeBytes} bytes, segments of ${segmentSizeBytes} bytes, medians of ${pairs} rounds`,
      ...ratios,
      `files compared with a checksum of the store: ${checked.join('; ')}`,
      ...(rclone ? [await versionOf(rclone)] : []),
    ];
    printReport(name, comparison, notes, { json });
  } finally {
    await Promise.all(children.map((child) => child.stop()));
    await rm(folder, { recursive: true, force: true });
  }
}

async function startServer(name: string, { count, sizeBytes }: LoadBenchmark, children: Child[]) {
  const child = await Child.start({
    command: process.execPath,
    args: [join(import.meta.dirname, 'store-process.js'), name, String(count), String(sizeBytes)],
    env: cleanEnvironment(),
  });
  children.push(child);
  const line = await waitFor(() => /^\{.*\}$/m.exec(child.logs())?.[0], {
    what: `${name} to have its objects`,
    deadlineMs: 300_000,
    context: () => child.logs(),
  });
  return JSON.parse(line) as Pick<LoadSource, 'mount' | 'path'> & { env: Record<string, string> };
}

/** It compares no checksum, and reads a file with one request: the fakes know only `Range`. */
const RCLONE = [
  'copy',
  '--config',
  '/dev/null',
  '--transfers',
  '16',
  '--ignore-checksum',
  '--multi-thread-streams',
  '0',
];

/** Its flags and its source. Undefined: it cannot read this store. */
async function rcloneSource(
  { mount, path, env = {}, count }: LoadSource,
  folder: string,
): Promise<readonly string[] | undefined> {
  const endpoint = /,endpoint=([^,]+)/.exec(mount)?.[1] ?? '';
  const [scheme, rest = ''] = path.split('://');
  const [secret = ''] = Object.values(env);
  switch (scheme) {
    case 's3':
      return [
        '--s3-provider',
        'Other',
        '--s3-endpoint',
        endpoint,
        '--s3-region',
        'us-east-1',
        `:s3:${rest}`,
      ];
    case 'az': {
      const [account = '', ...below] = rest.split('/');
      const flags = ['--azureblob-account', account, '--azureblob-key', secret];
      return [...flags, '--azureblob-endpoint', endpoint, `:azureblob:${below.join('/')}`];
    }
    case 'gs':
      return [
        '--gcs-access-token',
        secret,
        '--gcs-endpoint',
        `${endpoint}/storage/v1/`,
        `:gcs:${rest}`,
      ];
    case 'http':
      return ['--http-url', `${path}/`, ':http:'];
    case 'hf': {
      // It knows no hub, so it gets the names of the files.
      const list = join(folder, 'names');
      await writeFile(
        list,
        Array.from({ length: count }, (_, number) => `${number}.bin\n`).join(''),
      );
      const url = `${endpoint}/${rest.replace('/objects', '/resolve/main/objects')}/`;
      const login = ['--http-headers', `Authorization,Bearer ${secret}`];
      return ['--http-url', url, ...login, '--files-from', list, '--no-traverse', ':http:'];
    }
    default:
      return undefined;
  }
}
