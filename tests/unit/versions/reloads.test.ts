/** The bucket changes and is loaded again. */
import test from 'ava';
import { RingloadError } from '../../../src/base/errors.ts';
import type { JobId } from '../../../src/base/ids.ts';
import type { JobSpec } from '../../../src/load/job/spec/spec.ts';
import { PATHS, ROOT, Story } from './support/story.ts';

test.serial(
  'reload: a resumed job wins against a later job, and the return needs no store',
  async (t) => {
    const story = await Story.open(t);
    const { fleet, leader } = story;
    const { aroundPage } = story;
    story.aroundPage = (root, list, isEarly) =>
      isEarly || story.state.jobs.size > 0 ? new Promise(() => undefined) : aroundPage(root, list);
    const jobId = await story.submit();
    await fleet.settle(
      'a stop',
      leader.services!.cluster.proposer.commit({ kind: 'job.stop', jobId, atMs: 0 }),
    );
    story.aroundPage = aroundPage;
    await story.load({ path: `${ROOT}/sub`, replicaCount: 2 });
    story.third.powerOff();
    story.change();
    await story.load({ replicaCount: 2 });
    t.is(story.state.jobs.get(jobId)?.run, 2);
    story.ufs.isDead = true;
    await story.bringBack();
    await story.expect(t);
  },
);

test.serial(
  'reload: old versions stay unserved when the holder of the new ones goes',
  async (t) => {
    const story = await Story.open(t);
    await story.load();
    const old = story.stored;
    story.third.powerOff();
    story.change();
    await story.load();
    story.second.powerOff();
    story.ufs.isDead = true;
    story.third.start([]);
    for (let round = 0; round < 8; round++) {
      await story.fleet.pass(1000);
      t.deepEqual(
        (await story.read(story.leader)).filter((version) => old.includes(version)),
        [],
      );
    }
    story.ufs.isDead = false;
    await story.fleet.until('its check', () => story.state.loadMarks.length === 0);
    await story.expect(t);
  },
);

test.serial('reload: deleted files stay deleted after the job has left the list', async (t) => {
  const story = await Story.open(t);
  await story.load();
  story.third.powerOff();
  for (const path of PATHS.slice(1)) story.ufs.delete(path);
  await story.load();
  const prune = { kind: 'job.prune', jobIds: [...story.state.jobs.keys()] } as const;
  await story.fleet.settle('the prune', story.leader.services!.cluster.proposer.commit(prune));
  t.true((await story.third.catalog.count()) > 1);
  await story.bringBack();
  await story.expect(t);
});

test.serial(
  'reload: a member keeps what the load that it missed has filtered out or kept',
  async (t) => {
    const story = await Story.open(t, { checkIntervalMs: 0 });
    await story.makeImmutable();
    await story.load();
    const old = story.stored;
    story.third.powerOff();
    story.change();
    for (const path of PATHS.slice(4)) story.ufs.delete(path);
    await story.load({ include: ['*.bin'], keepDeleted: true });
    await story.bringBack();
    await story.expect(t, old.with(1, story.stored[1]!).with(3, story.stored[3]!));
  },
);

test.serial(
  'reload: with fewer copies, the other holders have the new version at the verdict',
  async (t) => {
    const story = await Story.open(t);
    await story.load({ replicaCount: 3 });
    await story.fleet.pass(3000);
    story.change();
    await story.makeImmutable();
    await story.load({ keepDeleted: true });
    await story.expect(t);
  },
);

for (const late of ['lower', 'higher']) {
  test.serial(
    `reload: the store decides against an old listing of the pass with the ${late} number`,
    async (t) => {
      const story = await Story.open(t);
      const roots = [ROOT, `${ROOT}/sub`];
      const stale = late === 'lower' ? 0 : 1;
      const gates: (() => void)[] = [];
      story.aroundPage = async (root, list, isEarly) => {
        const at = roots.indexOf(root);
        const page = await list();
        if ((!isEarly && story.state.jobs.size <= at) || gates[at]) return page;
        await new Promise<void>((open) => (gates[at] = open));
        return at === stale ? page : list();
      };
      const ids: JobId[] = [];
      // Without a fetch, nothing else would notice that the listing is old.
      for (const path of roots) ids.push(await story.submit({ path, metadataOnly: true }));
      await story.fleet.until('both listings', () => !!gates[0] && !!gates[1]);
      story.change();
      for (const at of [1 - stale, stale]) {
        gates[at]!();
        await story.succeeded(ids[at]!);
      }
      await story.expect(t);
    },
  );
}

test.serial(
  'reload: a load that fails in its listing leaves a mark once it has loaded files',
  async (t) => {
    const story = await Story.open(t);
    const { fleet, third } = story;
    await story.load({ replicaCount: 3 });
    third.powerOff();
    await fleet.pass(6000);
    story.change();
    for (const pageCount of [0, 1]) {
      let refuse = (_error: Error): void => undefined;
      let leftCount = pageCount;
      const jobCount = story.state.jobs.size;
      story.aroundPage = async (_root, list, isEarly) => {
        if (!isEarly && story.state.jobs.size === jobCount) return list();
        if (leftCount-- === 0) return new Promise((_, reject) => (refuse = reject));
        return { ...(await list()), done: false, cursor: PATHS[9]! };
      };
      const id = await story.submit();
      await fleet.pass(2000);
      refuse(new RingloadError('ufs_forbidden', 'the listing is refused'));
      await fleet.until('the failure', () => story.state.jobs.get(id)?.state === 'FAILED');
      const marked = story.state.loadMarks.flatMap(({ waitsFor }) => waitsFor);
      t.deepEqual(marked, pageCount > 0 ? [third.id] : []);
    }
  },
);

for (const [name, spec] of Object.entries<Partial<JobSpec>>({
  plain: {},
  verifying: { verify: true },
  metadata: { metadataOnly: true },
})) {
  for (const change of ['replaced', 'added', 'deleted']) {
    test.serial(
      `reload: a resumed ${name} job finds a file ${change} before its cursor`,
      async (t) => {
        const story = await Story.open(t);
        const { fleet, leader, ufs, aroundPage } = story;
        let pageCount = 0;
        story.aroundPage = async (_root, list) =>
          pageCount++ > 0 ? new Promise(() => undefined) : { ...(await list()), done: false };
        const id = await story.submit(spec);
        const cursor = () => story.state.jobs.get(id)?.checkpoint?.cursor;
        await fleet.until('a checkpoint', () => cursor() === PATHS.toSorted().at(-1));
        await fleet.settle('a stop', leader.services!.jobs.stop({ id }));
        story.aroundPage = aroundPage;
        const path = change === 'added' ? `${ROOT}/a` : PATHS[0]!;
        if (change === 'deleted') ufs.delete(path);
        else ufs.put(path, Buffer.from('content X'));
        t.is(await story.submit(spec), id);
        await story.succeeded(id);
        const records = await Promise.all(fleet.peers.map(({ catalog }) => catalog.get(path)));
        t.is(records.find(Boolean)?.version, ufs.current(path)?.version);
      },
    );
  }
}
