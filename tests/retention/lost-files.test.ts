import test from 'ava';
import { epoch, jobId, peerId } from '../../src/base/ids.ts';
import type { FileRecord } from '../../src/cache/file-catalog.ts';
import { withChanges } from '../../src/cluster/state/apply/apply-change.ts';
import { EMPTY_STATE, type ClusterState } from '../../src/cluster/state/cluster-state.ts';
import { LOADS_FORMAT } from '../../src/cluster/state/records/changes.ts';
import type { JobRecord } from '../../src/cluster/state/records/job-record.ts';
import type { Member } from '../../src/cluster/state/records/member.ts';
import {
  mayHaveLost,
  provedLoadOf,
  recordsOfJobs,
} from '../../src/cluster/state/records/loaded-paths.ts';
import { noSums } from '../support/no-sums.ts';
import { lossText } from '../../src/base/model/lost-files.ts';
import { ringNamesOf } from '../../src/repair/verify/ring-names.ts';
import { lossOf } from '../../src/retention/kept/path-care.ts';
import { wholenessOf } from '../../src/versions/loads/whole-names.ts';

const [A, B, C] = [peerId('a'), peerId('b'), peerId('c')];
const ROOT = 's3://b/r';

/** Five files with two copies each. */
const JOB = {
  id: jobId('j'),
  state: 'SUCCEEDED',
  spec: { path: ROOT, replicaCount: 2 },
  checkpoint: {
    epoch: 1,
    counters: { listedFiles: 5 },
    expected: { [A]: { recordCount: 3 }, [B]: { recordCount: 3 }, [C]: { recordCount: 4 } },
  },
} as unknown as JobRecord;

interface Scene extends Partial<ClusterState> {
  readonly knownCount?: number;
  readonly stateOfB?: Member['state'];
}

/** Only member A responds. Its files were loaded after free 1. */
async function found({ knownCount = 3, stateOfB = 'down', ...change }: Scene = {}) {
  const members = [
    { id: A, state: 'up' },
    { id: B, state: stateOfB },
  ] as Member[];
  const records = Array.from({ length: knownCount }, (_, at) => ({
    path: `${ROOT}/${at}`,
    afterFree: 1,
    loadedBy: JOB.id,
  }));
  const state = {
    ...EMPTY_STATE,
    epoch: epoch(3),
    members: new Map(members.map((member) => [member.id, member])),
    jobs: new Map([[JOB.id, JOB]]),
    ...change,
  };
  const source = ringNamesOf({
    ranges: noSums,
    network: { scan: () => Promise.resolve(records as FileRecord[]) },
    placement: { members: [A, B], isReachable: (id) => id === A },
  });
  const load = provedLoadOf(state, ROOT)!;
  const loss =
    mayHaveLost(load, state) &&
    lossOf(load, state, await wholenessOf(load, state, source, () => false));
  return loss ? lossText(loss) : '';
}

const freeOf = (number: number, path: string): Scene => ({
  frees: [{ number, path, inUse: [], jobs: [], pins: [], waitsFor: [] }],
});

function written(kind: 'write' | 'delete', names: number[], result = {}): Scene {
  const drafts = names.map((name) => ({
    kind,
    path: `${ROOT}/${name}`,
    result: { afterChange: 0, ...result },
  }));
  const { changes } = withChanges({ ...EMPTY_STATE, format: LOADS_FORMAT }, drafts);
  return {
    changes,
    loadedPaths: recordsOfJobs({ ...EMPTY_STATE, jobs: new Map([[JOB.id, JOB]]) }),
  };
}

test('lost files: a load that has lost files with members is noted, with their number', async (t) => {
  const loadedPaths = recordsOfJobs({ ...EMPTY_STATE, jobs: new Map([[JOB.id, JOB]]) });
  const expired = { jobs: new Map(), loadedPaths };
  const lost = /^s3:\/\/b\/r: no running member has 2 of the 5 files .* lost with members/;
  for (const scene of [{}, expired, freeOf(1, ROOT), freeOf(2, 's3://b/other')])
    t.regex(await found(scene), lost);
  t.regex(await found(written('delete', [4], { wasLoaded: true })), /has 1 of the 5 files/);
});

test('lost files: nothing is called lost that is there, was freed, or may be on a silent member', async (t) => {
  const scenes: Scene[] = [
    { knownCount: 5 },
    { stateOfB: 'suspect' },
    { epoch: epoch(1) },
    written('delete', [3, 4]),
    written('write', [3, 4]),
    written('write', [3, 4], { wasLoaded: true }),
    freeOf(2, 's3://b'),
    freeOf(2, `${ROOT}/4`),
  ];
  for (const scene of scenes) t.is(await found(scene), '');
});
