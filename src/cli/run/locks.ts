/** `--load PATH,from=FILE`: the job gets exactly the files of a lock file. */
import { resolve } from 'node:path';
import { invalidArgument } from '../../base/errors.ts';
import { quoted } from '../../load/job/spec/canonical-path.ts';
import { isAtOrBelow } from '../../stores/path.ts';
import { isLocalLock, readLocalLock } from '../snapshots/lock-source.ts';

/** The text of a `--load` without its `from=`, and that file. @throws invalid_argument */
export function splitLock(text: string): { readonly rest: string; readonly from?: string } {
  const [first, second] = text.matchAll(/,from=([^,]*)/g);
  if (!first) return { rest: text };
  const [setting, file = ''] = first;
  if (second ?? ['', '-'].includes(file))
    throw invalidArgument(`--load ${quoted(text)}: from= must name one lock file`);
  const rest = text.slice(0, first.index) + text.slice(first.index + setting.length);
  return { rest, from: isLocalLock(file) ? resolve(file) : file };
}

/** Refuses a lock file that is wrong before anything is started. @throws invalid_argument, payload_too_large */
export async function checkLocks(
  loads: readonly { readonly path: string; readonly from?: string }[],
): Promise<void> {
  for (const load of loads) {
    const { path, from } = load;
    if (from === undefined) continue;
    const other = loads.find(
      (it) => it !== load && (isAtOrBelow(path, it.path) || isAtOrBelow(it.path, path)),
    );
    if (other) {
      const rule = `has exactly the files of its lock file, so --load ${other.path} must lie outside it`;
      throw invalidArgument(`${path} ${rule}`);
    }
    if (isLocalLock(from)) await readLocalLock(from);
  }
}
