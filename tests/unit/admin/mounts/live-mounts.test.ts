import test from 'ava';
import { RingloadError } from '../../../../src/base/errors.ts';
import { silentLogger } from '../../../../src/base/logger.ts';
import { loadConfig } from '../../../../src/admin/config/load.ts';
import { LiveMounts } from '../../../../src/admin/mounts/live-mounts.ts';
import { MountHealth } from '../../../../src/admin/mounts/mount-health.ts';
import type { MountConfig } from '../../../../src/stores/mounts.ts';
import { pass } from '../../peer/support/fakes.ts';
import { ManualClock } from '../../../support/memory/manual-clock.ts';
import { MemoryUnderStore } from '../../../support/memory/memory-under-store.ts';

async function world(...configured: readonly string[]) {
  const { config } = await loadConfig({ flags: { mount: configured }, searchPaths: [] });
  const clock = new ManualClock();
  const opened: MountConfig[] = [];
  const closed: string[] = [];
  const mounted = new LiveMounts({
    env: {},
    ufs: config.ufs,
    socketMaxCount: 1000,
    open: (mount) => {
      const { path, region = '' } = mount;
      if (region === 'nowhere')
        return Promise.reject(new RingloadError('config_invalid', 'no such region'));
      opened.push(mount);
      const close = (): Promise<void> => {
        closed.push(`${path} ${String(region)}`);
        return Promise.resolve();
      };
      return Promise.resolve(Object.assign(new MemoryUnderStore(), { close }));
    },
    clock,
    logger: silentLogger,
  });
  await mounted.use([]);
  return { mounted, clock, opened, closed, readTimeoutMs: config.ufs.readTimeoutMs };
}

test('live mounts: those of the configuration win, and are there without the cluster', async (t) => {
  const { mounted, opened } = await world('s3://b,region=own');
  await mounted.use([{ path: 's3://b', region: 'eu-1' }, { path: 's3://c' }]);
  t.deepEqual(
    mounted.inForce.map(({ path, region, source }) => [path, region, source]),
    [
      ['s3://b', 'own', 'configuration'],
      ['s3://c', undefined, 'cluster'],
    ],
  );
  t.is(mounted.ofCluster('s3://b')?.['region'], 'eu-1');
  t.is(opened.length, 2);
  await mounted.use([]);
  t.deepEqual(mounted.mounts, ['s3://b']);
  t.throws(() => mounted.storeOf('s3://c/f'), { code: 'path_not_mounted' });
});

test('live mounts: a store is replaced with its settings, and calls of the old one may end', async (t) => {
  const { mounted, clock, closed, readTimeoutMs } = await world();
  await mounted.use([{ path: 's3://b', region: 'one' }, { path: 's3://c' }]);
  const [old, other] = [mounted.storeOf('s3://b/f'), mounted.storeOf('s3://c/f')];
  await mounted.use([{ path: 's3://b', region: 'two' }, { path: 's3://c' }]);
  t.not(mounted.storeOf('s3://b/f'), old);
  t.is(mounted.storeOf('s3://c/f'), other, 'it did not change');
  t.deepEqual(closed, []);
  clock.advance(readTimeoutMs);
  t.deepEqual(closed, ['s3://b one']);
});

test('live mounts: one that cannot be used here says why, the others serve', async (t) => {
  const { mounted } = await world();
  await mounted.use([{ path: 's3://b', region: 'nowhere' }, { path: 's3://c' }]);
  const { signal } = new AbortController();
  await t.throwsAsync(mounted.storeOf('s3://b/f').stat('s3://b/f', signal), {
    message: 'no such region',
  });
  const request = { root: 's3://c', limit: 1 };
  t.true((await mounted.storeOf('s3://c').list(request, signal)).done);
});

test('live mounts: one of a kind that only a newer version has is left out', async (t) => {
  const { mounted } = await world();
  await mounted.use([{ path: 'later://b' }, { path: 's3://c' }]);
  t.deepEqual(mounted.mounts, ['s3://c']);
});

test('live mounts: another bucket name keeps the store open', async (t) => {
  const { mounted, opened } = await world();
  await mounted.use([{ path: 's3://b' }]);
  await mounted.use([{ path: 's3://b', bucket: 'other' }]);
  t.deepEqual([mounted.named[0]?.bucket, opened.length], ['other', 1]);
});

