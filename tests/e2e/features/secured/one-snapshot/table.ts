/**
 * Every way to read a published directory. Each row gives the sizes that it has seen, because each version of the
 * directory has another one for all its files.
 *
 * | the reader | `ONE_FILE` | `MANY_FILES`, with a publication in the middle |
 * |---|---|---|
 * | in a job | the job's snapshot | the job's snapshot |
 * | outside | the current snapshot | the one that was current at its start |
 */
import { createHash, randomUUID } from 'node:crypto';
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Reader } from './reader.ts';

/** Also a repository at the hub's routes. */
export const ROOT = 's3://origin/own/one/set';
export const MODEL = 'hf://org/one-snapshot';
export const NAMES = ['a', 'b/1', 'b/2', 'c'];

const FILE = `${ROOT}/a`;
const KEYS = ROOT.slice('s3://origin/'.length);
const ID = createHash('sha256').update(FILE).digest('hex');
const REPOSITORIES = ['one/set', 'org/one-snapshot'];

type Row = (reader: Reader) => Promise<number | readonly number[]>;
type Pending = Promise<Response>;
interface Page {
  readonly files: readonly { readonly path: string; readonly sizeBytes: number }[];
  readonly next?: string;
}

const jsonOf = async <Value>(pending: Pending): Promise<Value> =>
  (await pending).json() as Promise<Value>;
const lengthOf = async (pending: Pending): Promise<number> =>
  (await (await pending).arrayBuffer()).byteLength;
const numbersIn = (text: string, pattern: RegExp): number[] =>
  [...text.matchAll(pattern)].map(([, number]) => Number(number));
const sizesIn = async (pending: Pending, field: string): Promise<number[]> =>
  numbersIn(await (await pending).text(), new RegExp(`"${field}":([1-9]\\d*)`, 'g'));

/** No reader sees where its snapshot keeps the file. */
function ordinary({ path, sizeBytes }: Page['files'][number]): number {
  if (NAMES.some((name) => path === `${ROOT}/${name}`)) return sizeBytes;
  throw new Error(`${path} is no ordinary path`);
}

/** For a directory that is a repository, and for a repository of the hub. */
const atHub =
  (read: (reader: Reader, id: string) => ReturnType<Row>): Row =>
  async (reader) =>
    (await Promise.all(REPOSITORIES.map((id) => read(reader, id)))).flat();
const atCommit = (reader: Reader, id: string, commit = ''): Promise<number> =>
  lengthOf(reader.hub(`/${id}/resolve/${commit}/a`));
const atWorker =
  (route: string): Row =>
  (reader) =>
    lengthOf(reader.worker(`${route.replace(':id', ID)}ufsFullPath=${FILE}`));

/** As `hf_xet`, which sends the token only for the grant. */
const byXet = (route: string): Row =>
  atHub(async (reader, id) => {
    const head = await fetch(`${reader.place.client.peer.restUrl}/hf/${id}/resolve/main/a`, {
      method: 'HEAD',
      headers: { authorization: `Bearer ${reader.place.env['HF_TOKEN']}` },
    });
    const { casUrl, accessToken } = await jsonOf<Record<string, string>>(
      reader.hub(`/api/models/${id}/xet-read-token/main`),
    );
    const text = await (
      await reader.ask(`${casUrl}/${route}/${head.headers.get('x-xet-hash')}`, accessToken)
    ).text();
    const xorbBytes = await lengthOf(reader.ask(/"url":"([^"]+)"/.exec(text)?.[1] ?? ''));
    const CHUNK_HEAD_BYTES = 8;
    return [...numbersIn(text, /"unpacked_length":(\d+)/g), xorbBytes - CHUNK_HEAD_BYTES];
  });

const restPages =
  (target: string): Row =>
  async (reader) => {
    let page = await jsonOf<Page>(reader.rest(`${target}&limit=2`));
    const files = [...page.files];
    await reader.place.meanwhile();
    while (page.next !== undefined) {
      page = await jsonOf<Page>(
        reader.rest(`${target}&limit=2&after=${encodeURIComponent(page.next)}`),
      );
      files.push(...page.files);
    }
    if (files.at(-1)?.path !== `${ROOT}/c`) throw new Error('the listing ends early');
    return files.map(ordinary);
  };

const s3Pages =
  (prefix: string, delimiter: string, type = 2): Row =>
  async (reader) => {
    const query = `delimiter=${delimiter}&list-type=${type}&max-keys=1&prefix=${encodeURIComponent(prefix)}`;
    let xml = await (await reader.s3('GET', `/origin?${query}`)).text();
    await reader.place.meanwhile();
    for (
      let page = xml, token;
      (token = /<Next(?:ContinuationToken|Marker)>([^<]+)/.exec(page)?.[1]);
      xml += page
    ) {
      const value = encodeURIComponent(token.replace('&#x9;', '\t'));
      const parts = [
        ...query.split('&'),
        `${type === 2 ? 'continuation-token' : 'marker'}=${value}`,
      ];
      page = await (await reader.s3('GET', `/origin?${parts.sort().join('&')}`)).text();
    }
    const names = xml
      .match(/(?<=<Key>|<CommonPrefixes><Prefix>)[^<]+/g)
      ?.map((key) => key.slice(KEYS.length + 1));
    if (names?.join() !== (delimiter ? 'a,b/,c' : NAMES.join())) throw new Error(xml);
    return numbersIn(xml, /<Size>(\d+)/g);
  };

