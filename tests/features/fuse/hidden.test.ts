/**
 * The table of `src/write/hidden/rule.ts`: every operation that deletes or replaces an object, on each thing that
 * readers can see in its place. A cell has whether the operation succeeds, and what the store has afterwards.
 */
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import { forEachAtOnce } from '../../../src/base/limits/work-limit.ts';
import { Folder } from '../../fuse/folder.ts';
import { IS_CAMPAIGN } from '../../support/depth.ts';
import { type DirectStore, directWeed } from '../../support/direct-store.ts';
import { waitFor } from '../../support/wait-for.ts';
import { cluster, disk, further, peer, weed, withFuse } from './cluster.ts';

/** What readers get of the file `f`, which is `old` when it is loaded. */
const STATES = ['stored', 'older', 'deleted', 'none'] as const;
/** CI takes the column in which a version can be lost. */
const DRAWN = STATES.filter((state) => IS_CAMPAIGN || state === 'older');
const KEEPERS = ['load', 'snapshot', 'immutable'] as const;

/** `$A` and `$B` are the cell's directory at the S3 ports of two peers, and `$K` is its key. */
const FUNCTIONS = String.raw`
  ask() { curl -sSf "$@" > "$D/response" && ! grep -q '<Error>' "$D/response"; }
  field() { grep -oP "<$1>\K[^<]+" "$D/response"; }
  get() { ask "$A/f" || true; }
  copy() { ask -X PUT -H content-length:0 -H "x-amz-copy-source: /$K/$1" "$A/$2" "${'$'}{@:3}"; }
  in_parts() {
    size=$(curl -sfI "$A/f" | grep -oiP '^content-length: \K\d+')
    ask -X POST "$B/$1?uploads"; id=$(field UploadId)
    copy f "$1?partNumber=1&uploadId=$id" -H "x-amz-copy-source-range: bytes=0-$((size - 1))"
    ask "$B/$1?uploadId=$id" -H content-type:application/xml -d "<CompleteMultipartUpload><Part>
      <PartNumber>1</PartNumber><ETag>$(field ETag)</ETag></Part></CompleteMultipartUpload>"
  }
  cd "$M/$CELL"
`;

/**
 * Each row has a script, and its results in the order of {@link STATES}: without a snapshot, and with one if they
 * differ. `!` is a failure. Then come the contents of `f` and of the target, where `-` is no file.
 */
const TABLE: Record<string, readonly [script: string, load: string, snapshot?: string]> = {
  PUT: ['get; ask -X PUT -d put "$B/f"', 'put put put put'],
  'a copy over it': ['get; copy other f', 'other other other other'],
  DELETE: ['get; ask -X DELETE "$B/f"', '- !newer - -'],
  'DELETE with If-Match': ['get; ask -X DELETE -H "if-match: *" "$B/f"', '- - - -'],
  DeleteObjects: [
    'get; ask "$BUCKET?delete" -d "<Delete><Object><Key>${K#*/}/f</Key></Object></Delete>"',
    '- !newer - -',
  ],
  'DELETE at REST': ['get; ask -X DELETE "$REST/v1/writes?path=$P/f"', '- !newer - -'],
  'a move at S3': [
    'copy f target; ask -X DELETE "$B/f"',
    '-,old -,newer !- -,newer',
    '-,old !newer,old -,old !newer',
  ],
  'a move in parts': [
    'in_parts target; ask -X DELETE "$B/f"',
    '-,old !newer !- -,newer',
    '-,old !newer,old -,old !newer',
  ],
  'a change of metadata': [
    'copy f f -H "x-amz-metadata-directive: REPLACE"',
    'old newer !- newer',
    'old !newer !- !newer',
  ],
  'a copy onto itself in parts': ['in_parts f', 'old !newer !- newer', 'old !newer !- !newer'],
  'mv to a local disk': [
    'mv f "$D/target"',
    '-,old !newer,old -,old -,newer',
    '-,old !newer,old -,old !newer',
  ],
  rename: ['mv f target', '-,old !newer !- -,newer', '-,old !newer !- !newer'],
  'sed -i': ['sed -i s/^/x/ f', 'xold !newer xold xnewer', 'xold !newer xold !newer'],
  'a rename over a file that is not read': ['mv other f', 'other other other other'],
  'a rename of an open file over it': [
    `cat f || true; python3 -c 'import os; f = open("t", "w"); f.write("put"); f.flush(); os.rename("t", "f")'`,
    'put !newer put put',
  ],
  'link from it': [
    'ln f target',
    'old,old !newer !- newer,newer',
    'old,old newer,old -,old !newer',
  ],
  'link to its name': ['ln other f', '!old !newer !- !newer'],
  'truncate after a read': ['cat f || true; printf put > f', 'put !newer put put'],
  'truncate without a read': ['printf put > f', 'put put put put'],
  'truncate to a size': ['truncate -c -s 2 f', 'ol !newer !- ne', 'ol !newer !- newer'],
  append: [
    'printf x | dd of=f oflag=append conv=notrunc,nocreat',
    'oldx newerx x newerx',
    'oldx newerx x !newer',
  ],
  'a write in place': [
    'printf x | dd of=f conv=notrunc,nocreat',
    'xld !newer !- xewer',
    'xld !newer !- !newer',
  ],
  'chmod and touch': ['chmod 600 f; touch -c f', 'old newer - newer', 'old newer - !newer'],
  'rm -r after a read': [
    'cat f || true; cd ..; rm -r "$M/$CELL"',
    '- !newer - -',
    '- !newer - newer',
  ],
  rmdir: ['rm other; cd ..; rmdir "$M/$CELL"', '!old !newer - !newer', '!old !newer !- newer'],
  'a rename of its directory': [
    'cd ..; mv "$M/$CELL" "$M/$CELL.moved"',
    '-,old -,newer - -,newer',
    '-,old !newer !- !newer',
  ],
};

