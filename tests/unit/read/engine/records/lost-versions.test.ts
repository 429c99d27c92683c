/** Loaded files that lack bytes while the store has another version, among peers with real consensus. */
import test, { type ExecutionContext } from 'ava';
import { toRingloadError } from '../../../../../src/base/errors.ts';
import { segmentKeyOf } from '../../../../../src/cache/segment-cache.ts';
import { JOB_DEFAULTS, type JobSpec } from '../../../../../src/load/job/spec/spec.ts';
import { parsedLevel, type WantedPart } from '../../../../../src/read/engine/door.ts';
import { MOUNT } from '../../../../sim/cluster/sim-ufs.ts';
import { type FleetPeer, CONFIG } from '../../../../sim/fleet/fleet-peer.ts';
import { Fleet } from '../../../../sim/fleet/fleet.ts';
import { collect } from '../support.ts';
import { readAsThread } from '../../../../sim/cluster/thread-reads.ts';

const ROOT = `${MOUNT}/data`;
const PATH = `${ROOT}/file`;
const SEGMENT = 1024;
const COUNT = 16;
const START = { offset: 0, length: 1 };

/** The caches have the version `o`, and the store has `n`. Only `holder` has the range `far`. */
async function open(t: ExecutionContext, more: Partial<JobSpec> = {}) {
  // Only lost bytes show that the store has changed.
  const fleet = new Fleet(1, { ...CONFIG, ufs: { ...CONFIG.ufs, checkIntervalMs: 0 } });
  t.teardown(() => fleet.close());
  await fleet.startFormed(3);
  await fleet.until('a leader', () => fleet.peers.every((p) => p.services?.cluster.leader()));
  fleet.world.ufs.put(PATH, Buffer.alloc(COUNT * SEGMENT, 'o'));
  const { jobs, cluster, reader } = fleet.leader!.services!;
  await fleet.settle(
    'a submit',
    jobs.submit({ ...JOB_DEFAULTS, path: ROOT, segmentSizeBytes: SEGMENT, ...more }),
  );
  await fleet.until(
    'the load',
    () => [...cluster.state.current.jobs.values()][0]?.state === 'SUCCEEDED',
  );
  const { record, segments } = await fleet.settle('the placement', reader.placement(PATH));
  const ownerOf = (index: number) =>
    fleet.peers.find(({ id }) => id === segments[index]?.owners[0])!;
  const home = ownerOf(0);
  const index = segments.findIndex((_, at) => ![home, fleet.leader].includes(ownerOf(at)));
  const holder = ownerOf(index);
  fleet.world.ufs.put(PATH, Buffer.alloc(COUNT * SEGMENT, 'n'), home.life!.clock.wallMs() + 1000);
  const read = ({ services }: FleetPeer, part?: WantedPart): Promise<string> =>
    fleet.settle(
      'a read',
      readAsThread(services!, PATH, part).then(
        ({ body }) =>
          collect(body).then(
            (bytes) => String.fromCharCode(...new Set(bytes)),
            () => 'cut',
          ),
        (thrown: unknown) => toRingloadError(thrown).code,
      ),
    );
  return {
    ...{ fleet, home, holder, read },
    far: { offset: index * SEGMENT, length: 1 },
    evict: () => holder.cache.free(segmentKeyOf(record, index)),
    removalCount: () => cluster.changes.log.recent.filter(({ kind }) => kind === 'removal').length,
    async seen(): Promise<string> {
      let all = '';
      for (const peer of fleet.running) all += await read(peer, START);
      return all;
    },
  };
}

test('lost versions: a range fails, and then all peers have the new version for good', async (t) => {
  const { fleet, home, holder, far, read, evict, seen, removalCount } = await open(t);
  await evict();
  const across = { offset: far.offset - 1, length: 2 };
  t.is(await read(home, across), 'cut');
  t.is(await seen(), 'ooo', 'the client repeats a cut range, at any peer');
  t.is(await read(home, across), 'ufs_changed');
  t.is(await seen(), 'nnn');
  holder.powerOff();
  holder.start([]);
  await fleet.pass(5000);
  t.deepEqual([await seen(), removalCount()], ['nnn', 0]);
});

test('lost versions: under immutable, a holder that restarts changes nothing, and one that is down does', async (t) => {
  const { fleet, home, holder, far, read, seen } = await open(t);
  const rule = { kind: 'rule.set', path: ROOT, changes: { freshness: 'immutable' } } as const;
  await fleet.settle('a rule', home.services!.cluster.proposer.commit(rule));
  holder.powerOff();
  await fleet.pass(3000);
  t.deepEqual(
    [await read(home, far), await read(home), await read(home)],
    ['ufs_changed', 'cut', 'peer_unreachable'],
  );
  holder.start([]);
  await fleet.pass(8000);
  t.deepEqual([await read(home), await seen()], ['o', 'ooo']);

  holder.powerOff();
  await fleet.until(
    'its end',
    () => home.services?.cluster.state.current.members.get(holder.id)?.state === 'down',
  );
  t.deepEqual([await read(home, far), await seen()], ['ufs_changed', 'nn']);
});

test('lost versions: a reader at a guest changes the version for the ring', async (t) => {
  const { fleet, far, read, evict, seen } = await open(t);
  const guest = fleet.addGuest();
  await fleet.pass(5000);
  await evict();
  t.deepEqual(
    [await seen(), await read(guest, far), await seen()],
    ['oooo', 'ufs_changed', 'nnnn'],
  );
});

test('lost versions: a snapshot keeps its version', async (t) => {
  const { fleet, home, holder, far, read, seen, removalCount } = await open(t, {
    snapshot: true,
    hasOneCopy: true,
  });
  holder.powerOff();
  await fleet.pass(40_000);
  t.deepEqual([await read(home, far), await seen(), removalCount()], ['snapshot_lost', 'oo', 0]);
});

test('lost versions: without the only home of a file, readers get the store at once', async (t) => {
  const { fleet, home, holder, read } = await open(t);
  home.powerOff();
  await fleet.pass(10_000);
  t.is(await read(holder), 'n');
  const listing = holder.services!.reader.browse({ prefix: `${ROOT}/`, delimiter: '/', limit: 10 });
  const { version } = fleet.world.ufs.current(PATH)!;
  t.like(parsedLevel(await fleet.settle('a listing', listing)).objects, [{ version }]);
  fleet.world.ufs.delete(PATH);
  await fleet.pass(2 * CONFIG.ufs.metadataMaxAgeMs);
  t.is(await read(holder), 'ufs_not_found');
});
