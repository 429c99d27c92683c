/**
 * Renames of files and directories in the cluster state. A rename is open from before its first change of
 * the store until after its last one, so another peer can finish it. Open renames share no path.
 *
 * The newest ended ones of each kind stay, and give a repeated request its outcome. Those of directories
 * also tell who has looked at the store whether a rename may have changed what it saw.
 */
import type { WireError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import { isAtOrBelow } from '../../../stores/path.ts';

/** The first cluster format in which an open rename has its {@link Listed}. */
export const LISTED_FORMAT = 12;
export const ENDED_MAX_COUNT = 256;

export interface Rename {
  /** Chosen by the client. With the two paths it names the rename. */
  readonly id: string;
  readonly source: string;
  readonly target: string;
  /** The source is a file, which must have this version. Absent: it is a directory. */
  readonly version?: string | undefined;
}

/** One process of a peer. */
export interface Runner {
  readonly peer: PeerId;
  readonly generation: number;
}

/** What a directory had before its rename: a short hash for each entry. See `listed-tree.ts`. */
export interface Listed {
  readonly files: string;
  readonly directories: string;
}

export interface RenameRecord extends Rename {
  /** Only while the rename of a directory is open. */
  readonly listed?: Listed | undefined;
  /** Likewise: a hash of the path of each copy that was made. See `made-copies.ts`. */
  readonly copies?: string;
  readonly number: number;
  readonly runner: Runner;
  /** From 1, and one more for each runner that has taken it over. */
  readonly attempt: number;
  /** Absent while it is open. */
  readonly end?: { readonly failure?: WireError };
}

export interface RenameLog {
  /** Number of the newest rename; 0 before the first. */
  readonly last: number;
  /** The highest number of a rename of a directory whose record was dropped. */
  readonly forgotten: number;
  /** The ended ones are in the order of their ends. */
  readonly records: readonly RenameRecord[];
}

export const NO_RENAMES: RenameLog = { last: 0, forgotten: 0, records: [] };

/** None is refused. One that comes too late changes nothing, which its proposer sees in the state. */
export type RenameCommand =
  /** `after`: the newest rename when the runner began to check source and target. */
  | ({ readonly kind: 'rename.begin'; readonly runner: Runner; readonly after: number } & Rename &
      Pick<RenameRecord, 'listed'>)
  | ({ readonly kind: 'rename.claim'; readonly runner: Runner } & Attempt)
  | ({ readonly kind: 'rename.copied'; readonly copies: string } & Attempt)
  | ({ readonly kind: 'rename.end'; readonly failure?: WireError } & Attempt);

type Attempt = Pick<RenameRecord, 'number' | 'attempt'>;
export type Touches = (rename: Rename) => boolean;

export function recordOf({ records }: RenameLog, rename: Rename): RenameRecord | undefined {
  const { id, source, target } = rename;
  return records.find((it) => it.id === id && it.source === source && it.target === target);
}

/** For renames that change something at, below or above one of the paths. */
export function overlapping(...paths: readonly string[]): Touches {
  return ({ source, target }) =>
    [source, target].some((own) =>
      paths.some((it) => isAtOrBelow(own, it) || isAtOrBelow(it, own)),
    );
}

export function openRename({ records }: RenameLog, touches: Touches): RenameRecord | undefined {
  return records.find((renameRecord) => !renameRecord.end && touches(renameRecord));
}

export function isOfDirectory({ version }: Rename): boolean {
  return version === undefined;
}

/** Whether such a rename is open, or one of a directory may have begun after the one with that number. */
export function isOvertaken(log: RenameLog, after: number, touches: Touches): boolean {
  if (log.forgotten > after) return true;
  return log.records.some(
    (it) => (!it.end || (it.number > after && isOfDirectory(it))) && touches(it),
  );
}

/** Undefined: the command changes nothing. */
export function renamesAfter(
  log: RenameLog,
  command: RenameCommand,
  format: number,
): RenameLog | undefined {
  if (command.kind === 'rename.begin') {
    const { id, source, target, version, runner, after } = command;
    if (recordOf(log, command) || isOvertaken(log, after, overlapping(source, target))) return;
    const rename = { id, source, target, ...(version !== undefined && { version }) };
    const listed = format >= LISTED_FORMAT && command.listed && { listed: command.listed };
    const record = { ...rename, ...listed, number: log.last + 1, runner, attempt: 1 };
    return { ...log, last: record.number, records: [...log.records, record] };
  }
  const renameRecord = log.records.find(({ number }) => number === command.number);
  if (!renameRecord || renameRecord.end || renameRecord.attempt !== command.attempt) return;
  const others = log.records.filter((each) => each !== renameRecord);
  if (command.kind === 'rename.copied') {
    const copies = (renameRecord.copies ?? '') + command.copies;
    return { ...log, records: [...others, { ...renameRecord, copies }] };
  }
  if (command.kind === 'rename.claim') {
    const claimed = { ...renameRecord, runner: command.runner, attempt: renameRecord.attempt + 1 };
    return { ...log, records: [...others, claimed] };
  }
  const ended = others.filter((it) => it.end && isOfDirectory(it) === isOfDirectory(renameRecord));
  const dropped = ended.length < ENDED_MAX_COUNT ? undefined : ended[0];
  const end = command.failure ? { failure: command.failure } : {};
  const { listed: _listed, copies: _copies, ...kept } = renameRecord;
  return {
    ...log,
    forgotten: Math.max(log.forgotten, dropped && isOfDirectory(dropped) ? dropped.number : 0),
    records: [...others.filter((each) => each !== dropped), { ...kept, end }],
  };
}
