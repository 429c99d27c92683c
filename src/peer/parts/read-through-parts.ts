/** Opens the records of files that were read through. */
import type { RulesInForce } from '../../cluster/state/rule-book.ts';
import type { FileReader } from '../../read/engine/file-reader.ts';
import type { ReadThroughVersions } from '../../read/engine/records/file-finder.ts';
import { ReadThroughRecords } from '../../read/engine/records/read-through.ts';
import { RunMarks } from '../../versions/loads/run-marks.ts';
import type { Wiring } from './cluster/cluster-parts.ts';

export function openReadThroughVersions(
  { local, cluster: { self, calls, changes, state, ring }, closer, logger }: Wiring,
  rules: RulesInForce,
  files: () => FileReader,
): ReadThroughVersions {
  const records = new ReadThroughRecords({
    catalog: local.catalog,
    cache: local.cache,
    changes,
    loads: new RunMarks({ self, state, changes, counts: (run) => run.state === 'SUCCEEDED' }),
    numbers: () => ({ afterChange: changes.log.last, afterFree: state.current.lastFree }),
    isImmutable: (path) => rules.explicitFreshnessOf(path) === 'immutable',
    hasOtherHome: (path) => {
      const placement = ring.readPlacement();
      const [home] = placement.ownersOf({ path, index: 0, segmented: true }, 1);
      return home !== self && ring.ring().has(self);
    },
    logger,
  });
  let { epoch } = state.current;
  state.onChange((now) => {
    if (now.epoch !== epoch) void records.tidy('');
    ({ epoch } = now);
  });
  closer.own('records of files that were read through', records);
  calls.keptVersion.handle((request) => files().keptVersionFor(request));
  return { records, askHome: calls.keptVersion.ask };
}
