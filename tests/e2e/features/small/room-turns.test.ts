/** Loads for which the caches have too little room, and which succeed all the same. */
import test from 'ava';
import type { JobStatus } from '../../../../src/load/job/report/job-status.ts';
import { cli, somePeer } from '../../fault/commands.ts';
import { stage } from './cluster.ts';
import { inCampaign } from '../../../support/campaign.ts';

const segmentSize = '256KiB';

/** Files of 512 KiB, of which the caches hold 96. */
function put(directory: string, count: number): string {
  for (let at = 0; at < count; at++) stage.origin.objects.put(`${directory}/${at}`, 512 * 1024);
  return `s3://origin/${directory}`;
}

test.serial('room turns: a load waits for an older one with which it does not fit', async (t) => {
  const { api } = somePeer(stage);
  const [older, younger] = [put('turn-a', 60), put('turn-b', 60)];
  const { promise: until, resolve: release } = Promise.withResolvers<void>();
  stage.script({
    operation: 'get',
    when: ({ key }) => key === 'turn-a/9',
    action: { kind: 'hold', until },
  });
  const { jobId: first } = await api.submit({ path: older, segmentSize });
  const { jobId: second } = await api.submit({ path: younger, segmentSize });
  const warning = `the load waits for job ${first}, because the caches have no room for both`;
  await stage.cluster.waitFor(async () => (await api.job(second)).warning === warning, 'its turn');
  t.like(await api.job(second), { state: 'WAITING', queuePlace: 1 });
  release();
  for (const id of [first, second]) {
    await stage.cluster.waitFor(async () => (await api.job(id)).endedAtMs !== undefined, 'its end');
    t.like(await api.job(id), { state: 'SUCCEEDED', counters: { loadedFiles: 60 } });
  }
});

inCampaign('room turns: inherited copies give way when the path has grown', async (t) => {
  const path = put('grown', 4);
  t.is(
    (await cli(stage, 'load', path, '--replicas', '3', '--segment-size', segmentSize)).exitCode,
    0,
  );
  put('grown', 35);
  const load = async (...flags: string[]) =>
    JSON.parse(
      (await cli(stage, 'load', path, '--json', '--segment-size', segmentSize, ...flags)).stdout,
    ) as JobStatus;
  t.like(await load('--plan'), { fits: true, spec: { replicaCount: 2 } });
  const status = await load();
  t.like(status, { state: 'SUCCEEDED', spec: { replicaCount: 2 } });
  t.regex(status.warning ?? '', /makes 2 of the 3 copies of earlier loads/);
});

inCampaign('room turns: inherited copies give way below a pin too', async (t) => {
  const { api } = somePeer(stage);
  const path = put('pinned-grown', 2);
  const load = async (more: object) =>
    stage.cluster.waitForState(
      (await api.submit({ path, segmentSize, ...more })).jobId,
      'SUCCEEDED',
    );
  await load({ replicas: 2, keep: '1h' });
  t.teardown(() => cli(stage, 'cache', 'unpin', path));
  // One copy takes 40 of a peer's 64 places on average, so it fits however the ring falls.
  put('pinned-grown', 60);
  // The caches are nearly full when the listing shows that two copies cannot fit.
  stage.slowListing(700, 8);
  t.like(await load({}), { spec: { replicaCount: 1 } });
});

inCampaign('room turns: loads take turns under a quota too', async (t) => {
  const { api } = somePeer(stage);
  const rule = { path: 's3://origin/shared', quota: '16MiB' };
  await api.json('POST', '/v1/cache/rules', rule);
  t.teardown(() => api.json('POST', '/v1/cache/rules', { ...rule, quota: null }));
  const release = stage.holdReadsAfter(0);
  const jobs = [];
  for (const name of ['a', 'b']) jobs.push(await api.submit({ path: put(`shared/${name}`, 20) }));
  release();
  for (const { jobId } of jobs)
    t.like(await stage.cluster.waitForState(jobId, 'SUCCEEDED'), { counters: { failedFiles: 0 } });
});
