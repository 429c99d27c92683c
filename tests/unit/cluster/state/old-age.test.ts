/** What a file, a request or a change costs is the same beside full logs and lists as beside short ones. */
import test from 'ava';
import { silentLogger } from '../../../../src/base/logger.ts';
import { withChanges } from '../../../../src/cluster/state/apply/apply-change.ts';
import { DATA_SETS_FORMAT } from '../../../../src/cluster/state/cluster-format.ts';
import type { ClusterState } from '../../../../src/cluster/state/cluster-state.ts';
import {
  selectionsOf,
  activeJobsAround,
  isTouchedByLoad,
  provedLoadOf,
  recordsAround,
} from '../../../../src/cluster/state/records/loaded-paths.ts';
import { snapshotJobs } from '../../../../src/cluster/state/snapshots/snapshot-record.ts';
import { ChangesInForce } from '../../../../src/versions/changes-in-force.ts';
import { laterNamesOf } from '../../../../src/versions/loads/later-names.ts';
import { partOfChanged } from '../../../../src/versions/loads/loaded-part.ts';
import { passNumberOf } from '../../../../src/versions/loads/pass-number.ts';
import { isInUse } from '../../../../src/versions/record-sweep.ts';
import { SnapshotWrites } from '../../../../src/compat/later-writes/snapshot-writes.ts';
import { countWork } from '../../../support/counted-work.ts';
import { announcement, World } from './support.ts';
import { queueOf } from '../../../../src/load/job/leader/job-queue.ts';

const ROOT = 's3://b/data';
const FILE = `${ROOT}/file`;
const SNAPSHOT = { number: 1, afterChange: 0 };

function written(state: ClusterState, paths: readonly string[]): ClusterState {
  return withChanges(
    state,
    paths.map((path) => ({ kind: 'write', path })),
  );
}

/** A loaded directory with a written file, and then loads and writes elsewhere. */
function stateAfter(loadCount: number, writeCount: number): ClusterState {
  const w = new World();
  w.found('p');
  w.state = { ...w.state, format: DATA_SETS_FORMAT, lastSnapshot: 1 };
  for (let at = 0; at <= loadCount; at++) {
    w.value(w.submit(`j${at}`, at === 0 ? ROOT : `s3://b/sets/${at}`));
    w.value(w.finish(`j${at}`, 1, 1, 'SUCCEEDED'));
  }
  const others = Array.from({ length: writeCount }, (_, at) => `s3://b/out/${at % 900}/${at}`);
  const folded = written(w.state, [`${ROOT}/_SUCCESS`, ...others]);
  return written(folded, [`${ROOT}/other`]);
}

interface Scene {
  readonly state: ClusterState;
  readonly changes: ChangesInForce;
  readonly writes: SnapshotWrites;
}

const LOOKS: Readonly<Record<string, (scene: Scene) => unknown>> = {
  'a write is applied': ({ changes }) => changes.log,
  'a file lies on top of a snapshot': ({ writes }) => writes.has(SNAPSHOT, FILE),
  'what a write has left': ({ writes }) => writes.leftAt(FILE),
  'the written files are listed': ({ writes }) => writes.list(SNAPSHOT, { root: ROOT, limit: 9 }),
  'a path was written since its load': ({ changes }) =>
    changes.isWrittenSince({ afterChange: 1, submittedMs: 0 }, FILE),
  'the names since a load': ({ state }) => laterNamesOf(provedLoadOf(state, ROOT)!, state.changes),
  'the loads around a file': ({ state }) => recordsAround(state, FILE),
  'a load has proved a file': ({ state }) => provedLoadOf(state, FILE),
  'a load touches another file': ({ state }) => isTouchedByLoad(state, 's3://b/none'),
  'the part of a written file': ({ state }) => partOfChanged(state, FILE, 5),
  'the jobs around a file': ({ state }) => activeJobsAround(state, FILE),
  'a job uses a file': ({ state }) => isInUse(state, FILE),
  'the jobs of snapshots': ({ state }) => snapshotJobs(state),
  'the selections of guests': ({ state }) => selectionsOf(state),
  'the queue of jobs': ({ state }) => queueOf(state, 20),
  'the number of a pass': ({ state }) => passNumberOf(state, [...state.jobs.keys()][0]!),
};

test.serial('old age: no look at a path goes through the log, the loads or the jobs', async (t) => {
  const states = [stateAfter(3, 20), stateAfter(400, 9000)];
  const counter = await countWork();
  t.teardown(() => counter.close());
  for (const [name, look] of Object.entries(LOOKS)) {
    const works: number[] = [];
    for (const first of states) {
      const source = { current: first, onChange: () => () => undefined };
      const changes = new ChangesInForce(announcement('p').id, source);
      const writes = new SnapshotWrites(changes, silentLogger);
      const lookAfterWrite = (): void => {
        source.current = written(source.current, ['s3://b/out/next']);
        look({ state: source.current, changes, writes });
      };
      lookAfterWrite();
      works.push(await counter.workOf(lookAfterWrite));
    }
    const [young = 0, old = 0] = works;
    t.true(young > 0 && old < young + 200, `${name}: ${young} when new, ${old} when old`);
  }
});
