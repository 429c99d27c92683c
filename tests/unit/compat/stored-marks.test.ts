import test from 'ava';
import { setImmediate as turn } from 'node:timers/promises';
import { peerId } from '../../../src/base/ids.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import type { FileRecord } from '../../../src/cache/file-catalog.ts';
import { ReplicatedState } from '../../../src/cluster/membership/consensus/replicated-state.ts';
import { startsOf } from '../../../src/cluster/state/cluster-format.ts';
import { serializeState } from '../../../src/cluster/state/cluster-state.ts';
import type { SnapshotRecord } from '../../../src/cluster/state/snapshots/snapshot-record.ts';
import { OLD_RULES } from '../../../src/compat/old-log.ts';
import { StoredMarks } from '../../../src/compat/stored-marks.ts';
import { ChangesInForce } from '../../../src/versions/changes-in-force.ts';
import { SnapshotWrites } from '../../../src/compat/later-writes/snapshot-writes.ts';
import { World } from '../cluster/state/support.ts';
import { MemoryFileCatalog } from '../../support/memory/memory-file-catalog.ts';
import { SnapshotSets } from '../../../src/cluster/state/snapshots/snapshot-sets.ts';

const ROOT = 's3://b/d';
const [WRITTEN, OTHER] = [`${ROOT}/written`, `${ROOT}/other`];
const SNAPSHOT = { id: '1', number: 1, space: '@1', holders: [] } as unknown as SnapshotRecord;

test('stored marks: a new leader takes them from an old peer behind a new one, and brings them into the log', async (t) => {
  const world = new World().found('p1');
  const snapshots = SnapshotSets.of([{ root: ROOT, current: '1', snapshots: [SNAPSHOT] }]);
  const folded = { revision: 1, last: 9000, marks: [{ path: ROOT, number: 1 }] };
  const changes = { ...world.state.changes, ...folded };
  const state = new ReplicatedState(OLD_RULES);
  state.restore(serializeState({ ...world.state, format: 6, snapshots, lastSnapshot: 1, changes }));
  const [catalog, old] = [new MemoryFileCatalog(), new MemoryFileCatalog()];
  await old.putAll([{ path: WRITTEN, space: '!', version: '1' } as FileRecord]);
  const inForce = new ChangesInForce(peerId('p1'), state);
  const writes = new SnapshotWrites(inForce, silentLogger);
  const give = (command: object) => state.apply(JSON.stringify(command));
  const marks = new StoredMarks({
    ...{ state, changes: inForce, writes, catalog, logger: silentLogger },
    others: () => [peerId('new'), peerId('old')],
    scanAt: (peer, request) => (peer === 'old' ? turn().then(() => old.scan(request)) : turn([])),
    isLeading: () => true,
    commit: (command) => turn().then(() => give(command)),
    forget: () => undefined,
  });
  const shown = async () => [await marks.has(SNAPSHOT, WRITTEN), await marks.has(SNAPSHOT, OTHER)];
  t.deepEqual(await shown(), [true, false]);
  t.false(writes.has(SNAPSHOT, WRITTEN));

  give({ kind: 'cluster.useFormat', format: 7, starts: startsOf(state.current) });
  for (let count = 0; count < 20; count++) {
    t.deepEqual(await shown(), [true, false]);
    await turn();
  }
  t.true(writes.has(SNAPSHOT, WRITTEN));
  t.is(await catalog.count(), 0);
  await marks.close();
});
