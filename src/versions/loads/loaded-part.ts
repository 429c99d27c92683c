/** A file that has changed since its load stays in the part of that load. */
import { type LoadedState, provedLoadOf } from '../../cluster/state/records/loaded-paths.ts';

/** @param changed number of the newest change of the file; 0: it has none */
export function partOfChanged(
  state: LoadedState,
  path: string,
  changed: number,
): number | undefined {
  if (changed === 0) return undefined;
  const load = provedLoadOf(state, path);
  return load && load.number < changed ? load.part : undefined;
}
