/** The hub's repositories of a peer that has no mount of a hub, and no snapshots. */
import { DEFAULT_TIMERS } from '../../../../src/base/short-timers.ts';
import { EMPTY_STATE } from '../../../../src/cluster/state/cluster-state.ts';
import { HubRepositories, type HubParts } from '../../../../src/http/hub/repositories.ts';
import { MountTable } from '../../../../src/stores/mount-table.ts';
import { systemClock } from '../../../support/ufs-dependencies.ts';
import { StoreReach } from '../../../../src/stores/reach.ts';

/** @param prefix of the directories that are served as repositories */
export function fakeRepositories(prefix = '', xetThresholdBytes = 50e9): HubRepositories {
  const stores = new MountTable([]);
  return new HubRepositories(
    { xetThresholdBytes },
    {
      prefixes: () => (prefix === '' ? [] : [prefix]),
      directories: [],
      state: () => EMPTY_STATE,
      files: { shownSnapshots: () => Promise.resolve([]) } as unknown as HubParts['files'],
      currency: { serve: (read) => read() },
      clock: systemClock,
      stores,
      reach: new StoreReach({ timers: DEFAULT_TIMERS, stores, clock: systemClock }),
      revisions: {
        lastFree: 0,
        rootsOf: () => Promise.resolve([]),
        recordOf: () => Promise.resolve(undefined),
        keep: () => Promise.resolve(true),
        isWhole: () => Promise.resolve(false),
        unloaded: (file) => ({
          ...file,
          mtimeMs: 0,
          segmentSizeBytes: 1,
          segmented: true,
          replicaCount: 1,
        }),
      },
    },
  );
}