interface Store extends DirectStore {
  readonly path: string;
  readonly bucket: string;
}

async function expectTable(t: ExecutionContext, store: Store): Promise<void> {
  t.timeout(900_000);
  const [a, b] = cluster.peers.map(({ s3Url }) => `${s3Url}/${store.bucket}`);
  const names = Object.keys(TABLE);
  const cellsOf = (keeper: (typeof KEEPERS)[number]) =>
    names.flatMap((name, row) =>
      DRAWN.map((state) => ({ name, keeper, state, cell: `${keeper}/${row}-${state}` })),
    );
  const cells = KEEPERS.flatMap(cellsOf);
  await forEachAtOnce(cells, 16, async ({ state, cell }) => {
    await store.put(`hidden/${cell}/other`, 'other');
    if (state !== 'none') await store.put(`hidden/${cell}/f`, 'old');
  });
  const root = `${store.path}/hidden`;
  const { api } = cluster.peers[0]!;
  for (const request of [{ path: `${root}/load` }, { path: `${root}/snapshot`, snapshot: true }])
    await cluster.waitForState(await cluster.submit(request), 'SUCCEEDED');
  await api.json('POST', '/v1/cache/rules', { path: `${root}/immutable`, freshness: 'immutable' });
  await forEachAtOnce(cells, 16, async ({ state, cell }) => {
    if (cell.startsWith('immutable') && state !== 'none') await api.readFile(`${root}/${cell}/f`);
    if (state === 'deleted') await store.delete(`hidden/${cell}/f`);
    else if (state !== 'stored') await store.put(`hidden/${cell}/f`, 'newer');
  });

  // For a directory that lacks a loaded file, the peer lists the whole loaded path.
  await using folder = await Folder.mount(peer(), root, ['--write', '--timeout', '80s']);
  const results = new Map<string, string>();
  const messages = new Map<string, string>();
  await forEachAtOnce(cells, 8, async ({ name, cell }) => {
    const [key, D] = [`hidden/${cell}`, join(folder.scratch, 'local', cell)];
    await mkdir(D, { recursive: true });
    const places = { A: `${a}/${key}`, B: `${b}/${key}`, BUCKET: b, REST: peer(), D };
    const env = { ...places, K: `${store.bucket}/${key}`, P: `${root}/${cell}`, CELL: cell };
    const { code, stderr } = await folder.try(FUNCTIONS + TABLE[name]![0], { env });
    if (name === 'sed -i' && cell.endsWith('older')) t.regex(stderr, /Operation not permitted/);
    const target =
      (await store.get(`${key}/target`)) ??
      (await store.get(`${key}.moved/f`)) ??
      (await readFile(join(D, 'target'), 'utf8').catch(() => undefined));
    const contents = [(await store.get(`${key}/f`)) ?? '-', target ?? []].flat().join();
    results.set(cell, (code === 0 ? '' : '!') + contents);
    messages.set(cell, stderr);
  });
  const wrong = cells.flatMap(({ name, keeper, state, cell }) => {
    const [, load, snapshot = load] = TABLE[name]!;
    const expected = (keeper === 'snapshot' ? snapshot : load).split(' ')[STATES.indexOf(state)];
    const got = results.get(cell);
    return got === expected
      ? []
      : `${name} (${cell}): ${got}, and not ${expected}. ${messages.get(cell)}`;
  });
  t.deepEqual(wrong, []);

  // The log has one refusal a second, so it lacks those of most cells.
  for (const [keeper, script, line] of [
    [
      'snapshot',
      'sed -i s/^/x/',
      /is not replaced.*ringload load \S+\/hidden\/snapshot --snapshot/,
    ],
    ['load', 'rm', /is not deleted.*ringload load \S+\/hidden\/load\/\S+\/f/],
  ] as const) {
    const file = `"$M/${keeper}/${names.indexOf('DELETE')}-older/f"`;
    const isLogged = async () => {
      t.not((await folder.try(`cat ${file} && ${script} ${file}`)).code, 0);
      return line.test(folder.log());
    };
    await waitFor(isLogged, { what: `a line ${line}`, context: () => folder.log() });
  }
}

