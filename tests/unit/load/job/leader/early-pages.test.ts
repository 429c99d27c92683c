/** The leader lists the first page of a load while its submit is checked. */
import test, { type ExecutionContext } from 'ava';
import { sleep } from '../../../../../src/base/clock.ts';
import { RingloadError } from '../../../../../src/base/errors.ts';
import { JOB_DEFAULTS, type JobSpec } from '../../../../../src/load/job/spec/spec.ts';
import type { FleetPeer } from '../../../../sim/fleet/fleet-peer.ts';
import { PATHS, ROOT, Story } from '../../../versions/support/story.ts';

const ADDED = `${ROOT}/sub/added`;
const MARKER = `${ROOT}/_SUCCESS`;

/** The checks of submits get no response until `endChecks`. */
async function open(t: ExecutionContext) {
  const story = await Story.open(t);
  /** What the store was asked, in order. Reads in a row count once. */
  const asked: string[] = [];
  let pageCount = 0;
  const { promise: checked, resolve: endChecks } = Promise.withResolvers<void>();
  story.aroundCheck = async (list) => {
    asked.push('check');
    const page = await list();
    await checked;
    return page;
  };
  story.aroundPage = async (_root, list) => {
    asked.push('page');
    const page = await list();
    pageCount++;
    return page;
  };
  story.onRequest = (name, path) => {
    if (name === 'stat' && path === MARKER) asked.push('marker');
    if (name === 'readRange' && asked.at(-1) !== 'reads') asked.push('reads');
  };
  const submit = (spec: Partial<JobSpec> = {}, at: FleetPeer = story.leader) =>
    at.services!.jobs.submit({ ...JOB_DEFAULTS, path: ROOT, ...spec });
  const finish = async (submitted: ReturnType<typeof submit>) => {
    endChecks();
    const { jobId } = await story.fleet.settle('a submit', submitted);
    await story.succeeded(jobId);
    return story.state.jobs.get(jobId)!.checkpoint;
  };
  const untilListed = () => story.fleet.until('the early page', () => pageCount > 0);
  return { story, asked, submit, finish, untilListed, endChecks };
}

for (const at of ['leader', 'second'] as const) {
  test.serial(`early pages: a submit at the ${at} waits for one listing`, async (t) => {
    const { story, asked, submit, finish, untilListed } = await open(t);
    const submitted = submit({}, story[at]);
    await untilListed();
    await story.fleet.pass(1000);
    t.deepEqual([asked.toSorted(), story.state.jobs.size], [['check', 'page'], 0]);
    t.like(await finish(submitted), { pass: 1, counters: { loadedFiles: PATHS.length } });
    t.deepEqual(asked.slice(2), ['reads']);
    await story.expect(t);
  });
}

test.serial('early pages: a snapshot is listed again after its last read', async (t) => {
  const { asked, submit, finish } = await open(t);
  t.like(await finish(submit({ snapshot: true })), { pass: 1 });
  t.deepEqual(asked, ['page', 'check', 'reads', 'page']);
});

test.serial(
  'early pages: a snapshot without a change is listed once, unless a write comes',
  async (t) => {
    const { story, asked, submit, finish } = await open(t);
    const publish = async (): Promise<string[]> => {
      asked.length = 0;
      await finish(submit({ snapshot: true }));
      return asked.filter((it) => it !== 'check');
    };
    await publish();
    t.deepEqual(await publish(), ['page']);

    const { aroundPage } = story;
    story.aroundPage = async (root, list) => {
      const page = await aroundPage(root, list);
      story.aroundPage = aroundPage;
      while (!story.state.jobs.values().some((it) => it.numbers && it.state !== 'SUCCEEDED'))
        await sleep(story.leader.life!.clock, 10);
      story.ufs.put(ADDED, Buffer.from('new'));
      await story.leader.services!.order.queue.add([{ kind: 'write', path: ADDED }]);
      return page;
    };
    t.deepEqual(await publish(), ['page', 'page', 'page', 'reads', 'page']);
    t.is(
      story.state.snapshots.get(ROOT)!.snapshots.some((it) => it.fileCount > PATHS.length),
      true,
    );
  },
);

test.serial('early pages: the closing listing finds a file that came after the page', async (t) => {
  const { story, asked, submit, finish, untilListed } = await open(t);
  const submitted = submit({ snapshot: true });
  await untilListed();
  story.ufs.put(ADDED, Buffer.from('new'));
  t.like(await finish(submitted), { pass: 2, counters: { listedFiles: PATHS.length + 1 } });
  t.deepEqual(asked.slice(2), ['reads', 'page', 'page', 'reads', 'page']);
});

