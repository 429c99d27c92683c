/** What the door of the hub in a serving thread does with the advice of a route. */
import test from 'ava';
import { silentLogger } from '../../../../src/base/logger.ts';
import { ThreadDoors } from '../../../../src/http/rest/doors/thread-doors.ts';

const CLIENT = { port: 'rest', remoteAddress: '127.0.0.1', localAddress: '127.0.0.1' };
const PREFIX = '/hf/org/model/resolve/main/';
const RECORD = {
  ...{ path: 'hf://org/model/a b', sizeBytes: 1, version: 'one', mtimeMs: 0, attributes: [] },
  ...{ segmentSizeBytes: 1, segmented: true, replicaCount: 1 },
};

function advised() {
  const state: { nowMs: number; index: string | undefined } = { nowMs: 0, index: 'first' };
  const settings = {
    tokenless: { others: 'admin' } as const,
    hosts: [],
    queryMaxBytes: 1000,
    bodyMaxBytes: 1000,
    pageSizeBytes: 1,
  };
  const doors = new ThreadDoors(settings, {
    nowMs: () => state.nowMs,
    versionOf: () => state.index,
    logger: silentLogger,
  });
  doors.principals = undefined;
  doors.advise({
    ...{ prefix: PREFIX, route: 'hub', root: 'hf://org/model', commit: 'c1', isOwn: false },
    versions: new Map([['a b', 'one']]),
    index: { path: 'hf://org/model/index', version: 'first' },
  });
  const match = (name = 'a%20b', method = 'GET') =>
    doors.match({ method, target: PREFIX + name, headers: [] }, CLIENT);
  return { state, match };
}

test('hub door: it takes GET for a file of the commit, in the version of the commit', (t) => {
  const { match } = advised();
  t.is(match()?.path, RECORD.path);
  t.is(new Map(match()?.respond(RECORD, '').headers).get('X-Repo-Commit'), 'c1');
  t.throws(() => match()?.respond({ ...RECORD, version: 'two' }, ''));
  t.is(match('other'), undefined);
  t.is(match('a%20b', 'HEAD'), undefined);
});

test('hub door: a branch that has moved, or may have, is left to the route', (t) => {
  const { state, match } = advised();
  for (state.index of ['second', undefined]) t.is(match(), undefined);
});

test('hub door: one request renews old advice while the others go on', (t) => {
  const { state, match } = advised();
  state.nowMs = 2001;
  t.deepEqual([match()?.path, match()?.path], [undefined, RECORD.path]);
});

test('hub door: advice that the route does not renew ends', (t) => {
  const { state, match } = advised();
  state.nowMs = 2001;
  match();
  state.nowMs = 4002;
  t.deepEqual([match(), match()], [undefined, undefined]);
});
