import test from 'ava';
import { sleep } from '../../../../src/base/clock.ts';
import { RingloadError } from '../../../../src/base/errors.ts';
import { CORRUPT } from '../../../../src/cache/file-catalog.ts';
import { HubRepositories } from '../../../../src/http/hub/repositories.ts';
import { HUB_INDEX_FILE } from '../../../../src/stores/hub/kind.ts';
import { systemClock } from '../../../support/ufs-dependencies.ts';
import { fakeRepositories } from './fake-repositories.ts';

const ROOT = 'hf://org/model';
const FILE = { path: 'weights', size: 1, oid: 'same', sha256: 'same' };

/** The engine refuses the file, and only after the caches were asked in its place. */
function findLate(record: object): Promise<unknown> {
  let refuse = (): void => undefined;
  const refused = new Promise((_, reject) => {
    refuse = () => reject(new RingloadError('ufs_corrupt', 'the file is damaged'));
  });
  const recordOf = (): Promise<object> => {
    void sleep(systemClock, 0).then(refuse);
    return Promise.resolve({ path: `${ROOT}/weights`, version: 'same', ...record });
  };
  const parts = { clock: systemClock, revisions: { recordOf } };
  const reader = { files: { find: () => refused } };
  const repository = { root: ROOT, hub: { plain: ROOT } };
  return new HubRepositories({ xetThresholdBytes: 0 }, parts as never).find(
    reader as never,
    repository as never,
    FILE,
  );
}

test('hub repositories: the caches stand in for a slow look-up, but not with a damaged file', async (t) => {
  t.like(await findLate({}), { source: 'catalog' });
  await t.throwsAsync(findLate({ comparison: CORRUPT }), { code: 'ufs_corrupt' });
});

test('hub repositories: a directory has a name only if that name leads back to it', async (t) => {
  const names = {
    's3://models/acme/chat': 'acme/chat',
    's3://models/datasets/acme/rows': 'datasets/acme/rows',
    's3://models/acme': undefined,
    's3://models/acme/chat/onnx': undefined,
    's3://models/acme/two words': undefined,
    's3://other/acme/chat': undefined,
    's3://models': undefined,
  };
  for (const [path, name] of Object.entries(names))
    t.is(await fakeRepositories('s3://models').nameOf(path), name, path);
});

test('hub repositories: without the hub, a slow main is the current snapshot and not the last load', async (t) => {
  const textOf = (commit: string) => Buffer.from(JSON.stringify({ id: 'org/model', commit }));
  const indexOf = (version: string) => {
    return { path: `${ROOT}/${HUB_INDEX_FILE}`, version, sizeBytes: textOf(version).length };
  };
  const parts = {
    clock: systemClock,
    prefixes: () => [],
    directories: [],
    stores: { mounts: [] },
    reach: { ask: (_path: string, _request: unknown, instead: () => unknown) => instead() },
    revisions: { recordOf: () => Promise.resolve(indexOf('staged')) },
  };
  const files = {
    find: () => new Promise(() => undefined),
    list: () => Promise.resolve({ files: [{ ...indexOf('current'), snapshot: '1' }] }),
    open: ({ version }: { version: string }) => Promise.resolve({ body: [textOf(version)] }),
  };
  const repositories = new HubRepositories({ xetThresholdBytes: 0 }, parts as never);
  const name = { kind: 'models', id: 'org/model', revision: 'main' };
  t.like(await repositories.open({ caller: {}, files } as never, name), { commit: 'current' });
});