/** A row of a route has its name, without the hub's organization. */
export const ONE_FILE: Readonly<Record<string, Row>> = {
  'GET /v1/files': async (reader) => ordinary(await jsonOf(reader.rest(`/v1/files?path=${FILE}`))),
  'GET /v1/files/content': (reader) => lengthOf(reader.rest(`/v1/files/content?path=${FILE}`)),
  'GET /v1/files/placement': async (reader) =>
    ordinary(
      (
        await jsonOf<{ record: Page['files'][number] }>(
          reader.rest(`/v1/files/placement?path=${FILE}`),
        )
      ).record,
    ),
  'GET /v1/files/ranges': async (reader) => {
    const file = await jsonOf<{ version: string; sizeBytes: number }>(
      reader.rest(`/v1/files?path=${FILE}`),
    );
    const wanted = Buffer.from(JSON.stringify([[FILE, file.version, 0, file.sizeBytes]]));
    return (
      (await lengthOf(reader.rest(`/v1/files/ranges?wanted=${wanted.toString('base64url')}`))) - 1
    );
  },
  'GET /v1/snapshots/export': (reader) =>
    sizesIn(reader.rest(`/v1/snapshots/export?path=${ROOT}`), 'size'),
  'GET /v1/info': (reader) => sizesIn(reader.worker(`/v1/info?path=${FILE}`), 'mLength'),
  'GET /v1/files at the worker port': (reader) =>
    sizesIn(reader.worker(`/v1/files?path=${ROOT}`), 'mLength'),
  'GET /v1/chunk/:id': atWorker('/v1/chunk/:id?'),
  'GET /v1/range/:id': atWorker('/v1/range/:id?'),
  'GET /v1/file/:id/page/:index': atWorker('/v1/file/:id/page/0?'),
  'GET /v1/head/:id': atWorker('/v1/head/:id?numOfBytes=99999&'),
  'GET /v1/tail/:id': atWorker('/v1/tail/:id?numOfBytes=99999&'),
  'GET /hf/api/:kind/:name': atHub((reader, id) =>
    sizesIn(reader.hub(`/api/models/${id}?blobs=true`), 'size'),
  ),
  'GET /hf/api/:kind/:name/revision/:revision': atHub(async (reader, id) =>
    atCommit(
      reader,
      id,
      (await jsonOf<{ sha: string }>(reader.hub(`/api/models/${id}/revision/main`))).sha,
    ),
  ),
  'GET /hf/api/:kind/:name/tree/:revision': atHub((reader, id) =>
    sizesIn(reader.hub(`/api/models/${id}/tree/main`), 'size'),
  ),
  'GET /hf/api/:kind/:name/tree/:revision/*folder': atHub((reader, id) =>
    sizesIn(reader.hub(`/api/models/${id}/tree/main/b`), 'size'),
  ),
  'POST /hf/api/:kind/:name/paths-info/:revision': atHub((reader, id) =>
    sizesIn(reader.hub(`/api/models/${id}/paths-info/main`, { paths: NAMES }), 'size'),
  ),
  'GET /hf/api/:kind/:name/commits/:revision': atHub(async (reader, id) =>
    atCommit(
      reader,
      id,
      (await jsonOf<{ id: string }[]>(reader.hub(`/api/models/${id}/commits/main`)))[0]?.id,
    ),
  ),
  'GET /hf/api/:kind/:name/refs': atHub(async (reader, id) => {
    const { branches } = await jsonOf<{ branches: { targetCommit: string }[] }>(
      reader.hub(`/api/models/${id}/refs`),
    );
    return atCommit(reader, id, branches[0]?.targetCommit);
  }),
  // The second request is one for which a serving thread has the advice of the first.
  'GET /hf/:name/resolve/:revision/*file': atHub(async (reader, id) => [
    await atCommit(reader, id, 'main'),
    await atCommit(reader, id, 'main'),
  ]),
  'GET /hf/api/:kind/:name/xet-read-token/:revision': byXet('v2/reconstructions'),
  'GET /hf/api/:kind/:name/xet/:revision/v2/reconstructions/:id': byXet('v2/reconstructions'),
  'GET /hf/api/:kind/:name/xet/:revision/v1/reconstructions/:id': byXet('v1/reconstructions'),
  'GET /hf/api/:kind/:name/xet/:revision/reconstructions/:id': byXet('reconstructions'),
  'GET /hf/api/:kind/:name/xet/:revision/reconstruction/:id': byXet('reconstruction'),
  'GET /hf/api/:kind/:name/xet/:revision/xorbs/:id/:range': byXet('v2/reconstructions'),
  GetObject: (reader) => lengthOf(reader.s3('GET', `/origin/${KEYS}/a`)),
  HeadObject: async (reader) =>
    Number((await reader.s3('HEAD', `/origin/${KEYS}/a`)).headers.get('content-length')),
  ListObjects: async (reader) =>
    numbersIn(
      await (await reader.s3('GET', `/origin?prefix=${encodeURIComponent(KEYS)}`)).text(),
      /<Size>(\d+)/g,
    ),
  CopyObject: async (reader) => {
    const target = `/copies/${randomUUID()}`;
    await (await reader.s3('PUT', target, [['x-amz-copy-source', `origin/${KEYS}/a`]])).text();
    return lengthOf(reader.s3('GET', target));
  },
  'POST /v1/writes/copy': async (reader) => {
    const name = randomUUID();
    const { env, client } = reader.place;
    const target = `/v1/writes/copy?path=${env['COPIES']}/${name}&source=${FILE}`;
    await (await reader.ask(client.peer.restUrl + target, env['RINGLOAD_TOKEN'], {})).text();
    return lengthOf(reader.s3('GET', `/copies/${name}`));
  },
  'ringload cat': async (reader) => (await reader.command(['cat', FILE])).length,
  'ringload ls': async (reader) =>
    (JSON.parse((await reader.command(['ls', ROOT, '--json'])).toString()) as Page).files.map(
      ordinary,
    ),
  'Python: one file, and a hold': (reader) =>
    reader.python(`import fsspec, ringload
fs = fsspec.filesystem("ringload")
with ringload.hold("${ROOT}") as held, fs.open("${FILE}") as file:
    print(len(file.read()), len(fs.cat(held.path + "/a")), fs.size("${FILE}"))`),
  'a FUSE mount': async ({ place }) => (await readFile(join(place.mountpoint, 'a'))).length,
};

