/** Teams tag and compare snapshots on real peers, with the command. */
import test from 'ava';
import { KIB, MIB } from '../../../../src/base/units.ts';
import type { SnapshotStatus } from '../../../../src/contract/values.ts';
import type { LoadPlan } from '../../../../src/load/job/report/load-plan.ts';
import { runInside } from '../../../unit/cli/support/run-inside.ts';
import { somePeer } from '../../fault/commands.ts';
import { stage, tokens } from './cluster.ts';

function as(name: string, ...words: string[]): ReturnType<typeof runInside> {
  const env = {
    RINGLOAD_PEER: new URL(somePeer(stage).restUrl).host,
    RINGLOAD_TOKEN: tokens.get(name) ?? '',
  };
  return runInside(words, { env });
}

/** @returns what it has printed */
async function done(name: string, ...words: string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await as(name, ...words);
  if (exitCode !== 0) throw new Error(`${words.join(' ')}: ${stdout}${stderr}`);
  return stdout + stderr;
}

test.serial('tags: a team keeps a version by name, within its rights and its limit', async (t) => {
  const { path, prefix, keys } = stage.addFiles({ count: 1, sizeBytes: 3 * MIB, below: 'm/' });
  t.teardown(() => as('ops', 'snapshot', 'remove', path, '--all', '--force'));
  const publish = (name: string): Promise<string> => {
    stage.origin.objects.put(prefix + name, KIB);
    return done('ops', 'load', path, '--snapshot', '--replicas', '1');
  };
  const refusal = async (name: string, ...words: string[]): Promise<string> =>
    (await as(name, 'snapshot', ...words)).stderr;

  await publish('one');
  t.regex(await refusal('modest', 'tag', path, '7up'), /tag.*must begin with a letter/);
  t.regex(await refusal('calm', 'tag', path, 'paper'), /may not|forbidden/);
  const tagged = JSON.parse(
    await done('modest', 'snapshot', 'tag', path, 'paper', '--json'),
  ) as SnapshotStatus;
  t.deepEqual(tagged.tags, [{ name: 'paper', by: 'modest' }]);
  // The versions share no bytes, so each counts in full.
  stage.origin.objects.put(keys[0]!, 3 * MIB);
  for (const name of ['two', 'three']) await publish(name);
  t.regex(await refusal('modest', 'tag', path, 'paper'), /has the tag paper already/);
  t.regex(await refusal('modest', 'tag', path, 'next'), /maxKept.*for the tag paper of/);
  t.true((await done('modest', 'snapshot', 'list', path)).includes(` paper  ${tagged.path}`));
  t.is((await somePeer(stage).api.readFile(`${tagged.path}/one`)).length, KIB);

  await done('ops', 'snapshot', 'tag', path, 'release');
  t.regex(await refusal('modest', 'untag', path, 'release'), /which ops has made/);
  t.regex(await done('ops', 'snapshot', 'rollback', path, 'paper'), new RegExp(tagged.id));
  t.regex(await refusal('ops', 'remove', path, 'release'), /the tag release keeps it/);
  t.regex(
    await done('ops', 'snapshot', 'remove', path, 'release', '--force'),
    /ended the tag release/,
  );
  for (const name of ['four', 'five']) await publish(name);
  t.regex(
    await done('modest', 'snapshot', 'untag', path, 'paper'),
    /and snapshot .* only that tag/,
  );
  t.regex(await refusal('modest', 'untag', path, 'paper'), /has no snapshot 'paper'/);

  await done('modest', 'snapshot', 'tag', path, 'last');
  t.regex(
    await done('ops', 'cache', 'free', path, '--even-pinned'),
    /ended the tag last of .*, which modest has made/,
  );
});

