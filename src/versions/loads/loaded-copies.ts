/**
 * A change of a file takes its record, which had the copies that its loads have asked for. These loads still say
 * which copies the next version inherits.
 */
import { copiesOf, withCopiesOf, type Copies } from '../../base/model/copies.ts';
import { recordsThatMayCover, type LoadedState } from '../../cluster/state/records/loaded-paths.ts';
import type { ChangesInForce } from '../changes-in-force.ts';

/** Undefined unless the file has changed since one of its loads. */
export function copiesOfChanged(
  state: LoadedState,
  changes: Pick<ChangesInForce, 'numberOf' | 'loadMarks'>,
  path: string,
): Copies | undefined {
  const changed = changes.numberOf(path);
  if (changed === 0) return undefined;
  const all = recordsThatMayCover(state, path).flatMap((load) => {
    const { paths, filters, number, proof, metadataOnly, replicaCount } = load;
    const isKept = proof?.lastFree === 0 && !metadataOnly && number < changed;
    if (!isKept || !filters || !changes.loadMarks.names({ paths, filters }, { path })) return [];
    return copiesOf({ ...load, replicaCount: load.wantedCount ?? replicaCount });
  });
  return all.length > 0 ? all.reduce(withCopiesOf) : undefined;
}