withFuse('hidden versions: the table of all changes, on S3', (t) =>
  expectTable(t, { ...directWeed(weed), path: 's3://demo', bucket: 'demo' }),
);

withFuse('hidden versions: what mounts serve from the page cache counts as read', async (t) => {
  const directory = join(disk.path, "it's unseen");
  const root = `file://${directory}`;
  const file = join(directory, 'f');
  const publish = async () =>
    cluster.waitForState(await cluster.submit({ path: root, snapshot: true }), 'SUCCEEDED');
  await mkdir(directory);
  await writeFile(file, 'old');
  await writeFile(join(directory, 'g'), 'old');
  await publish();
  const remove = async (name: string) =>
    (
      await fetch(`${cluster.peers[1]!.s3Url}/disk/it's unseen/${name}`, { method: 'DELETE' })
    ).text();
  await using held = await Folder.mount(peer(), root, ['--snapshot', 'current']);
  await using writer = await Folder.mount(peer(), root, ['--write']);
  for (const folder of [held, writer]) t.is(await folder.sh('cat "$M/f"'), 'old');

  // The writing mount stands still through a load, and its kernel keeps the older version.
  const { daemonPid } = await writer.status();
  await writeFile(file, 'newer');
  process.kill(daemonPid, 'SIGSTOP');
  await publish().finally(() => setTimeout(() => process.kill(daemonPid, 'SIGCONT'), 500));
  await writer.try('sed -i s/$/ed/ "$M/f"');
  t.regex(await readFile(file, 'utf8'), /^newer(?:ed)?$/);

  // Only the mount of the snapshot is left, and each attempt hides a version after all reported reads.
  await writer[Symbol.asyncDispose]();
  const isForMount = async () => {
    await writeFile(join(directory, 'g'), 'newer');
    const response = await remove('g');
    t.regex(response, /ringload load (?:'|&apos;|&#39;)file:/, 'the remedy is a line for a shell');
    return response.includes('A FUSE mount may have served');
  };
  await waitFor(isForMount, { what: 'the refusal for the mount' });
  await delay(100);
  await waitFor(isForMount, { what: 'the same refusal again' });
});

further('hidden versions: the table of all changes, on a file system', (t) => {
  const fileOf = (key: string): string => join(disk.path, key);
  return expectTable(t, {
    path: `file://${disk.path}`,
    bucket: 'disk',
    put: async (key, body) => {
      await mkdir(dirname(fileOf(key)), { recursive: true });
      await writeFile(fileOf(key), body);
    },
    delete: (key) => rm(fileOf(key)),
    get: (key) => readFile(fileOf(key), 'utf8').catch(() => undefined),
  });
});
