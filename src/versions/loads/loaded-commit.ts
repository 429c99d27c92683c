/**
 * If a repository was loaded at a known commit, that commit says which version a file has, even if the file's
 * record is lost.
 */
import {
  provedLoadOf,
  takesAllFiles,
  type LoadedState,
} from '../../cluster/state/records/loaded-paths.ts';
import { isOwnFile, kindOf } from '../../stores/table.ts';

/**
 * The path of the file at the commit that was loaded. Undefined if the file may have been left out, freed or
 * changed.
 * @param changed the number of the newest change of the file
 */
export function atLoadedCommit(state: LoadedState, path: string, changed = 0): string | undefined {
  const revision = kindOf(path)?.revisionOf?.(path);
  const load = revision && !isOwnFile(path) ? provedLoadOf(state, path) : undefined;
  if (!revision || !load || load.proof.lastFree > 0 || changed > load.number) return undefined;
  const commit = load.commits?.[revision.root];
  const wasTaken = takesAllFiles(load) || load.proof.leftOut?.every((file) => file.path !== path);
  return commit && wasTaken
    ? `${revision.plain}@${commit}${path.slice(revision.root.length)}`
    : undefined;
}
