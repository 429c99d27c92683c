/** For the tests of routes: schedules that are kept and never run, and an empty setup. */
import { randomUUID } from 'node:crypto';
import { jobId } from '../../../../src/base/ids.ts';
import type { ScheduleStatus } from '../../../../src/contract/values.ts';
import type { HttpServices } from '../../../../src/http/rest/services.ts';

export function fakeSchedules(): HttpServices['schedules'] {
  const known = new Map<string, ScheduleStatus>();
  return {
    known: () => [],
    set: ({ spec, everyMs }) => {
      const id = randomUUID();
      const schedule = { id, spec, everyMs, sinceMs: 1, running: true, behind: false };
      known.set(id, schedule);
      return Promise.resolve({ schedule, jobId: jobId(randomUUID()), outcome: 'created' });
    },
    list: () => Promise.resolve({ schedules: [...known.values()], stale: false }),
    remove: (id) => Promise.resolve(known.delete(id)),
  };
}

export const FAKE_SETUP: HttpServices['setup'] = {
  export: () => Promise.resolve({ setup: { mounts: [], rules: [], schedules: [] }, stale: false }),
  apply: () => Promise.resolve([]),
};

/** Of a cluster without snapshots. */
export const NO_SNAPSHOTS: HttpServices['snapshots'] = {
  list: () => Promise.resolve({ snapshots: [], stale: false }),
  known: () => [],
  shown: () => Promise.resolve([]),
  named: () => undefined,
  async *compared() {},
  expiryWarning: () => undefined,
  missing: () => Promise.resolve({ count: 0, examples: [] }),
  rollBack: () => Promise.resolve(),
  promote: () => Promise.resolve(),
  handOver: () => Promise.resolve(),
  stayingWrites: () => Promise.resolve(undefined),
  remove: () => Promise.resolve(),
  hold: () => Promise.resolve(),
  holdForJob: () => Promise.resolve({}),
  absentHosts: () => [],
  release: () => Promise.resolve(),
  tag: ({ id }) => Promise.resolve(id),
  untag: () => Promise.resolve(),
  madeWith: () => undefined,
  pinWarning: () => undefined,
};

export const NO_NAMED_JOBS: HttpServices['namedJobs'] = {
  list: () => Promise.resolve({ jobs: [], stale: false }),
  start: ({ id }) => Promise.resolve({ id }),
  report: () => Promise.resolve(),
  forget: () => Promise.resolve(),
};
