/**
 * Every example of the manual that starts a job: twice, with a new version in between, and then with a program that
 * fails. Only its paths differ, and `srun` and `ssh` start their hosts in directories of this one.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { parse } from 'yaml';
import type { NamedJobList, SnapshotList } from '../../../src/contract/values.ts';
import { runInside } from '../../unit/cli/support/run-inside.ts';
import { Cluster } from '../../support/cluster.ts';
import { IS_CAMPAIGN } from '../../support/depth.ts';
import { requires } from '../../support/requires.ts';
import { TestHub } from '../../support/test-hub.ts';
import { NO_FUSE } from './folder.ts';
import { openSite, RUN } from './run-site.ts';

const test = requires(NO_FUSE);
const STARTS_JOB = /\bpython3? \w+\.py\b/;

/** It notes the version that it sees: in a mount, or else as a client of its peers. */
const PYTHON = `{ find . -name version -exec cat {} + | grep . || ringload cat "$WATCHED"; } | head -n 1 >> "$SEEN"
[ "$2" != --output ] || { mkdir -p "$3"; echo weights > "$3/model"; }
exit "$CODE"`;
const PROGRAMS = {
  ringload: `exec ${RUN.slice(0, 2).join(' ')} "$@"`,
  python: PYTHON,
  python3: PYTHON,
  ssh: `host=$1; shift 3; mkdir -p "$host"; cd "$host"; exec ringload run --host "$host" "$@"`,
  srun: `export SLURM_STEP_ID=0 SLURM_STEP_NUM_NODES=2 SLURM_STEP_TASKS_PER_NODE='1(x2)' SLURM_LOCALID=0
node() { mkdir -p "node$SLURM_NODEID"; cd "node$SLURM_NODEID"; SLURMD_NODENAME=127.0.0.1 "$@"; }
(export SLURM_NODEID=1; node "$@") & (export SLURM_NODEID=0; node "$@"); code=$?; wait $! && exit $code`,
};