test.serial('early pages: nothing is listed before a marker is there', async (t) => {
  const { story, asked, submit, finish } = await open(t);
  const submitted = submit({ snapshot: true, when: '_SUCCESS' });
  await story.fleet.pass(2500);
  t.deepEqual(new Set(asked.splice(0)), new Set(['marker']));
  story.ufs.put(MARKER, Buffer.from('done'));
  await finish(submitted);
  t.deepEqual(asked, ['marker', 'page', 'reads', 'marker', 'page', 'marker']);
});

test.serial('early pages: a request that joins the job gets what it has written', async (t) => {
  const { story, asked, submit, finish, untilListed } = await open(t);
  const first = submit();
  await untilListed();
  story.ufs.put(ADDED, Buffer.from('new'));
  const second = submit();
  await story.fleet.pass(1000);
  t.like(await finish(first), { pass: 1, counters: { loadedFiles: PATHS.length + 1 } });
  t.like(await second, { outcome: 'already-running', followUpJobId: undefined });
  t.deepEqual(asked, ['page', 'check', 'check', 'page', 'reads']);
});

test.serial('early pages: one is void after a load of some of its files', async (t) => {
  const { story, submit, finish, untilListed } = await open(t);
  const submitted = submit({ metadataOnly: true });
  await untilListed();
  story.change();
  story.aroundCheck = (list) => list();
  await story.load({ path: `${ROOT}/sub`, metadataOnly: true });
  await finish(submitted);
  await story.expect(t);
});

test.serial('early pages: none is requested while a job loads the path', async (t) => {
  const { story, asked, submit, endChecks } = await open(t);
  story.aroundPage = () => (asked.push('page'), new Promise(() => undefined));
  endChecks();
  for (const _ of [1, 2]) await story.fleet.settle('a submit', submit());
  await story.fleet.pass(1000);
  t.deepEqual(asked, ['page', 'check', 'check']);
});

test.serial('early pages: the job keeps the wait that the store has announced', async (t) => {
  const { story, asked, submit, finish, endChecks } = await open(t);
  const { aroundPage } = story;
  story.aroundPage = () => {
    story.aroundPage = aroundPage;
    asked.push('refused page');
    const details = { retryAfterMs: 5000 };
    return Promise.reject(new RingloadError('ufs_throttled', 'slow down', { details }));
  };
  const submitted = submit();
  endChecks();
  await story.fleet.pass(4900);
  t.deepEqual([asked, story.state.jobs.size], [['refused page', 'check'], 1]);
  await finish(submitted);
  t.deepEqual(asked.slice(2), ['page', 'reads']);
});

test.serial('early pages: that of a refused submit serves no later one', async (t) => {
  const { story, submit, finish, endChecks } = await open(t);
  const path = `${ROOT}-late`;
  endChecks();
  await t.throwsAsync(story.fleet.settle('a submit', submit({ path })), { code: 'ufs_not_found' });
  t.is(story.state.jobs.size, 0);
  story.ufs.put(`${path}/a`, Buffer.from('a'));
  t.like(await finish(submit({ path })), { counters: { loadedFiles: 1 } });
});

test.serial('early pages: none is requested for a submit that the state refuses', async (t) => {
  const { story, asked, submit, endChecks } = await open(t);
  const { fleet, second } = story;
  Object.assign(second.services!.cluster.proposer, { limitsOf: () => ({ maxJobs: 1 }) });
  const waiting = { owner: 'bob', path: `${ROOT}-other`, snapshot: true, when: '_S' } as const;
  await fleet.settle('a submit', submit(waiting, second));
  await fleet.pass(1000);
  endChecks();
  for (const [spec, code] of [
    [{ owner: 'bob' }, 'overloaded'],
    [{ replicaCount: 4 }, 'invalid_argument'],
    [{ replicaCount: 4, path: `${ROOT}-none` }, 'ufs_not_found'],
  ] as const) {
    await t.throwsAsync(fleet.settle('a submit', submit(spec, second)), { code });
    await fleet.pass(1000);
    t.deepEqual(asked.splice(0), ['check'], code);
  }
});

test.serial('early pages: none is requested for a job that is resumed', async (t) => {
  const { story, asked, submit, finish, endChecks } = await open(t);
  const { fleet, leader, aroundPage } = story;
  story.aroundPage = () => new Promise(() => undefined);
  endChecks();
  const { jobId: id } = await fleet.settle('a submit', submit());
  await fleet.settle('a stop', leader.services!.jobs.stop({ id }));
  story.aroundPage = aroundPage;
  asked.length = 0;
  await finish(submit());
  t.deepEqual(asked, ['check', 'page', 'reads']);
});