test('mount health: every idle store but a directory is probed, while the metrics are collected', async (t) => {
  const { mounted, clock } = await world('file:///d', 's3://b', 'gs://b', 'hf://org');
  const probed: string[] = [];
  for (const path of mounted.mounts) {
    mounted.storeOf(path).probe = () => {
      probed.push(path);
      return Promise.reject(new RingloadError('ufs_unavailable', 'refused'));
    };
  }
  const health = new MountHealth(clock, () => undefined);
  health.watch(mounted);
  await pass(clock, 60_000);
  t.deepEqual(probed, []);
  health.collect();
  await pass(clock, 120_000);
  health.close();
  t.deepEqual(probed, ['s3://b', 'gs://b', 'hf://org']);
  t.false(health.stateOf('hf://org')?.isReachable);
});

test('mount health: only errors that concern the whole store count', (t) => {
  const health = new MountHealth(new ManualClock(), () => undefined);
  const reachable = (): boolean | undefined => health.stateOf('s3://b')?.isReachable;
  t.is(reachable(), undefined);
  for (const code of ['ufs_credentials', 'ufs_unavailable'] as const) {
    health.note('s3://b', new RingloadError(code, 'why'));
    t.deepEqual([reachable(), health.stateOf('s3://b')?.reason], [false, 'why']);
    health.note('s3://b', new RingloadError('cancelled', 'the reader left'));
    t.false(reachable());
    health.note('s3://b', new RingloadError('ufs_not_found', 'no such object'));
    t.true(reachable());
  }
  health.note('s3://b', new RingloadError('ufs_not_found', 'gone', { details: { bucket: true } }));
  t.false(reachable());
});

test('mount health: a refused probe is a fault, unless the kind is sound without a listing', async (t) => {
  const { mounted, clock } = await world('az://account/data', 'gs://b', 's3://b', 'https://host');
  const refusal = new RingloadError('ufs_forbidden', 'refused');
  for (const path of mounted.mounts) mounted.storeOf(path).list = () => Promise.reject(refusal);
  const health = new MountHealth(clock, () => undefined);
  health.watch(mounted);
  await health.refresh(0, 1000);
  health.note('gs://b', refusal);
  const reachable = (): boolean[] => health.states().map(({ isReachable }) => isReachable);
  t.deepEqual(reachable(), [false, false, true, true]);
  health.note('gs://b');
  t.deepEqual(reachable(), [false, true, true, true]);
  health.close();
});

test('mount health: it starts anew with a new store, whatever the old one still reports', async (t) => {
  const { mounted, clock } = await world();
  const path = 's3://b';
  const wrong = new RingloadError('ufs_credentials', 'wrong');
  const health = new MountHealth(clock, () => undefined);
  health.watch(mounted);
  const noteOld = health.restart(path);
  await mounted.use([{ path }]);
  let refuseProbe: ((error: Error) => void) | undefined;
  mounted.storeOf(path).probe = () => new Promise((_resolve, reject) => (refuseProbe = reject));
  const probed = health.refresh(0, 1000);
  await pass(clock, 1);
  noteOld(wrong);
  t.false(health.stateOf(path)?.isReachable);

  const noteNew = health.restart(path);
  await mounted.use([{ path, region: 'other' }]);
  noteOld(wrong);
  refuseProbe!(wrong);
  await probed;
  t.is(health.stateOf(path), undefined);
  noteNew();
  t.true(health.stateOf(path)?.isReachable);
  health.close();
});

test('mount health: a look at an old fault asks that store again, and no other', async (t) => {
  const { mounted, clock } = await world('s3://failed', 's3://unused');
  const health = new MountHealth(clock, () => undefined);
  const probed: string[] = [];
  for (const path of mounted.mounts)
    mounted.storeOf(path).probe = () => Promise.resolve(void probed.push(path));
  health.watch(mounted);
  health.note('s3://failed', new RingloadError('ufs_credentials', 'expired'));
  for (const expected of [[], ['s3://failed']]) {
    void health.recheck(2000, 0);
    await pass(clock, 3000);
    t.deepEqual(probed, expected);
  }
  health.close();
});

test('live mounts: a stored writes=through opens as read-only, and a configured one is refused', async (t) => {
  const { mounted, opened } = await world();
  await mounted.use([JSON.parse('{"path":"s3://b","writes":"through","protectHidden":false}')]);
  t.deepEqual(Object.keys(opened[0]!), ['path', 'limits']);
  await t.throwsAsync(world('s3://b,writes=through'), { message: /writes.*live/ });
});

test('live mounts: an inner store of the configuration inherits, and a stored one does not', async (t) => {
  const { mounted, opened } = await world('s3://b/out,writes=live', 's3://b,endpoint=http://e:1');
  await mounted.use([{ path: 's3://b/stored' }]);
  t.deepEqual(
    opened.map(({ endpoint }) => endpoint),
    ['http://e:1', 'http://e:1', undefined],
  );
});
