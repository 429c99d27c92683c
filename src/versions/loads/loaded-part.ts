/**
 * If a file has changed after a load with `--fit`, that load's part still says which of its segments belong
 * in the caches.
 */
import { type LoadedState, provedLoadOf } from '../../cluster/state/records/loaded-paths.ts';

/** @param changed the number of the newest change of the file; 0 if it has none */
export function partOfChanged(
  state: LoadedState,
  path: string,
  changed: number,
): number | undefined {
  if (changed === 0) return undefined;
  const load = provedLoadOf(state, path);
  return load && load.number < changed ? load.part : undefined;
}
