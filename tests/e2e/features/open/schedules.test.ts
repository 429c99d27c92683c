/** Paths that stay loaded. */
import test from 'ava';
import { SEGMENT_BYTES } from '../../fault/stage.ts';
import { cli, somePeer } from '../../fault/commands.ts';
import { scheduleOf, afterFreshSuccess, cached } from '../../fault/scheduled.ts';
import { stage } from './cluster.ts';

test.serial('a schedule follows the store, and a run without a change needs no job', async (t) => {
  const { objects } = stage.origin;
  const path = 's3://origin/live';
  for (const name of ['same', 'changed', 'deleted']) objects.put(`live/${name}`, SEGMENT_BYTES + 1);
  const first = await cli(stage, 'load', path, '--every', '1s', '--replicas', '2', '--json');
  t.is(first.exitCode, 0, first.stderr);
  const { id: jobId } = JSON.parse(first.stdout) as { id: string };
  const getCount = stage.origin.countOf('get');
  t.like(await afterFreshSuccess(stage, path), { jobId, behind: false });
  t.is(stage.origin.countOf('get'), getCount);

  objects.put('live/changed', 7);
  objects.put('live/new', 8);
  objects.delete('live/deleted');
  const changed = await afterFreshSuccess(stage, path);
  t.not(changed.jobId, jobId);
  t.deepEqual(await cached(stage, path), { changed: 7, new: 8, same: SEGMENT_BYTES + 1 });
  t.is(stage.origin.countOf('get'), getCount + 2);

  // The store is the same, but the caches are not.
  t.is((await cli(stage, 'cache', 'free', `${path}/same`)).exitCode, 0);
  const restored = await afterFreshSuccess(stage, path);
  t.is((await cli(stage, 'job', 'verify', restored.jobId ?? '')).exitCode, 0);
  t.is(stage.origin.countOf('get'), getCount + 4);
  t.true((await somePeer(stage).api.jobsOf(path)).length <= 2);

  stage.script({
    operation: 'list',
    action: { kind: 'status', status: 403, code: 'AccessDenied' },
  });
  await stage.cluster.waitFor(async () => {
    const { behind, failure } = (await scheduleOf(stage, path)) ?? {};
    return behind === true && failure !== undefined;
  }, 'the path to be behind');
  const listed = (await cli(stage, 'job', 'list')).stdout;
  t.regex(
    listed,
    /BEHIND +1s +\d{4}-\S+Z +(suite +)?s3:\/\/origin\/live\nthe schedule of .* has failed/,
  );
  t.regex(
    (await cli(stage, 'doctor')).stdout,
    /WRONG .*s3:\/\/origin\/live is behind: its last run/,
  );
  const metrics = await (await fetch(`${somePeer(stage).restUrl}/metrics`)).text();
  t.regex(metrics, /^ringload_schedule_behind\{.*path="s3:\/\/origin\/live"\} 1$/m);
  stage.calm();
  t.like(await afterFreshSuccess(stage, path), { failure: undefined, jobId: restored.jobId });

  t.is((await cli(stage, 'job', 'unschedule', `${path}/`)).exitCode, 0);
  t.is(await scheduleOf(stage, path), undefined);
  t.regex((await cli(stage, 'job', 'unschedule', path)).stderr, /no schedule has/);
});
