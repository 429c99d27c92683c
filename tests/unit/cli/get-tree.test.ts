import test from 'ava';
import { randomBytes } from 'node:crypto';
import { mkdir, readdir, readFile, rename, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { run } from '../../e2e/fuse/folder.ts';
import { runInside } from './support/run-inside.ts';
import { Cluster } from '../../support/cluster.ts';
import { startWebServer } from '../../support/stores/http.ts';
import { tempFolder, testFolder } from '../../support/temp-folder.ts';
import { waitFor } from './support/patient-wait.ts';
import { MAIN, runCli, RunningCli } from './support/run-cli.ts';
import { problem, TestPeer } from './support/test-peer.ts';
import { CREATED_AT_MS, World } from './support/world.ts';

const LARGE = randomBytes(9_000_001);
const namesIn = async (path: string): Promise<string[]> =>
  (await readdir(path, { recursive: true })).sort();

test.serial('get -r: of a cluster, with --sync, --delete, links and a dead owner', async (t) => {
  const temp = await testFolder(t, 'get-tree');
  const at = (name: string): string => join(temp.path, name);
  for (const name of ['store/d/sub', 'store/none', 'outside'])
    await mkdir(at(name), { recursive: true });
  await writeFile(at('store/d/large'), LARGE);
  for (let n = 0; n < 20; n++) await writeFile(at(`store/d/sub/${n}`), 'x'.repeat(n));
  const mount = `file://${at('store')}`;
  const web = await startWebServer({
    intercept: ({ url = '' }, response) => {
      if (url.endsWith('/denied.bin')) response.writeHead(403).end();
      else if (url.endsWith('/')) {
        const index = '<html><a href="shown.bin">a</a><a href="denied.bin">b</a></html>';
        response.writeHead(200, { 'content-type': 'text/html' }).end(index);
      }
      return response.writableEnded;
    },
  });
  t.teardown(() => web.stop());
  // On a busy host, a check would find that the files of an emptied directory are gone.
  const cluster = await Cluster.start({
    peers: 3,
    mounts: [mount, web.mount],
    env: { RINGLOAD_UFS_CHECK_INTERVAL_MS: 3_600_000 },
  });
  try {
    await cluster.waitForState(
      await cluster.submit({ path: `${mount}/d`, replicas: 2 }),
      'SUCCEEDED',
    );
    const env = { RINGLOAD_PEER: new URL(cluster.peers[0]?.restUrl ?? '').host };
    const get = async (
      from: string,
      to: string,
      ...flags: string[]
    ): Promise<Record<string, unknown>> => {
      const root = from.includes('://') ? from : `${mount}/${from}`;
      const words = ['get', '-r', root, at(to), '--json', ...flags];
      const { exitCode, stdout } = await runInside(words, { env });
      return { exitCode, ...(JSON.parse(stdout || '{}') as object) };
    };
    await writeFile(at('store/d/new'), 'not cached');
    t.like(await get('d', 'copy'), { exitCode: 0, files: 22 });
    t.true(LARGE.equals(await readFile(at('copy/large'))));

    t.is((await get('none', 'copy'))['exitCode'], 3, 'it is empty');
    t.is((await get('typo', 'copy', '--sync'))['exitCode'], 3);

    await writeFile(at('copy/sub/3'), 'odd');
    await writeFile(at('copy/extra'), '');
    t.like(await get('d', 'copy', '--sync'), { exitCode: 0, files: 1, unchanged: 21, deleted: 0 });
    t.is(await readFile(at('copy/sub/3'), 'utf8'), 'xxx');

    const before = await namesIn(at('copy'));
    for (const from of ['none', 'missing'])
      t.not((await get(from, 'copy', '--sync', '--delete'))['exitCode'], 0);
    t.deepEqual(await namesIn(at('copy')), before);

    await writeFile(at('outside/kept'), '');
    await rm(at('copy/sub'), { recursive: true });
    await symlink(at('outside'), at('copy/sub'));
    t.like(await get('d', 'copy'), { exitCode: 1, failedCount: 20 });
    await writeFile(Buffer.concat([Buffer.from(at('copy/latin')), Buffer.from([0xff])]), '');
    t.like(await get('d', 'copy', '--sync', '--delete'), { exitCode: 0, files: 20, deleted: 3 });
    t.deepEqual(await namesIn(at('outside')), ['kept']);
    t.deepEqual(await namesIn(at('copy')), await namesIn(at('store/d')));

    const failedIn = (report: Record<string, unknown>): string[] =>
      (report['failed'] as { path: string }[]).map(({ path }) => basename(path)).sort();
    const load = async (path: string): Promise<unknown> =>
      cluster.waitForState(await cluster.submit({ path, replicas: 1 }), 'SUCCEEDED');

    // Two file systems that are not mounted, and a file that is deleted.
    for (const name of ['store/m/point', 'store/volume'])
      await mkdir(at(name), { recursive: true });
    await symlink('../volume', at('store/m/link'));
    for (const name of ['kept', 'gone', 'point/p', 'link/l'])
      await writeFile(at(`store/m/${name}`), name);
    await load(`${mount}/m`);
    await writeFile(at('store/m/point/uncached'), '');
    t.like(await get('m', 'm', '--sync'), { exitCode: 0, files: 5 });
    for (const name of ['gone', 'point/p', 'point/uncached']) await rm(at(`store/m/${name}`));
    await rename(at('store/volume'), at('volume'));
    const unmounted = await get('m', 'm', '--sync', '--delete');
    t.like(unmounted, { exitCode: 1, deleted: 1 });
    t.deepEqual(failedIn(unmounted), ['l', 'link', 'p', 'uncached']);
    t.deepEqual(await namesIn(at('m')), [
      'kept',
      'link',
      'link/l',
      'point',
      'point/p',
      'point/uncached',
    ]);
    t.deepEqual(failedIn(await get('m', 'fresh', '--sync')), ['l', 'link', 'p']);
    const linked = await get('m', 'linked');
    t.deepEqual([linked['exitCode'], failedIn(linked)], [1, ['link']]);
    const checked = await runInside(['cache', 'check', `${mount}/m`, '--json'], { env });
    t.like(JSON.parse(checked.stdout), {
      report: { states: { loaded: 1, unchecked: 2 } },
    });

    // An index hides two files, of which the server has deleted one, and names one that is denied.
    await mkdir(at('web'));
    for (const name of ['shown.bin', '.hidden']) await web.put(name, Buffer.from(name));
    for (const name of ['.hidden', '.gone', 'denied.bin'])
      await writeFile(at(`web/${name}`), 'old');
    const ofWeb = await get(web.root, 'web', '--sync', '--delete');
    t.like(ofWeb, { exitCode: 1, files: 1, deleted: 1 });
    t.deepEqual(failedIn(ofWeb), ['denied.bin']);
    t.deepEqual(await namesIn(at('web')), ['.hidden', 'denied.bin', 'shown.bin']);
    t.is(await readFile(at('web/denied.bin'), 'utf8'), 'old');

    // So many that each peer has some.
    const single = Array.from({ length: 60 }, (_, n) => `f${n}`).sort();
    await mkdir(at('store/single'));
    for (const name of single) await writeFile(at(`store/single/${name}`), name);
    await load(`${mount}/single`);

    await cluster.peers[2]?.kill();
    await waitFor(async () => (await get('d', 'again'))['exitCode'] === 0, {
      what: 'a listing without the dead peer',
    });
    t.true(LARGE.equals(await readFile(at('again/large'))));
    t.is((await runInside(['ls', `${mount}/d`], { env })).exitCode, 0);

    t.like(await get('single', 'single'), { exitCode: 0 });
    t.deepEqual(await namesIn(at('single')), single);
    for (const words of [
      ['ls', `${mount}/single`],
      ['cache', 'usage'],
      ['cluster', 'audit'],
    ]) {
      const { exitCode, stdout, stderr } = await runInside([...words, '--json'], { env });
      t.like({ exitCode, ...JSON.parse(stdout) }, { exitCode: 75, unanswered: { length: 1 } });
      t.regex(stderr, /"peer_unreachable".*127\.0\.0\.1:\d+ could not be asked/);
    }
    // Without the store's listing, a check counts only the files of the living.
    const check = ['cache', 'check', `${mount}/single`];
    t.is((await runInside([...check, '--cached-only'], { env })).exitCode, 1);
    await rename(at('store'), at('away'));
    t.is((await runInside(check, { env })).exitCode, 1);
  } finally {
    await cluster.stop();
  }
});

test.serial('get -r: a file that is fetched alone has the time that --sync compares', async (t) => {
  const world = new World();
  for (const name of ['same', 'changed']) world.addFile(`s3://b/d/${name}`, 'old');
  await using peer = await TestPeer.start(world);
  peer.fault = ({ url }, response) => {
    if (url?.startsWith('/v1/files/batch') !== true) return false;
    world.addFile('s3://b/d/changed', 'new', { version: 'v2' });
    return problem(response, 400, 'invalid_argument');
  };
  await using folder = await tempFolder('get-tree');
  const result = await runCli(['get', '-r', 's3://b/d', folder.path, '--peer', peer.address]);
  t.is(result.exitCode, 0, result.stderr);
  t.is(peer.countOf('GET', '/v1/files/content'), 2);
  t.is(Math.round((await stat(join(folder.path, 'same'))).mtimeMs), CREATED_AT_MS);
  t.not(Math.round((await stat(join(folder.path, 'changed'))).mtimeMs), CREATED_AT_MS);
});

test.serial('get -r: files that change during the copy arrive in one version', async (t) => {
  const world = new World();
  world.addFile('s3://b/d/large', LARGE);
  world.addFile('s3://b/d/small', 'old');
  const next = randomBytes(LARGE.length);
  await using peer = await TestPeer.start(world);
  peer.fault = ({ method, headers }) => {
    if (method === 'POST') world.addFile('s3://b/d/small', 'newer', { version: 'v2' });
    if (headers.range?.endsWith(`-${LARGE.length - 1}`) === true)
      world.addFile('s3://b/d/large', next, { version: 'v2' });
    return false;
  };
  await using folder = await tempFolder('get-tree');
  const result = await runCli(['get', '-r', 's3://b/d', folder.path, '--peer', peer.address]);
  t.is(result.exitCode, 0, result.stderr);
  t.true(next.equals(await readFile(join(folder.path, 'large'))));
  t.is(await readFile(join(folder.path, 'small'), 'utf8'), 'newer');
  t.deepEqual(await namesIn(folder.path), ['large', 'small']);
});

test.serial(
  'get -r: a peer that dies in a range is replaced, and a signal leaves no part',
  async (t) => {
    const world = new World();
    world.addFile('s3://b/d/large', LARGE);
    await using dying = await TestPeer.start(world);
    await using peer = await TestPeer.start(world);
    dying.fault = ({ headers }, response) => {
      if (headers.range === undefined) return false;
      response.writeHead(206, { 'content-length': 4 * 2 ** 20 });
      response.write(Buffer.alloc(1000), () => void dying.die());
      return true;
    };
    await using folder = await tempFolder('get-tree');
    const words = [
      'get',
      '-r',
      's3://b/d',
      folder.path,
      '--peer',
      `${dying.address},${peer.address}`,
    ];
    t.is((await runCli(words)).exitCode, 0);
    t.true(LARGE.equals(await readFile(join(folder.path, 'large'))));

    await writeFile(join(folder.path, 'large'), 'old');
    peer.fault = ({ url }) => url?.startsWith('/v1/files/content') === true;
    const cli = new RunningCli(words);
    await waitFor(async () => (await namesIn(folder.path)).length > 1, {
      what: 'a temporary file',
    });
    cli.process.kill('SIGTERM');
    t.is((await cli.result).exitCode, 143);
    t.deepEqual(await namesIn(folder.path), ['large']);
    t.is(await readFile(join(folder.path, 'large'), 'utf8'), 'old');
  },
);

test.serial('get -r: on a full disk the old file stays, and no part is left', async (t) => {
  const world = new World();
  world.addFile('s3://b/d/large', LARGE);
  world.addFile('s3://b/d/medium', LARGE.subarray(0, 1_000_000));
  await using peer = await TestPeer.start(world);
  await using folder = await tempFolder('get-tree');
  const script =
    'mount -t tmpfs -o size=512k none "$0" && cd "$0" && echo old >large && { "$@"; echo $?; ls -A; cat large; }';
  const get = [process.execPath, MAIN, 'get', '-r', 's3://b/d', '--peer', peer.address];
  const { stdout, stderr } = await run([
    'unshare',
    '-Urm',
    'sh',
    '-c',
    script,
    folder.path,
    ...get,
  ]);
  t.is(stdout, '1\nlarge\nold\n', stderr);
  t.regex(stderr, /large: no space left/);
  t.regex(stderr, /medium: no space left/);
});
