import test from 'ava';
import { systemClock } from '../../../../../src/peer/system.ts';
import { HeadCache } from '../../../../../src/read/engine/records/head-cache.ts';

test('head cache: an answer from before a load does not contradict the version that has come back', async (t) => {
  const fileOf = (version: string) => ({ path: 's3://b/a', version, sizeBytes: 1, mtimeMs: 0 });
  let stored = fileOf('other');
  const heads = new HeadCache(systemClock, { differs: () => false }, async () => stored);
  const versionAfter = async (loadNumber: number): Promise<string> => {
    const loaded = { ...fileOf('loaded'), loadNumber };
    return (await heads.get(loaded.path, Infinity, { loaded })).version;
  };
  t.is(await versionAfter(1), 'other');
  stored = fileOf('loaded');
  t.is(await versionAfter(1), 'other');
  t.is(await versionAfter(2), 'loaded');
});