function examples(): { readonly name: string; readonly lines: string }[] {
  const pages = readdirSync('docs', { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.md'))
    .map((name) => `docs/${name}`);
  const ofPages = ['README.md', ...pages.sort()].flatMap((page) =>
    [...readFileSync(page, 'utf8').matchAll(/^```sh\n([^]*?)^```$/gm)]
      .map(([, block = '']) => block)
      .filter((block) => STARTS_JOB.test(block))
      // This page lists commands that do not belong together.
      .flatMap((block) => (page.endsWith('commands.md') ? block.trim().split('\n') : block))
      .filter((lines) => STARTS_JOB.test(lines))
      .map((lines, at) => ({ name: `${page} ${at + 1}`, lines })),
  );
  const scripts = ['train.sh', 'train.sbatch'].map((name) => ({
    name,
    lines: `DATA_DIR=data examples/${name} s3://data/train python3 train.py`,
  }));
  type Job = { spec: { template: { spec: { containers: [{ command: string[] }] } } } };
  const job = parse(readFileSync('deploy/kubernetes/train.yaml', 'utf8')) as Job;
  const [{ command }] = job.spec.template.spec.containers;
  return [
    ...ofPages,
    ...scripts,
    { name: 'train.yaml', lines: command.join(' ').replace('$(JOB_UID)', '$JOB_UID') },
  ];
}

/** `EXAMPLES=train` chooses some by their names and lines. */
const CHOICE = new RegExp(process.env['EXAMPLES'] ?? (IS_CAMPAIGN ? '' : '^README[^]*--cluster'));
const chosen = examples().filter(({ name, lines }) => CHOICE.test(`${name} ${lines}`));

test('job examples: each works twice, and fails with its program', async (t) => {
  t.timeout(1_800_000);
  await using site = await openSite();
  await using hub = await TestHub.start();
  const { store, at } = site;
  for (const folder of ['bin', 'out']) await mkdir(at(folder));
  const mounts = [store.mount, `file://${at('out')},writes=live`];
  await using cluster = await Cluster.start({ peers: 2, mounts });
  const { api, restUrl } = cluster.peers[0]!;
  for (const [name, text] of Object.entries(PROGRAMS))
    await writeFile(at(`bin/${name}`), `#!/bin/sh\n${text}\n`, { mode: 0o755 });

  const asHere = (lines: string): string =>
    lines
      .replace(/^(?:kill|export \$\(cat|ringload mount add) .*\n/gm, '')
      .replace(/\/(tmp|local)\//g, '$1/')
      .replace(/\S*\bexamples\//, `${resolve('deploy/examples')}/`)
      .replaceAll(/gpu(\d)/g, '127.0.0.$1')
      .replace('--peer https://node1', `--peer ${restUrl}`)
      .replaceAll(/--write s3:\/\/\S+/g, `--write file://${at('out')}`)
      .replaceAll(/s3:\/\/[\w/-]+(?:,endpoint=\S+)?/g, store.root)
      .replace(/hf:\/\/\S+/, `$&,endpoint=${hub.url}`)
      .replace(
        /(?<=ringload run (?!--cluster)[^]*)s3:\/\/\S+/,
        store.mount.replace('s3://bucket', store.root),
      );

  let count = 0;
  const publish = async (): Promise<string> => {
    const version = `version ${++count}\n`;
    await store.put('version', Buffer.from(version));
    hub.commit('org/model', { version });
    t.like(await runInside(['load', store.root, '--snapshot', '--replicas=2', '--peer', restUrl]), {
      exitCode: 0,
    });
    return version;
  };
  const start = async (lines: string, code: number) => {
    await writeFile(at('seen'), '');
    const job = await site.launch(['bash', '-c', `mkdir -p job; cd job\n${asHere(lines)}`], {
      PATH: `${at('bin')}:${process.env['PATH']}`,
      RINGLOAD_PEER: restUrl,
      SLURM_JOB_ID: String(count),
      JOB_UID: `uid-${count}`,
      WATCHED: lines.includes('hf://') ? 'hf://org/model/version' : `${store.root}/version`,
      XDG_STATE_HOME: at('state'),
      SEEN: at('seen'),
      CODE: String(code),
    });
    const exit = await job.exited;
    const seen = [...new Set((await readFile(at('seen'), 'utf8')).split(/^/m))];
    return { code: exit.code, seen, logs: job.logs() };
  };

  t.true(chosen.length > 0);
  for (const { name, lines } of chosen) {
    const [, tag] = /,snapshot=(?!current)(\w+)/.exec(lines) ?? [];
    const tagged = tag && (await publish());
    if (tag) await runInside(['snapshot', 'tag', store.root, tag, '--peer', restUrl]);
    for (const code of [0, 0, 3]) {
      const version = code === 0 ? await publish() : `version ${count}\n`;
      const ended = await start(lines, code);
      const what = `${name}, whose program exits with ${code}: ${ended.logs}`;
      t.deepEqual(ended.seen, [tagged ?? version], what);
      // A reader of "Get started" types these commands one by one, and sees the program fail.
      const isByHand = name.includes('get-started') && lines.includes('fuse unmount');
      const expected = code !== 0 && lines.includes('xargs') ? 123 : code;
      if (!isByHand) t.is(ended.code, expected, what);
      await site.untilClean();
      // A named job that has failed keeps its snapshot.
      const { jobs } = await api.json<NamedJobList>('GET', '/v1/snapshots/jobs');
      for (const job of code === 0 ? [] : new Set(jobs.map((it) => it.name)))
        await api.json('POST', '/v1/snapshots/jobs/forget', { name: job });
      const { snapshots } = await api.json<SnapshotList>('GET', '/v1/snapshots');
      t.deepEqual(
        snapshots.flatMap(({ holders }) => holders),
        [],
        what,
      );
    }
    t.log(name);
    await rm(at('job'), { recursive: true });
  }
});
