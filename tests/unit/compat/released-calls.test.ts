import test from 'ava';
import { BENCH_CALLS } from '../../../src/admin/doctor/bench/bench-calls.ts';
import { READER_CALLS } from '../../../src/services/reader-service.ts';
import { callBinder } from '../../../src/base/calls/peer-call.ts';
import { isFrameType } from '../../../src/cluster/links/frames/frame.ts';
import { GUEST_CALLS } from '../../../src/cluster/membership/guests/guest-calls.ts';
import { PEER_CALLS } from '../../../src/coordination/peer-calls.ts';
import { NOTE_CALLS } from '../../../src/compat/old-notes.ts';
import { COPY_CALLS } from '../../../src/guests/copy-calls.ts';
import { USE_CALLS } from '../../../src/retention/usage/guest-use.ts';
import { idOf } from '../cluster/links/support/world.ts';
import { FakeNetwork } from '../peer/support/fakes.ts';

/** What peers of 0.9.0 need. */
const RELEASED_CALLS = `
  audit.entries bandwidth.lease bench.copy bench.disks bench.end bench.fetch bench.firstByte
  bench.hold bench.keep bench.list bench.offer bench.watch cache.freeStatus cache.freeSteps
  cache.freed catalog.get catalog.getAll catalog.life
  catalog.narrowed catalog.readThrough catalog.scan catalog.sums
  catalog.sumsOfMany changes.add changes.appended
  changes.applied changes.lease
  cluster.alive cluster.belong cluster.date cluster.forceOut cluster.hello cluster.join
  cluster.logReport cluster.meet cluster.places cluster.proposeInFormat
  cluster.readIndex cluster.recover cluster.stopping cluster.transfer copy.items copy.sums
  deleted.candidates deleted.remove deleted.retire deleted.search doctor.checks
  doctor.guestReach guest.fill guest.follow guest.join guest.lease guest.leave guest.offer
  guest.state guest.sums guest.turn guest.use guests.list guests.load guests.offers
  guests.read history.view job.list job.status lock.get lock.put mount.typeAt mounts.inForce
  mounts.inodes mounts.page mounts.trial mounts.version object.told path.doubt path.mend
  path.restored path.states peer.facts plan.end plan.order plan.tasks raft.snapshotPiece
  readers.guest readers.guestInRun readers.member readers.memberInRun reload.ended
  rename.advances rename.ready rename.run repair.copyAll repair.disks
  repair.handOver repair.keepSegments repair.kept repair.look repair.moves repair.status
  repair.takeMoved room.extra room.limit room.parts room.trim run.unfinished segments.evicted
  segments.held segments.loading snapshot.proved snapshot.recount support.report task.batch
  task.compare task.discard task.freeze task.hash task.inventory task.lacking task.move
  task.offer task.record task.results usage.snapshotParts usage.spaceByRule usage.view
  verify.check verify.records verify.restoreAll versions.read versions.replaced
  versions.settled write.kept write.notes`.trim();
const RELEASED_MESSAGES = `
  catalog.expect cluster.cpuReport cluster.cpuWanted guest.progress job.expected member.logHangs
  mounts.endpoints
  mounts.otherEndpoints plan.drop raft read.waits rename.left task.cancel task.recall`.trim();
const TABLES: Record<string, { readonly name: string }>[] = [
  PEER_CALLS,
  BENCH_CALLS,
  GUEST_CALLS,
  COPY_CALLS,
  NOTE_CALLS,
  READER_CALLS,
  USE_CALLS,
];
const RETIRED_NAMES = [
  'catalog.digests',
  'catalog.lostUpTo',
  'catalog.witness',
  'catalog.witnessed',
  'changes.flush',
  'changes.order',
  'changes.tell',
  'checks.met',
  'checks.report',
  'cluster.announceAgain',
  'cluster.propose',
  'doctor.guestListings',
  'raft.snapshot',
  'repair.copy',
  'repair.keep',
  'snapshot.sum',
  'task.inherit',
  'task.releaseRecords',
  'task.releaseSegments',
  'ufs.slow-down',
  'verify.record',
  'verify.restore',
  'write.begin',
  'write.end',
];

test('peer calls: each name is used once, and fits into a frame', (t) => {
  const names = TABLES.flatMap((table) => Object.values(table)).map(({ name }) => name);
  t.deepEqual(names, [...new Set(names)]);
  t.deepEqual(names, names.filter(isFrameType));
});

test('peer calls: the released names are there, as calls and messages as they were', (t) => {
  const bind = callBinder(idOf('a'), new FakeNetwork());
  const kinds = new Map(
    TABLES.flatMap((table) => {
      const calls: Record<string, object> = bind(table as typeof PEER_CALLS);
      return Object.entries(table).map(
        ([key, { name }]) => [name, 'ask' in calls[key]! ? 'call' : 'message'] as const,
      );
    }),
  );
  for (const name of RELEASED_CALLS.split(/\s+/)) t.is(kinds.get(name), 'call', name);
  for (const name of RELEASED_MESSAGES.split(/\s+/)) t.is(kinds.get(name), 'message', name);
  for (const name of RETIRED_NAMES) t.false(kinds.has(name), `${name} gets no other meaning`);
});
