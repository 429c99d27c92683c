/**
 * The package as people install it: from a file that `npm pack` made, from a git URL, and as a wheel. The
 * command is then used in a folder outside the checkout. The git URL gives what is committed.
 */
import { existsSync } from 'node:fs';
import { link, mkdir, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { machine } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { NO_FUSE } from '../fuse/folder.ts';
import { inCampaign } from '../../support/campaign.ts';
import { Child, cleanEnvironment } from '../../support/child.ts';
import { freePort } from '../../support/free-port.ts';
import {
  buildWheelInto,
  CHECKOUT,
  lastCommit,
  npmInstall,
  packInto,
  run,
} from '../../support/installing.ts';
import { PeerApi } from '../../support/peer-api.ts';
import { tempFolder, testFolder } from '../../support/temp-folder.ts';
import { waitFor } from '../../support/wait-for.ts';

const FOLDER = 'datasets/labels';
const FILE = `${FOLDER}/0007.json`;

inCampaign('package: a packed file installs a command that works', async (t) => {
  await using folder = await tempFolder('package');
  const home = await npmInstall(folder.path, await packInto(folder.path));
  t.deepEqual(await missingPages(home), []);
  t.deepEqual(
    (await readdir(home)).filter((name) => !PACKAGED.has(name)),
    [],
  );
  t.true(existsSync(join(home, 'dist/web/index.html')));
  const { loaded, stored, sending } = await loadAndRead(folder.path);
  t.true(loaded === stored);
  t.true(loaded.length > 0);
  t.is(sending.includes('by sendfile'), process.platform === 'linux', sending);
  await rm(join(folder.path, 'node_modules/koffi'), { recursive: true });
  const serve = ['serve', '--data-dir', join(folder.path, 'other'), '--rest-port', '0'];
  const options = { cwd: folder.path, env: cleanEnvironment({ RINGLOAD_S3_PORT: '0' }) };
  await t.throwsAsync(run(join(folder.path, 'node_modules/.bin/ringload'), serve, options), {
    message: /a peer needs the package koffi/,
  });
});

// npm packs a clone, and installs that file as above.
inCampaign('package: a git URL installs a command that works', async (t) => {
  await using folder = await tempFolder('package');
  await npmInstall(folder.path, `git+file://${CHECKOUT}#${await lastCommit()}`);
  const { loaded, stored } = await loadAndRead(folder.path);
  t.true(loaded === stored);
  t.true(loaded.length > 0);
});

test.serial(
  'package: the wheel and the tarball work on a host without Node and libatomic',
  async (t) => {
    const folder = await testFolder(t, 'package');
    const { version: number } = JSON.parse(await readFile('package.json', 'utf8')) as {
      version: string;
    };
    const here = { cwd: folder.path };
    const bin = join(folder.path, 'venv/bin');
    const pip = (...words: string[]): Promise<string> =>
      run('python3', ['-m', 'pip', '--python', join(bin, 'python'), ...words], here);
    await run('python3', ['-m', 'venv', '--without-pip', 'venv'], here);
    // It has the same number and no command: pip has to replace it.
    await pip('install', '--quiet', '--no-compile', join(CHECKOUT, 'python'));
    const tag = `py3-none-manylinux_2_28_${machine()}`;
    const [earlier, released] = [`${number}+20260101000000`, '0.3.0'].map((each) =>
      join(folder.path, `ringload-${each}-${tag}.whl`),
    );
    for (const file of [earlier!, released!]) await writeFile(file, '');
    const start = new Date().toISOString().replace(/\D/g, '').slice(0, 14);

    const { tarball, wheel } = await buildWheelInto(folder.path);
    const [, build = ''] = /\+(\d{14})-/.exec(wheel) ?? [];
    t.is(wheel, join(folder.path, `ringload-${number}+${build}-${tag}.whl`));
    t.true(build >= start, 'its version is newer than that of every earlier build');
    t.deepEqual([existsSync(earlier!), existsSync(released!)], [false, true]);
    await pip('install', '--quiet', '--no-compile', '--only-binary', ':all:', wheel);
    t.true((await pip('show', 'ringload')).includes(`Version: ${number}+${build}\n`));
    await run('tar', ['-xf', tarball], here);
    const tree = tarball.replace('.tar.gz', '');
    await symlink(join(tree, 'bin/ringload'), join(bin, 'unpacked'));
    for (const top of [join(folder.path, 'venv'), tree]) {
      for (const unit of [
        'ringload.service',
        'ringload-fuse@.service',
        'ringload-needrestart.conf',
      ]) {
        t.true(existsSync(join(top, 'share/ringload/systemd', unit)), `${top}: ${unit}`);
      }
    }
    // All programs of the host but Node and npm.
    for (const name of await readdir('/usr/bin')) {
      const isWanted = !/^(?:node|np[mx])/.test(name) && !existsSync(join(bin, name));
      if (isWanted) await symlink(join('/usr/bin', name), join(bin, name));
    }
    const bare = { ...here, env: cleanEnvironment({ PATH: bin }) };
    await t.throwsAsync(run('node', ['--version'], bare), { code: 'ENOENT' });

    // Only root can hide a file. For other users, the peer below shows which copy it has loaded.
    const isRoot = process.getuid?.() === 0;
    const hidden = (command: string, ...words: string[]): Promise<string> =>
      isRoot
        ? run('unshare', ['--mount', 'sh', '-ec', HIDE_LIBATOMIC, 'sh', command, ...words], bare)
        : run(command, words, bare);
    if (isRoot) {
      await link(join(tree, 'libexec/node'), join(bin, 'alone'));
      await t.throwsAsync(hidden('alone', '--version'), { message: /loading shared.*libatomic/ });
    }

    const shown = await hidden('ringload', 'demo');
    t.regex(shown, /led the job to its end[^]*through peers \d and \d[^]*SUCCEEDED/);
    t.regex(shown, NO_FUSE ? /not on this host/ : /files, with open\(\) and read\(\)/);
    const version = await run(
      'python',
      ['-c', 'import ringload; print(ringload.__version__)'],
      bare,
    );
    t.true((await hidden('unpacked', '--version')).includes(version.trim()));
    await t.throwsAsync(run('ringload', ['no-such-command'], bare), { code: 2 });
    const licences = await readFile(join(tree, 'LICENSES.txt'), 'utf8');
    for (const name of [
      'Node.js',
      'GCC RUNTIME LIBRARY EXCEPTION',
      'classic-level',
      'LevelDB',
      'koffi',
      'hashring',
    ]) {
      t.true(licences.includes(name), name);
    }

    const port = String(await freePort());
    const peer = await Child.start({
      ...{ command: join(bin, 'ringload'), ...bare },
      args: ['serve', '--data-dir', 'data', '--rest-port', port, '--s3-port', '0'],
    });
    t.teardown(() => peer.stop());
    const api = new PeerApi(`http://127.0.0.1:${port}`);
    await waitFor(() => api.ready(), { what: 'the peer', deadlineMs: 60_000 });
    const page = await fetch(`http://127.0.0.1:${port}/`, { headers: { accept: 'text/html' } });
    t.regex(await page.text(), /console\/console-\w+\.js/);
    const maps = await readFile(`/proc/${peer.pid}/maps`, 'utf8');
    t.regex(maps, /ringload_program\/libexec\/libatomic\.so\.1$/m);
    await peer.stop();
  },
);

const HIDE_LIBATOMIC = `
for file in $(/sbin/ldconfig -p | sed -n 's/.*libatomic.so.1 .* => //p'); do mount --bind /dev/null "$file"; done
exec "$@"`;

const PACKAGED: ReadonlySet<string> = new Set([
  ...['dist', 'docs', 'package.json', 'node_modules'],
  // They have only the pages to which the manual links.
  ...['bench', 'src', 'tests'],
  ...['CHANGELOG.md', 'CONTRIBUTING.md', 'LICENSE', 'NOTICE', 'README.md'],
]);

/** Files that a page of the package links to and that the package does not have. */
async function missingPages(home: string): Promise<readonly string[]> {
  const pages = (await readdir(home, { recursive: true })).filter(
    (name) => name.endsWith('.md') && !name.includes('node_modules'),
  );
  const missing: string[] = [];
  for (const page of pages) {
    const text = await readFile(join(home, page), 'utf8');
    for (const [, target = ''] of text.matchAll(/\]\((?!https?:|#)([^)#\s]+)(?:#[^)]*)?\)/g)) {
      if (!existsSync(join(home, page, '..', target))) missing.push(`${page}: ${target}`);
    }
  }
  return missing;
}

interface ReadBack {
  readonly loaded: string;
  readonly stored: string;
  /** What the doctor says about the way of sending. */
  readonly sending: string;
}

/** A peer, the sample store, a load and a read, all by the installed command. */
async function loadAndRead(folder: string): Promise<ReadBack> {
  const command = join(folder, 'node_modules/.bin/ringload');
  const lines: string[] = [];
  const started: Child[] = [];
  const start = async (args: readonly string[]): Promise<Child> => {
    const env = cleanEnvironment({ RINGLOAD_S3_PORT: '0' });
    const onLine = (line: string): number => lines.push(line);
    const child = await Child.start({ command, args, env, cwd: folder, onLine });
    started.push(child);
    return child;
  };
  try {
    await start(['sample-store', '--port', '0', '--json']);
    const endpoint = await waitFor(() => /http:\/\/127\.0\.0\.1:\d+/.exec(lines.join('\n'))?.[0], {
      what: 'the sample store',
      deadlineMs: 60_000,
    });
    const address = `127.0.0.1:${await freePort()}`;
    const data = join(folder, 'data');
    await mkdir(data);
    const peer = await start([
      ...['serve', '--data-dir', data, '--rest-port', address.split(':')[1]!],
      ...['--cache-dir', `${join(data, 'cache')}=1GiB`],
      ...['--mount', `s3://demo,endpoint=${endpoint},forcePathStyle=true,credentials=anonymous`],
    ]);
    const api = new PeerApi(`http://${address}`);
    const context = (): string => peer.logs();
    await waitFor(() => api.ready(), { what: 'the peer', deadlineMs: 60_000, context });
    const options = { cwd: folder, env: cleanEnvironment({ RINGLOAD_PEER: address }) };
    await run(command, ['load', `s3://demo/${FOLDER}`], options);
    const loaded = await run(command, ['cat', `s3://demo/${FILE}`], options);
    const stored = await (await fetch(`${endpoint}/demo/${FILE}`)).arrayBuffer();
    const doctor = await api.json<unknown>('POST', '/v1/doctor');
    const sending = /"sending","text":"([^"]*)/.exec(JSON.stringify(doctor))?.[1] ?? '';
    return { loaded, stored: Buffer.from(stored).toString('latin1'), sending };
  } finally {
    await Promise.all(started.map((child) => child.stop()));
  }
}
