/** Teams tag snapshots on real peers, with the command. */
import test from 'ava';
import { KIB, MIB } from '../../../src/base/units.ts';
import type { SnapshotStatus } from '../../../src/contract/values.ts';
import { runInside } from '../../cli/support/run-inside.ts';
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
  const { path, prefix } = stage.addFiles({ count: 1, sizeBytes: 3 * MIB, below: 'm/' });
  t.teardown(() => as('ops', 'snapshot', 'remove', path, '--all', '--force'));
  const publish = (name: string): Promise<string> => {
    stage.origin.objects.put(prefix + name, KIB);
    return done('ops', 'load', path, '--snapshot');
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
