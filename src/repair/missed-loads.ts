/** What a peer owes for the loads that it has missed: it drops their outdated bytes, and checks its records. */
import type { PeerId } from '../base/ids.ts';
import type { Proposer } from '../cluster/membership/consensus/proposer.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import type { LoadMark } from '../cluster/state/records/load-marks.ts';
import type { ChangesInForce } from '../versions/changes-in-force.ts';
import { type BehindRecordsOptions, behindRecords } from '../versions/checks/behind-records.ts';
import type { RecordChecker } from '../versions/checks/record-checker.ts';
import type { MissedReloads } from '../versions/loads/missed-reloads.ts';

export interface MissedLoadsOptions {
  readonly self: PeerId;
  readonly state: { readonly current: ClusterState };
  readonly changes: Pick<ChangesInForce, 'loadMarks'>;
  readonly proposer: Pick<Proposer, 'commit'>;
  readonly reloads: Pick<MissedReloads, 'compareAll'>;
  readonly checker: Pick<RecordChecker, 'run'>;
  readonly checking: BehindRecordsOptions;
}

export function missedLoads(options: MissedLoadsOptions): {
  readonly all: () => readonly LoadMark[];
  readonly carryOut: (due: readonly LoadMark[]) => Promise<void>;
} {
  const { self, state, changes, proposer, reloads, checker, checking } = options;
  const isOpen = ({ number }: LoadMark): boolean =>
    changes.loadMarks.of(self).some((mark) => mark.number === number);
  /** The log has the end of the marks up to this one, although this peer may not have applied that. */
  let ended = -1;
  return {
    all: () => state.current.loadMarks.filter(({ number }) => number > ended),
    carryOut: async (due) => {
      try {
        await reloads.compareAll();
      } finally {
        // Other members may decide the records while the bytes wait for the store.
        await checker.run(behindRecords(checking, changes.loadMarks));
      }
      for (const mark of due.toReversed()) {
        const { job, number } = mark;
        if (isOpen(mark))
          await proposer.commit({ kind: 'changes.removed', job, number, peer: self });
      }
      ended = due.at(-1)?.number ?? ended;
    },
  };
}