export const MANY_FILES: Readonly<Record<string, Row>> = {
  'GET /v1/files/list': restPages(`/v1/files/list?root=${ROOT}`),
  'GET /v1/files/list from above': restPages('/v1/files/list?root=s3://origin/own'),
  'GET /v1/files/children': restPages(`/v1/files/children?path=${ROOT}`),
  'GET /v1/files/children from above': restPages(
    '/v1/files/children?path=s3://origin/own&recursive=true',
  ),
  ListObjectsV2: s3Pages(`${KEYS}/`, '%2F'),
  ListObjects: s3Pages(`${KEYS}/`, '%2F', 1),
  'ListObjects from above': s3Pages('own/', '', 1),
  'ListObjectsV2 from above': s3Pages('own/', ''),
  // It has more bytes than the peer reads ahead and the sockets hold.
  'POST /v1/files/batch': async (reader) => {
    const files = Array.from({ length: 2000 }, (_, at) => NAMES[at % NAMES.length]);
    const response = await reader.rest('/v1/files/batch', {
      format: 'frames',
      base: `${ROOT}/`,
      files,
    });
    await reader.place.meanwhile();
    const frames = Buffer.from(await response.arrayBuffer());
    let at = 0;
    return files.map(() => {
      const sizeBytes = Number(frames.readBigUInt64BE(at + 4));
      at += 12 + frames.readUInt32BE(at) + sizeBytes;
      return sizeBytes;
    });
  },
  'ringload get -r from above': async (reader) => {
    const copy = join(reader.place.scratch, randomUUID());
    await reader.interrupted((peer) =>
      reader.command(['get', '-r', 's3://origin/own', copy], peer),
    );
    return Promise.all(NAMES.map(async (name) => (await stat(join(copy, 'one/set', name))).size));
  },
  // `python/tests/test_snapshots.py` has the other calls and objects.
  'Python: a data set': (reader) =>
    reader.interrupted((peer) =>
      reader.python(
        `import sys
sys.modules["torch"] = None
from ringload.torch import FileDataset
print(*map(len, FileDataset("${ROOT}")[:]))`,
        peer,
      ),
    ),
};

/** The routes that give neither the bytes of a file nor what a reader is told of it. */
export const NO_FILES = new RegExp(
  [
    String.raw`^\w+ /(?:api/v1/|health|livez|readyz|metrics|version|openapi)`,
    String.raw`^\w+ /v1/(?:jobs|loads?|plan|schedules|cache|cluster|self|users|whoami|history|doctor|support|bench|mounts|readers|events|node|ufsInfo|repository)\b`,
    String.raw`^POST /v1/(?:snapshots/|(?:rm|mkdir|touch|mv|copy|chunk|file)/:id)`,
    String.raw`^GET /v1/(?:snapshots(?:/(?:jobs|shown|diff))?|files/(?:changes|places))$`,
    String.raw`^\w+ /v1/writes(?!/copy$)`,
    String.raw`^GET /hf/api/.*/(?:overview|auth-check)$`,
  ].join('|'),
);