test.serial(
  'staging: the command stages a version, moves a tag to it and promotes it',
  async (t) => {
    const { path, keys } = stage.addFiles({ count: 1, sizeBytes: KIB, below: 'm/' });
    t.teardown(() => as('ops', 'snapshot', 'remove', path, '--all', '--force'));
    const load = (...words: string[]) => done('ops', 'load', path, '--snapshot', ...words);
    const snapshot = (verb: string, ...words: string[]) =>
      done('ops', 'snapshot', verb, path, ...words);
    const size = async () => (await somePeer(stage).api.readFile(`s3://origin/${keys[0]}`)).length;
    await load('--tag', 'prod');
    stage.origin.objects.put(keys[0]!, 2 * KIB);
    t.regex(await load('--tag', 'v2', '--stage'), /snapshot +\S+ \(staged\)/);
    t.regex(await load(), /has published nothing.*ringload snapshot promote/);
    t.regex(await snapshot('tag', 'prod', 'v2', '--move'), /the tag prod keeps snapshot/);
    t.regex(await snapshot('list'), /\(current\).*\(was prod\).*\n.*\(staged\).* v2, prod /);
    await t.throwsAsync(snapshot('tag', 'prod', '--on', 'no=one'), {
      message: /no live peer has this label/,
    });
    await t.throwsAsync(done('modest', 'snapshot', 'promote', path, 'v2'), {
      message: /only its owner ops/,
    });
    t.is(await size(), KIB);
    t.regex(await snapshot('promote', 'v2'), /the current snapshot of/);
    t.is(await size(), 2 * KIB);
    await snapshot('rollback');
    const [, id = ''] =
      /--republish (\S+)/.exec((await as('ops', 'snapshot', 'promote', path, 'v2')).stderr) ?? [];
    t.is(await size(), KIB);
    await snapshot('promote', 'v2', '--republish', id);
    t.is(await size(), 2 * KIB);
  },
);

test.serial(
  'diff: it names what differs without the store, and a plan what readers would see',
  async (t) => {
    const path = 's3://origin/m/shared';
    t.teardown(() => as('ops', 'snapshot', 'remove', path, '--all', '--force'));
    const { objects } = stage.origin;
    const put = (sizeBytes: number, ...names: string[]): void => {
      for (const name of names) objects.put(`m/shared/${name}`, sizeBytes);
    };
    const changesIn = (text: string): string[] =>
      text.replaceAll(`${path}/`, '').match(/^[-+~] .*/gm) ?? [];
    const plan = ['load', path, '--snapshot', '--plan'];

    put(10, 'open/same', 'open/replaced', 'secret/removed');
    await done('modest', 'load', path, '--snapshot', '--replicas', '1');
    t.regex((await as('modest', 'snapshot', 'diff', path)).stderr, /has no snapshot before/);
    t.regex(await done('modest', ...plan), /^for readers +no file differs/m);
    await done('modest', 'snapshot', 'tag', path, 'paper');
    put(20, 'open/replaced', 'added');
    objects.delete('m/shared/secret/removed');
    const all = ['+ added', '~ open/replaced', '- secret/removed'];
    t.deepEqual(changesIn(await done('modest', ...plan)), all);
    await done('modest', 'load', path, '--snapshot');

    stage.script({ action: { kind: 'status', status: 503, code: 'SlowDown' } });
    const whole = await done('modest', 'snapshot', 'diff', path);
    t.deepEqual(changesIn(whole), all);
    t.regex(whole, /: 1 added \(20 B\), 1 removed \(10 B\), 1 replaced \(20 B\)\n$/);
    t.like(JSON.parse(await done('partner', 'snapshot', 'diff', path, 'paper', '--json')), {
      changes: { length: 1, 0: { path: `${path}/open/replaced`, earlier: { sizeBytes: 10 } } },
      added: { files: 0 },
      removed: { files: 0 },
    });
    t.not((await as('calm', 'snapshot', 'diff', path)).exitCode, 0);
    const back = await done('ops', 'snapshot', 'diff', `${path}/secret`, 'current', 'paper');
    t.deepEqual(changesIn(back), ['+ secret/removed']);
    t.deepEqual(changesIn(await done('ops', 'snapshot', 'diff', path, '--totals')), []);
    stage.calm();

    await done('modest', 'snapshot', 'rollback', path);
    const again = await done('modest', ...plan);
    t.deepEqual(changesIn(again), all, 'although the caches have every file');
    t.regex(again, /0 to load/);
    t.regex(again, /the load would fail: .* --republish /);

    put(3 * MIB, 'large');
    const planned = async (...flags: string[]): Promise<LoadPlan> =>
      JSON.parse((await as('modest', ...plan, '--json', ...flags)).stdout) as LoadPlan;
    t.true((await planned()).fits);
    const { fits, warnings } = await planned('--replicas', '2');
    const { exitCode, stdout } = await as('modest', 'load', path, '--snapshot', '--replicas', '2');
    t.deepEqual([fits, exitCode === 0], [false, false]);
    t.regex(warnings[0] ?? '', /^modest may keep 4.00 MiB/);
    t.true(stdout.includes(warnings[0] ?? ''), stdout);
  },
);
