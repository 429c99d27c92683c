/** How a serving thread chooses among the owners of a segment that this peer lacks. */
import test from 'ava';
import { ANYONE } from '../../../../src/read/rights/principal.ts';
import { SeededRandom } from '../../../../src/base/random.ts';
import { MIB } from '../../../../src/base/units.ts';
import { encodeRecord } from '../../../../src/cache/index/record-text.ts';
import { RECORD_HEADER } from '../../../../src/transfer/peers/file-request.ts';
import { SourceChoice } from '../../../../src/base/calls/source-choice.ts';
import { ThreadFiles } from '../../../../src/read/engine/thread-files.ts';
import { ThreadRing } from '../../../../src/cluster/membership/thread-ring.ts';
import { ringNews } from '../../../support/ring-news.ts';
import type { ChosenPeer, RemotePlan } from '../../../../src/read/read-plan.ts';
import { ManualClock } from '../../../support/memory/manual-clock.ts';
import { threadFilesStandIns } from '../../../support/stand-ins/read.ts';

const RECORD = {
  ...{ path: 's3://b/f', sizeBytes: MIB, version: 'one', mtimeMs: 0, attributes: [] },
  ...{ segmentSizeBytes: MIB, segmented: true, replicaCount: 3 },
};
/** This peer, two more owners, and a member that is no owner. */
const RING = new ThreadRing(ringNews(['me', 'a', 'b', 'c'], { a: 'a', b: 'b', c: 'c' }));

const unused = (): never => {
  throw new Error('the main thread was called');
};
const MAIN = {
  find: unused,
  skipsCaches: unused,
  readLatest: unused,
  attributesAtStore: unused,
  partAtStore: unused,
  resolveLinks: unused,
};

/** @returns gives the peer that the thread asks for a range of this length */
function chooser(length: number): () => ChosenPeer | undefined {
  const clock = new ManualClock();
  const files = new ThreadFiles({
    ...threadFilesStandIns(),
    findRecord: () => ({ record: RECORD }),
    openSegment: () => undefined,
    main: MAIN,
    ranges: { lostByteIn: () => undefined, open: unused },
    ownersOf: (segment, count) => ({
      endpoints: RING.otherOwnersOf(segment, count),
      token: undefined,
      view: '',
    }),
    choice: new SourceChoice({ clock, random: new SeededRandom(1) }),
    nowMs: () => clock.nowMs(),
  });
  const respond = () => ({ status: 206, headers: [], range: { offset: 0, length } });
  return () => {
    const plan = files.plan({
      path: RECORD.path,
      principal: ANYONE,
      range: undefined,
      isHead: false,
      respond,
    });
    const first = plan && 'peer' in plan ? plan : plan?.body?.first;
    return first && 'peer' in first ? first.peer : undefined;
  };
}

test('thread files: the home in this zone is asked first, unless the directory has too few replicas', (t) => {
  const clock = new ManualClock();
  const isFar = (endpoint: string): boolean => endpoint === 'far';
  const files = new ThreadFiles({
    ...threadFilesStandIns(),
    findRecord: () => undefined,
    openSegment: () => undefined,
    main: MAIN,
    ranges: { lostByteIn: () => undefined, open: unused },
    ownersOf: (_segment, count) => ({
      ...{ endpoints: ['far', 'near'].slice(0, count), token: undefined, view: '', zoneCount: 2 },
    }),
    choice: new SourceChoice({ clock, random: new SeededRandom(1), isFar }),
    nowMs: () => clock.nowMs(),
  });
  const respond = () => ({ status: 200, headers: [], range: { offset: 0, length: 9 } });
  const plan = (path: string) =>
    files.plan({ path, principal: ANYONE, range: undefined, isHead: false, respond }) as RemotePlan;
  const respondTo = (asked: RemotePlan, replicaCount: number): void => {
    const record = Buffer.from(encodeRecord({ ...RECORD, replicaCount })).toString('base64url');
    asked.headOf({ [RECORD_HEADER]: record }, 9);
    asked.onSent();
  };
  const first = plan('s3://b/one/1');
  const instead = first.insteadOf?.({}) as RemotePlan;
  t.deepEqual([first.peer.endpoint, instead.peer.endpoint], ['near', 'far']);
  respondTo(instead, 1);
  respondTo(plan('s3://b/two/1'), 2);
  t.is(files.takeReads().crossZoneBytes, 9);
  t.is(plan('s3://b/two/2').peer.endpoint, 'near');
  const next = plan('s3://b/one/2');
  t.is(next.peer.endpoint, 'far');
  respondTo(next, 2);
  t.is(plan('s3://b/one/3').peer.endpoint, 'near');
});

for (const length of [1, MIB]) {
  test(`thread files: ${length} bytes come from the owner with fewer open requests`, (t) => {
    const choose = chooser(length);
    const chosen = (): unknown[] =>
      [...new Set(Array.from({ length: 30 }, () => choose()?.endpoint))].sort();
    t.deepEqual(chosen(), ['a', 'b']);
    const busy = choose();
    const request = busy?.begin();
    t.deepEqual(chosen(), [busy?.endpoint === 'a' ? 'b' : 'a']);
    request?.ended();
    t.is(chosen().length, 2);
  });

  test(`thread files: for ${length} bytes a silent owner gives way to another, then to all sources`, (t) => {
    const choose = chooser(length);
    const first = choose();
    first?.onFailed('slow');
    const second = choose();
    t.deepEqual([first?.endpoint, second?.endpoint].sort(), ['a', 'b']);
    second?.onFailed('broken');
    t.is(choose(), undefined);
  });
}
