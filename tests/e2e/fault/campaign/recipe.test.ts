/** The toy store of the manual, added to a copy of the project as the page says, and used. */
import { execFile } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { cp, mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { hashOf } from '../../../../src/auth/access-list.ts';
import { dataToken } from '../../../../src/transfer/io/data-endpoint.ts';
import { Cluster } from '../../../support/cluster.ts';
import { freePort } from '../../../support/free-port.ts';
import { testFolder } from '../../../support/temp-folder.ts';
import { type Door, DOORS, keyOf, SEGMENT_BYTES } from '../doors.ts';

const run = promisify(execFile);
const COPIED = ['src', 'web', 'scripts', 'package.json', 'tsconfig.json', 'tsconfig.build.json'];
const TOKEN = 'the-token-of-the-toy';
const SECRET = 'the-secret-of-the-cluster';
const FILES = new Map([
  ['origin/org/m/large', randomBytes(2 * SEGMENT_BYTES + 5)],
  ['origin/org/m/small', randomBytes(100)],
]);

/** @returns the program */
async function buildByRecipe(folder: string): Promise<string> {
  for (const name of COPIED) await cp(name, join(folder, name), { recursive: true });
  await symlink(resolve('node_modules'), join(folder, 'node_modules'));
  const page = await readFile('src/stores/README.md', 'utf8');
  const blocks = page.matchAll(/```ts\n +\/\/ (src\/stores\/\S+)\n([^]*?) +```/g);
  for (const [, name = '', code = ''] of blocks) {
    const path = join(folder, name);
    const table = name.includes('/toy/') ? '' : await readFile(path, 'utf8');
    await mkdir(dirname(path), { recursive: true });
    await writeFile(
      path,
      code +
        table
          .replace(/(STORE_KINDS\b[^=]*= \[[^\]]*?),?\s*\]/, '$1, TOY]')
          .replace('STORE_CLASSES = new Map([', `$&${/`(row\(TOY.*)`/.exec(page)?.[1]},`),
    );
  }
  const types = { extends: './tsconfig.json', include: ['src/stores/toy'] };
  await writeFile(join(folder, 'toy.json'), JSON.stringify(types));
  await run('node', ['node_modules/typescript/bin/tsc', '-p', 'toy.json'], { cwd: folder });
  await run('node', ['scripts/build.mjs'], { cwd: folder });
  return join(folder, 'dist/cli/main.js');
}

function toyServer(): Server {
  const etagOf = (bytes: Buffer): string => createHash('md5').update(bytes).digest('hex');
  return createServer(({ url = '', headers }, response) => {
    const { pathname, searchParams: query } = new URL(url, 'http://toy');
    const bytes = FILES.get(pathname.replace('/lower/', ''));
    if (headers.authorization !== `Bearer ${TOKEN}`) response.writeHead(401).end();
    else if (pathname === '/lower/') {
      const rows = [...FILES]
        .filter(([name]) => name.startsWith(query.get('prefix') ?? ''))
        .filter(([name]) => name > (query.get('after') ?? ''))
        .map(([name, body]) => ({ name, size: body.length, etag: etagOf(body) }));
      response.end(JSON.stringify(rows.slice(0, Number(query.get('limit')))));
    } else if (bytes) {
      const [from = 0, to = bytes.length - 1] = headers.range?.match(/\d+/g)?.map(Number) ?? [];
      response.writeHead(headers.range ? 206 : 200, {
        etag: etagOf(bytes),
        'content-length': to - from + 1,
        ...(headers.range && { 'content-range': `bytes ${from}-${to}/${bytes.length}` }),
      });
      response.end(bytes.subarray(from, to + 1));
    } else response.writeHead(404).end();
  });
}

test('recipe: the toy store is mounted, checked, loaded, and read at every door', async (t) => {
  const folder = await testFolder(t, 'recipe');
  const program = await buildByRecipe(folder.path);
  const server = toyServer().listen(0, '127.0.0.1');
  const stop = (): void => {
    server.close().closeAllConnections();
  };
  t.teardown(stop);
  await once(server, 'listening');
  const endpoint = `endpoint=http://127.0.0.1:${(server.address() as AddressInfo).port}`;

  const accessFile = join(folder.path, 'access.yaml');
  const { keyId, secret } = keyOf('admin');
  const admin = { name: 'admin', role: 'admin', tokens: [`sha256:${hashOf('admin')}`] };
  const principals = [{ ...admin, keys: [`${keyId}:${secret}`] }];
  await writeFile(accessFile, JSON.stringify(principals), { mode: 0o600 });
  const workerPort = await freePort();
  await using cluster = await Cluster.start({
    ...{ program, peers: 1, token: 'admin', cacheCapacity: '64MiB' },
    mounts: [`toy://locked,${endpoint},credentials=env:WRONG_TOKEN`],
    env: {
      TOY_TOKEN: TOKEN,
      WRONG_TOKEN: 'not-the-token',
      RINGLOAD_ACCESS_FILE: accessFile,
      RINGLOAD_CLUSTER_SECRET: SECRET,
      RINGLOAD_HF_REPOSITORIES: 'toy://origin',
      RINGLOAD_LOAD_SEGMENT_SIZE_BYTES: SEGMENT_BYTES,
      RINGLOAD_WORKER_ENABLED: true,
      RINGLOAD_WORKER_PORT: workerPort,
      RINGLOAD_WORKER_PAGE_SIZE_BYTES: 4 * SEGMENT_BYTES,
    },
  });
  const peer = cluster.peers[0]!;
  const ringload = async (...words: string[]): Promise<string> => {
    const env = { RINGLOAD_PEER: peer.restUrl, RINGLOAD_TOKEN: 'admin' };
    const { stdout, stderr } = await run(process.execPath, [program, ...words], { env }).catch(
      (failed: unknown) => failed as { stdout: string; stderr: string },
    );
    return stdout + stderr;
  };

  t.regex(await ringload('mount', 'add', '--help'), /toy:\/\/box[^]*shelf/);
  t.regex(await ringload('mount', 'add', 'toy://origin'), /it needs an endpoint/);
  t.regex(await ringload('mount', 'add', 'toy://origin', 'shelf=top'), /expected upper or lower/);
  const pasted = await ringload('mount', 'add', 'toy://origin/a?ticket=canary', endpoint);
  t.regex(pasted, /ticket=\[redacted\].* has a signature or token/);
  await ringload('mount', 'add', 'toy://origin', endpoint, 'shelf=lower');
  const list = await ringload('mount', 'list');
  t.regex(list, /toy:\/\/origin +cluster +ok on 1 peer +origin +endpoint=\S+ shelf=lower/);
  t.regex(list, /cannot use the store toy:\/\/locked: .*401/);
  const checks = await ringload('doctor', '--json');
  t.regex(checks, /toy:\/\/origin: lists in \d+ ms, reads /);
  t.regex(checks, /toy:\/\/locked: cannot list [^}]*credentials=env:TOKEN/);
  t.regex(JSON.stringify(await peer.api.json('GET', '/openapi.json')), /the shelf that is read/);

  const client = {
    ...{ peer, principal: 'admin', workerUrl: `http://${peer.host}:${workerPort}` },
    dataToken: dataToken(SECRET, (await peer.api.cluster()).clusterId),
  };
  const readAt = async (name: string, door: Door): Promise<void> => {
    // The S3 port has the mount as the bucket `origin`, and the hub's door as repositories.
    const root = { s3: 's3://origin', hub: 'hf:/' }[name] ?? 'toy://origin';
    for (const [key, bytes] of FILES) {
      const file = { path: key.replace('origin', root), sizeBytes: bytes.length };
      const whole = await door.read(client, file);
      t.true('value' in whole && whole.value.equals(bytes), `${name} ${key}`);
      const range = await door.read(client, file, { offset: 10, length: 50 });
      t.deepEqual(range, { value: bytes.subarray(10, 60) }, `${name} ${key}`);
      if (door.stat) t.deepEqual(await door.stat(client, file.path), { value: bytes.length }, name);
    }
    if (!door.list) return;
    t.deepEqual(await door.list(client, `${root}/org/m`), { value: ['large', 'small'] }, name);
  };
  await readAt('rest', DOORS.rest);

  // Alluxio's clients name the path by its bucket.
  const { jobId } = await peer.api.json<{ jobId: string }>(
    'POST',
    '/api/v1/master/submit_job/load',
    { path: '/origin/org/m' },
  );
  await cluster.waitForState(jobId, 'SUCCEEDED');
  for (const [name, door] of Object.entries<Door>(DOORS)) await readAt(name, door);
});
