/** Lock files of a directory of the hosts. `extended/rebuild-minio.test.ts` has a bucket with versioning. */
import { createHash } from 'node:crypto';
import test from 'ava';
import { world } from './cluster.ts';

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

    const { exitCode, stdout } = await world.run(['snapshot', 'export', root, first.id]);
    t.is(exitCode, 0);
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

    const below = await world.run(['snapshot', 'export', `${root}/sub`]);
    t.deepEqual(
      linesOf(below.stdout).flatMap(({ name }) => name ?? []),
      ['line\nbreak', 'ü'],
    );
    const missing = await world.run(['snapshot', 'export', root, '999999']);
    t.deepEqual([missing.stdout, missing.exitCode === 0], ['', false]);
    t.regex(missing.stderr, /has no snapshot '999999'/);
  },
);
