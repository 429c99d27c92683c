/**
 * In a live store, every operation that deletes or replaces an object acts on the store's version, whatever is
 * loaded. A cell has whether the operation succeeds, and what the store has afterwards.
 */
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { forEachAtOnce } from '../../../../src/base/limits/work-limit.ts';
import { Folder } from '../../fuse/folder.ts';
import { IS_CAMPAIGN } from '../../../support/depth.ts';
import { type DirectStore, directWeed } from '../../../support/direct-store.ts';
import { cluster, disk, further, peer, weed, withFuse } from './cluster.ts';

/** What the store has of the file `f`, which is `old` when it is loaded. */
const STATES = ['same', 'newer', 'deleted'] as const;
/** CI takes the column in which a version can be lost. */
const DRAWN = STATES.filter((state) => IS_CAMPAIGN || state === 'newer');
const KEEPERS = IS_CAMPAIGN ? ['load', 'snapshot'] : ['snapshot'];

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
 * Each row has a script, and its results in the order of {@link STATES}. `!` is a failure. Then come the
 * contents of `f` and of the target, where `-` is no file.
 */
const TABLE: Record<string, readonly [script: string, results: string]> = {
  PUT: ['get; ask -X PUT -d put "$B/f"', 'put put put'],
  'a copy over it': ['get; copy other f', 'other other other'],
  DELETE: ['get; ask -X DELETE "$B/f"', '- - -'],
  'DELETE with If-Match': ['get; ask -X DELETE -H "if-match: *" "$B/f"', '- - -'],
  DeleteObjects: [
    'get; ask "$BUCKET?delete" -d "<Delete><Object><Key>${K#*/}/f</Key></Object></Delete>"',
    '- - -',
  ],
  'DELETE at REST': ['get; ask -X DELETE "$REST/v1/writes?path=$P/f"', '- - -'],
  'a move at S3': ['copy f target; ask -X DELETE "$B/f"', '-,old -,newer !-'],
  'a move in parts': ['in_parts target; ask -X DELETE "$B/f"', '-,old -,newer !-'],
  'a change of metadata': ['copy f f -H "x-amz-metadata-directive: REPLACE"', 'old newer !-'],
  'a copy onto itself in parts': ['in_parts f', 'old newer !-'],
  'mv to a local disk': ['mv f "$D/target"', '-,old -,newer !-'],
  rename: ['mv f target', '-,old -,newer !-'],
  'sed -i': ['sed -i s/^/x/ f', 'xold xnewer !-'],
  'a rename over a file that is not read': ['mv other f', 'other other other'],
  'a rename of an open file over it': [
    `cat f || true; python3 -c 'import os; f = open("t", "w"); f.write("put"); f.flush(); os.rename("t", "f")'`,
    'put put put',
  ],
  'link from it': ['ln f target', 'old,old newer,newer !-'],
  'link to its name': ['ln other f', '!old !newer other'],
  'truncate after a read': ['cat f || true; printf put > f', 'put put put'],
  'truncate without a read': ['printf put > f', 'put put put'],
  'truncate to a size': ['truncate -c -s 2 f', 'ol ne -'],
  append: ['printf x | dd of=f oflag=append conv=notrunc,nocreat', 'oldx newerx !-'],
  'a write in place': ['printf x | dd of=f conv=notrunc,nocreat', 'xld xewer !-'],
  'chmod and touch': ['chmod 600 f; touch -c f', 'old newer !-'],
  'rm -r after a read': ['cat f || true; cd ..; rm -r "$M/$CELL"', '- - -'],
  rmdir: ['rm other; cd ..; rmdir "$M/$CELL"', '!old !newer -'],
  'a rename of its directory': ['cd ..; mv "$M/$CELL" "$M/$CELL.moved"', '-,old -,newer -'],
};

interface Store extends DirectStore {
  readonly path: string;
  readonly bucket: string;
}

async function expectTable(t: ExecutionContext, store: Store): Promise<void> {
  t.timeout(900_000);
  const [a, b] = cluster.peers.map(({ s3Url }) => `${s3Url}/${store.bucket}`);
  const names = Object.keys(TABLE);
  const cellsOf = (keeper: string) =>
    names.flatMap((name, row) =>
      DRAWN.map((state) => ({ name, state, cell: `${keeper}/${row}-${state}` })),
    );
  const cells = KEEPERS.flatMap(cellsOf);
  await forEachAtOnce(cells, 16, async ({ cell }) => {
    await store.put(`changes/${cell}/other`, 'other');
    await store.put(`changes/${cell}/f`, 'old');
  });
  const root = `${store.path}/changes`;
  for (const keeper of KEEPERS) {
    const request = { path: `${root}/${keeper}`, snapshot: keeper === 'snapshot' };
    await cluster.waitForState(await cluster.submit(request), 'SUCCEEDED');
  }
  await forEachAtOnce(cells, 16, async ({ state, cell }) => {
    if (state === 'deleted') await store.delete(`changes/${cell}/f`);
    else if (state === 'newer') await store.put(`changes/${cell}/f`, 'newer');
  });

  await using folder = await Folder.mount(peer(), root, ['--write']);
  const results = new Map<string, string>();
  const messages = new Map<string, string>();
  await forEachAtOnce(cells, 8, async ({ name, cell }) => {
    const [key, D] = [`changes/${cell}`, join(folder.scratch, 'local', cell)];
    await mkdir(D, { recursive: true });
    const places = { A: `${a}/${key}`, B: `${b}/${key}`, BUCKET: b, REST: peer(), D };
    const env = { ...places, K: `${store.bucket}/${key}`, P: `${root}/${cell}`, CELL: cell };
    const { code, stderr } = await folder.try(FUNCTIONS + TABLE[name]![0], { env });
    const target =
      (await store.get(`${key}/target`)) ??
      (await store.get(`${key}.moved/f`)) ??
      (await readFile(join(D, 'target'), 'utf8').catch(() => undefined));
    const contents = [(await store.get(`${key}/f`)) ?? '-', target ?? []].flat().join();
    results.set(cell, (code === 0 ? '' : '!') + contents);
    messages.set(cell, stderr);
  });
  const wrong = cells.flatMap(({ name, state, cell }) => {
    const expected = TABLE[name]![1].split(' ')[STATES.indexOf(state)];
    const got = results.get(cell);
    return got === expected
      ? []
      : `${name} (${cell}): ${got}, and not ${expected}. ${messages.get(cell)}`;
  });
  t.deepEqual(wrong, []);
}

withFuse("changes: each takes the store's version, on S3", (t) =>
  expectTable(t, { ...directWeed(weed), path: 's3://demo', bucket: 'demo' }),
);

further("changes: each takes the store's version, on a file system", (t) => {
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
