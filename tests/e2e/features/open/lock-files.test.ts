/** Lock files of a directory of the hosts. `e2e/extended/rebuild-minio.test.ts` has a bucket with versioning. */
import { createHash } from 'node:crypto';
import { utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { inCampaign } from '../../../support/campaign.ts';
import { lockOf } from '../../../support/lock-text.ts';
import { tempFolder } from '../../../support/temp-folder.ts';
import { stage, world } from './cluster.ts';

type Line = Record<string, unknown>;

const linesOf = (text: string): Line[] =>
  text
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as Line);

test.serial(
  'lock files: an export has the files of its snapshot, as the format says',
  async (t) => {
    const root = world.pathOf('exported');
    const names = ['a', 'a-b/c', 'sub/line\nbreak', 'sub/ü'];
    await world.put(
      names.map((name) => `exported/${name}`),
      'one',
    );
    const first = await world.publish(root);
    await world.put(['exported/later'], 'two');
    await world.publish(root);

    const { exitCode, stdout, stderr } = await world.run(['snapshot', 'export', root, first.id]);
    t.is(exitCode, 0);
    t.regex(stderr, /^exported 4 files/);
    const [header, ...entries] = linesOf(stdout);
    const totals = entries.pop();
    t.like(header, { format: 'ringload-lock', formatVersion: 1, path: root, snapshot: first.id });
    t.deepEqual(
      entries.map(({ name }) => name),
      names,
    );
    const text = entries.map(({ name, size, version }) => [name, size, version, ''].join('\0'));
    const digest = createHash('sha256').update(text.join('')).digest('hex').slice(0, 32);
    t.deepEqual(totals, { count: 4, bytes: 12, digest });

    t.is(entries[0]!['sha256'], createHash('sha256').update('one').digest('hex'));
    const versioned = `${root}/.snapshot/${first.id}`;
    for (const names of [[versioned], [root, versioned], [`${root},snapshot=${first.id}`]])
      t.is((await world.run(['snapshot', 'export', ...names])).stdout, stdout);
    await world.run(['snapshot', 'tag', versioned, 'paper']);
    for (const words of [
      ['cat', `${root}/.snapshot/paper/a`],
      ['ls', `${root}@paper`],
    ])
      t.true((await world.run(words)).stderr.includes(`: write ${versioned}`), words.join(' '));

    const below = await world.run(['snapshot', 'export', `${root}/sub`]);
    t.deepEqual(
      linesOf(below.stdout).flatMap(({ name }) => name ?? []),
      ['line\nbreak', 'ü'],
    );
    t.is((await world.run(['snapshot', 'diff', `${root}/typo`])).exitCode, 3);
    const missing = await world.run(['snapshot', 'export', root, '999999']);
    t.deepEqual([missing.stdout, missing.exitCode === 0], ['', false]);
    t.regex(missing.stderr, /has no snapshot '999999'/);
  },
);

test.serial(
  'lock files: an import has the old files, and other readers keep the new',
  async (t) => {
    const root = world.pathOf('imported');
    await world.put(['imported/a', 'imported/sub/b'], 'one');
    await world.publish(root);
    await using folder = await tempFolder('lock');
    const file = join(folder.path, 'train.lock');
    await writeFile(file, (await world.run(['snapshot', 'export', root])).stdout);
    await world.put(['imported/a', 'imported/later'], 'second');
    await world.publish(root);

    const { exitCode, stdout, stderr } = await world.run(['load', root, '--from', file]);
    t.is(exitCode, 0, stderr);
    const textOf = async (path: string) => (await world.run(['cat', `${root}/${path}`])).stdout;
    t.is(await textOf(`.snapshot/${stdout.trim()}/a`), 'one');
    t.is(await textOf('a'), 'second');
    const again = await world.run(['snapshot', 'export', root, stdout.trim()]);
    t.notRegex(again.stdout, /"link"/);
    t.is((await world.run(['load', root, '--from', file])).stdout, stdout);
  },
);

test.serial(
  'lock files: a file with other bytes in the same version fails plans and imports',
  async (t) => {
    const root = world.pathOf('rewritten');
    const path = `${fileURLToPath(root)}/label`;
    const put = async (text: string): Promise<void> => {
      await writeFile(path, text);
      await utimes(path, 1e9, 1e9);
    };
    await world.put(['rewritten/label', 'rewritten/other'], 'cat');
    await put('cat');
    await world.publish(root);
    await using folder = await tempFolder('lock');
    const file = join(folder.path, 'train.lock');
    await writeFile(file, (await world.run(['snapshot', 'export', root])).stdout);
    const load = ['load', root, '--from', file];
    t.like(await world.run([...load, '--plan']), { exitCode: 0 });

    await put('dog');
    const plan = await world.run([...load, '--plan']);
    t.is(plan.exitCode, 1);
    t.regex(plan.stdout, /^the store cannot supply 1 of 2 files.*\n.*\/label .* other bytes/);
    await world.run(['cache', 'free', root, '--even-pinned']);
    const failed = await world.run(load);
    t.not(failed.exitCode, 0);
    t.is(failed.stderr.match(/other bytes/g)?.length, 1);
  },
);

inCampaign('lock files: the peers take a local one of 100,000 entries', async (t) => {
  const suffixes = Array.from({ length: 100_000 }, (_, at) => `/${1e6 + at}`);
  const body = await lockOf('s3://origin/many', suffixes);
  const { api } = stage.cluster.peers[0]!;
  const response = await fetch(`${api.url}/v1/snapshots/locks`, { method: 'POST', body });
  t.regex(await response.text(), /^{"from":"sent:/);
});
