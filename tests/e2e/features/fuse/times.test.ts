/** The times by which programs find their newest checkpoint, and directories that a mount empties. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { directWeed } from '../../../support/direct-store.ts';
import { Folder, load } from '../../fuse/folder.ts';
import { python } from '../../fuse/renames.ts';
import { cluster, fixedDisk, peer, requested, weed, withFuse, writable } from './cluster.ts';

const HOUR_MS = 3_600_000;
/** A write that begins so long after another has ended gets the later time. */
const APART_MS = 2000;
/** As Hugging Face's `Trainer` sorts its checkpoints. */
const BY_TIME = `
def by_time(root): return sorted(os.listdir(root), key=lambda name: (os.path.getmtime(f'{root}/{name}'), name))
`;

/** A mount on a host whose clock is so far ahead of the store's. */
async function mountAhead(aheadMs: number, path: string, flags: string[]): Promise<Folder> {
  const file = join(fixedDisk.path, `clock${aheadMs}.cjs`);
  await writeFile(file, `const { now } = Date; Date.now = () => now() + ${aheadMs};`);
  return Folder.mount(peer(), path, flags, { env: { NODE_OPTIONS: `--require ${file}` } });
}

withFuse('times: all mounts order writes by the clock of the store', async (t) => {
  const root = 's3://demo/times/clocks';
  await directWeed(weed).put('times/clocks/run/8/deep/weights', 'old');
  await using ahead = await mountAhead(HOUR_MS, root, ['--write']);
  await using behind = await mountAhead(-HOUR_MS, root, ['--write']);
  await using reader = await mountAhead(-2 * HOUR_MS, root, []);
  const expectOrder = async (names: string): Promise<void> => {
    for (const folder of [behind, ahead, reader])
      t.is(await python(folder, `${BY_TIME}print(*by_time('run'))`), `${names}\n`);
  };
  await python(ahead, `write('run/9/weights', b'1'); write('file', b'1')`);
  await delay(APART_MS);
  await python(
    behind,
    `os.mkdir('run/10'); assert os.path.getmtime('run/10') > os.path.getmtime('run/9')
with open('run/10/weights', 'wb', buffering=0) as f:
    f.write(b'2'); assert os.fstat(f.fileno()).st_mtime > os.path.getmtime('file')`,
  );
  await expectOrder('8 9 10');

  await delay(APART_MS);
  await python(ahead, `os.rename('file', 'run/8/deep/renamed')`);
  for (const folder of [ahead, behind, reader]) {
    await folder.until('test "$(ls -t "$M/run" | xargs)" = "8 10 9"');
    await folder.sh('test "$M/run/8/deep/renamed" -nt "$M/run/10/weights"');
  }
  await expectOrder('9 10 8');
});

withFuse('times: a read-only store has them too, also when it is loaded', async (t) => {
  const [direct, root] = [directWeed(weed), 'fixed/times'];
  await direct.put(`${root}/run/9/deep/weights`, '1');
  await delay(APART_MS);
  await direct.put(`${root}/run/10/weights`, '2');
  for (const isLoaded of [false, true]) {
    if (isLoaded) await load(cluster, `s3://demo/${root}`);
    await using reader = await Folder.mount(peer(), `s3://demo/${root}`, ['--refresh', '2s']);
    const script = `${BY_TIME}read('run/9/deep/weights'); print(*by_time('run'))`;
    t.is(await python(reader, script), '9 10\n');
    if (!isLoaded) continue;
    await delay(APART_MS);
    await direct.put(`${root}/run/11/weights`, '3');
    await reader.until('test "$(ls "$M/run" | wc -l)" = 3');
    await reader.sh('test "$(stat -c %Y "$M/run/11")" = "$(stat -c %Y "$M/run/11/weights")"');
  }
});

withFuse('times: a walk gets those of many directories from one listing', async (t) => {
  const [direct, root] = [directWeed(weed), 'times/walk'];
  const names = Array.from({ length: 20 }, (_, at) => [`${at}/a/file`, `${at}/b/file`]).flat();
  await Promise.all(names.map((name) => direct.put(`${root}/${name}`, 'x')));
  await using reader = await Folder.mount(peer(), `s3://demo/${root}`);
  const recursiveSince = (from: number): string[] =>
    requested.slice(from).filter((it) => it.includes(`prefix=${root}`) && !/delimiter=\//.test(it));
  const from = requested.length;
  await python(reader, `read('0/a/file')`);
  t.deepEqual(recursiveSince(from), [], 'an open asks for no time');
  await python(reader, `same(sum(len(names) for _, _, names in os.walk('.')), ${names.length})`);
  await reader.sh('ls -lR "$M"; find "$M" -newer "$M/0"');
  t.is(recursiveSince(from).length, 1, recursiveSince(from).join('\n'));
});

withFuse('a directory that a mount empties stays for other hosts', async (t) => {
  const keys = ['deleted/a', 'deleted/b', 'moved/a', 'outer/inner/a', 'parent/child/a', 'gone/a'];
  for (const key of [...keys, 'used/a', 'used/b'])
    await writable.put(`emptied/${key}`, Buffer.from('x'));
  const root = `${writable.root}/emptied`;
  await using first = await Folder.mount(peer(), root, ['--write']);
  await first.sh(
    'cd "$M"; rm deleted/* used/a; mv moved/a file; rm -r outer/inner gone; mv parent/child .',
  );
  await using second = await Folder.mount(peer(), root, ['--write']);
  const left = 'child deleted file moved outer parent used\n';
  t.is(await second.sh('ls "$M" | xargs'), left);
  await second.sh('cd "$M"; for each in deleted moved outer parent; do echo > $each/next; done');
  await writable.delete('emptied/used/b');
  t.notRegex(await second.sh('ls "$M"'), /used/, 'a directory with entries gets no marker');
});
