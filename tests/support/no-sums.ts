import { EMPTY_STATE } from '../../src/cluster/state/cluster-state.ts';
import { ringRangesOf } from '../../src/versions/sums/ring-sums.ts';

/** Members that refuse sums, as one does that is starting. Everything is then looked at by name. */
export const noSums = ringRangesOf({
  calls: { sums: { askAll: async (failed) => ({ responses: new Map(), failed }) } },
  state: { current: EMPTY_STATE },
});
