/** Opens the records of files that were read through. Works over any transport and any catalogue. */
import type { Logger } from '../../base/logger.ts';
import type { ClusterParts } from '../../peers/cluster-parts.ts';
import type { RulesInForce } from '../../cluster/state/rule-book.ts';
import type { FileReader } from '../../read/engine/file-reader.ts';
import type { KeptVersions } from '../../read/engine/records/file-finder.ts';
import { ReadThroughRecords } from '../../read/engine/records/read-through.ts';
import type { Closer } from '../closer.ts';
import type { LocalParts } from './local-parts.ts';

interface Context {
  readonly local: Pick<LocalParts, 'catalog' | 'cache'>;
  readonly cluster: ClusterParts;
  readonly closer: Closer;
  readonly logger: Logger;
}

export function openKeptVersions(
  { local, cluster: { calls, changes, state }, closer, logger }: Context,
  rules: RulesInForce,
  files: () => FileReader,
): KeptVersions {
  const records = new ReadThroughRecords({
    catalog: local.catalog,
    cache: local.cache,
    changes,
    numbers: () => ({ afterChange: changes.log.last, afterFree: state.current.lastFree }),
    isImmutable: (path) => rules.explicitFreshnessOf(path) === 'immutable',
    logger,
  });
  closer.own('records of files that were read through', records);
  calls.keptVersion.handle((request) => files().keptVersionFor(request));
  return { records, askHome: calls.keptVersion.ask };
}
