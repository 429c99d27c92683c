/** The ways in which people name a snapshot. */
import { invalidArgument, toRingloadError, type RingloadError } from '../../base/errors.ts';
import { snapshotPlaceOf } from '../../base/model/snapshots/snapshot-path.ts';
import type { CliContext } from '../context.ts';
import { type CommandInput, withoutSlash } from '../input.ts';

const WITH_NAME = /^(.*),snapshot=([^,/]+)$/s;
/** What may stand between a directory and the name of its snapshot in a path that is none. */
const WRONG_NAME = /(?:\/?(?:@|#|:|[,?]snapshot=)|\/\.?snapshots?\/)([\w.-]{1,64})(?=\/|$)/g;

/**
 * The arguments of a `snapshot` command, as if its path were plain and each snapshot had an argument of its own.
 * @param at the place of the first argument that names a snapshot. Absent: the command takes none.
 */
export function snapshotArguments(
  input: CommandInput,
  at?: number,
): [string, ...(string | undefined)[]] {
  const typed = input.argument(0);
  const place = snapshotPlaceOf(withoutSlash(typed));
  const [, path = place?.livePath ?? typed, name = place?.id] = WITH_NAME.exec(typed) ?? [];
  const others: (string | undefined)[] = input.args.slice(1);
  if (name === undefined || at === undefined) return [path, ...others];
  return [path, ...others.toSpliced(at - 1, 0, name)];
}

/** As {@link snapshotArguments}, with one name at the end. @throws invalid_argument for two */
export function oneSnapshotArguments(
  input: CommandInput,
  at: number,
): ReturnType<typeof snapshotArguments> {
  const all = snapshotArguments(input, at);
  const [name, other = name] = all.slice(at);
  if (other === name) return all;
  throw invalidArgument(`${input.argument(0)} names a snapshot already: leave out ${other ?? ''}`);
}

/** The error for a path that was not found because it spells a snapshot wrongly. Any other error stays. */
export async function explainSpelling(
  context: CliContext,
  input: CommandInput,
  thrown: unknown,
): Promise<unknown> {
  if (!['ufs_not_found', 'not_found'].includes(toRingloadError(thrown).code)) return thrown;
  return (await wrongSpelling(context, input)) ?? thrown;
}

/** Undefined unless a path of the command spells a snapshot wrongly. */
export async function wrongSpelling(
  context: CliContext,
  input: CommandInput,
): Promise<RingloadError | undefined> {
  const texts = [...input.args, ...(input.flag('cluster') ? input.list('load') : [])];
  for (const text of texts.filter((it) => it.includes('://') && !snapshotPlaceOf(it)))
    for (const { 0: whole, 1: name = '', index } of text.matchAll(WRONG_NAME)) {
      const path = text.slice(0, index);
      const found = await context
        .connect()
        .then((client) => client.snapshots.named(path, name))
        .catch(() => undefined);
      if (!found) continue;
      const right = found.path + path.slice(found.root.length) + text.slice(index + whole.length);
      return invalidArgument(`${text} does not name the snapshot ${name}: write ${right}`);
    }
  return undefined;
}
