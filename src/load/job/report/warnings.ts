/**
 * The warnings that a status and a plan share: filters that leave out every file, what a store cannot
 * promise or makes a load wait for, and deleted files that stay in the caches.
 */
import type { WireError } from '../../../base/errors.ts';
import { shell } from '../../../base/text/shell.ts';
import { formatSize } from '../../../base/units.ts';
import type {
  Fit,
  JobRecord,
  KeptFiles,
  RecordedSpec,
} from '../../../cluster/state/records/job-record.ts';
import { kindOf } from '../../../stores/table.ts';
import type { JobSpec } from '../spec/spec.ts';
import { filtersText } from './filters-text.ts';
import type { JobCounters } from './job-status.ts';
import { type Copies, hasSeveralCopies } from '../../../base/model/copies.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import { scheduleOfRoot } from '../../../cluster/state/snapshots/directory-owners.ts';
import { nextSnapshotText } from '../../../cluster/state/snapshots/next-snapshot.ts';
import { currentOf } from '../../../cluster/state/snapshots/snapshot-record.ts';
import type { LiveStores } from '../../../cluster/state/live-stores.ts';

type Counters = Pick<JobCounters, 'listedFiles' | 'filteredFiles'>;

function isAllFiltered({ path }: JobSpec, { listedFiles, filteredFiles }: Counters): boolean {
  // A whole revision has an index, which passes all filters.
  const ownFiles = kindOf(path)?.revisionOf?.(path)?.root === path ? 1 : 0;
  return filteredFiles > 0 && filteredFiles + ownFiles >= listedFiles;
}

/**
 * @param counters of a complete listing
 * @returns undefined when some file passes the filters
 */
export function noMatchWarning(spec: JobSpec, counters: Counters): string | undefined {
  // What is outside the part counts as filtered, too.
  if (!isAllFiltered(spec, counters) || filtersText(spec) === '') return undefined;
  const [mistake] = (spec.include ?? []).flatMap((glob) => mistakeIn(glob, spec.path) ?? []);
  const cause = mistake ?? `check ${filtersText(spec)}`;
  const orFits = spec.fit ? ', or none of those fits' : '';
  return `no file matches the filters (${counters.listedFiles} listed)${orFits}: ${cause}`;
}

/** What people write who know the patterns of other tools. */
function mistakeIn(glob: string, path: string): string | undefined {
  const said = (rule: string, meant?: string): string =>
    `include '${glob}' ${rule}${meant === undefined ? '' : `; write '${meant}'`}`;
  if (/^\^|\$$|\\\.|^\.[*+]\w/.test(glob)) {
    return said("is read as a glob such as '*.json', not as a regular expression");
  }
  const listed = /[[{]/.test(glob) ? [] : glob.split(/\s*[,;|]\s*|\s+(?=\*)/).filter(Boolean);
  if (listed.length > 1) return said('is one pattern, not a list', `{${listed.join(',')}}`);
  const key = /^\w+:\/\/[^/]*(\/.*)/.exec(glob)?.[1];
  if (key !== undefined) return said('is matched without scheme and bucket', key);
  if (glob.startsWith('./')) return said("begins with './', which no key has", glob.slice(2));
  const directory = path.replace(/^\w+:\/\/[^/]*/, '');
  if (glob.startsWith('/') && !glob.startsWith(`${directory}/`)) {
    return said('is matched from the start of the key', `${directory}${glob}`);
  }
  if (/^\.\w+$/.test(glob)) return said('has to match a whole name', `*${glob}`);
  if (/^[\w-]+$/.test(glob)) {
    return said(`has to match a whole name; a directory is '${glob}/', an extension '*.${glob}'`);
  }
  return undefined;
}

/** What the stores of a load cannot promise. @param listed paths that its index file reaches */
export function caveatsOf(
  { path, paths = [path], index }: JobSpec,
  listed: readonly string[] = [],
): string[] {
  return [...new Set((index ? listed : paths).flatMap((root) => kindOf(root)?.caveats ?? []))];
}

/** Of one copy of the part, and of what stays cached outside it. */
export function cachedBytesOf({ bytes, extraBytes = 0 }: Fit): number {
  return bytes + extraBytes;
}

/** Undefined if the part is everything. Rounds down, so that 100 % means all. */
export function partWarning(fit: Fit | undefined, verb = 'cached'): string | undefined {
  if (!fit || fit.bytes >= fit.totalBytes) return undefined;
  const percent = Math.floor((100 * cachedBytesOf(fit)) / fit.totalBytes);
  const extra = fit.extraBytes
    ? `; ${formatSize(fit.extraBytes)} of what is cached is outside the part of this load: it is pinned, or was loaded before`
    : '';
  return `${percent} % ${verb}, as asked; each epoch reads ${formatSize(fit.totalBytes - cachedBytesOf(fit))} from the store${extra}`;
}

export function storeWaitWarning(waitMs: number): string {
  return `the store limits requests, and has asked to wait: the load goes on in ${Math.ceil(waitMs / 1000)} s`;
}

export function markerWarning(path: string, marker: string): string {
  return `the load waits for ${path}/${marker}`;
}

export function setbackWarning({ message }: WireError): string {
  return `${message}; the load tries again`;
}

export function refusalWarning({ message }: WireError): string {
  return `the credentials do not work, and the load waits for new ones: ${message}`;
}

/** @param cursor the last file that the counters cover */
export function earlyEndWarning(cursor: string): string {
  return `the load has ended early: files after ${cursor} are in no count, and may not be cached`;
}

export function unversionedWarning(path: string): string {
  return `the store reports neither an ETag nor a time of some files (such as ${path}), so a change that keeps the size is not noticed: 'ringload load --reload' fetches them anew`;
}

/** For a load whose files the readers of its path do not get. */
export function hiddenWarnings(
  { snapshot, path, paths = [path], index }: JobSpec,
  state: ClusterState,
  live: LiveStores,
): string[] {
  if (snapshot && live.has(path))
    return [
      `the store has writes=live, so readers of ${path} get the store's files: only a versioned path, or a mount with --snapshot, shows the snapshot`,
    ];
  const around = (each: string) => live.shownAt(each, state.snapshots).around(each);
  const sets = new Set((snapshot ?? index) ? [] : paths.flatMap(around));
  return [...sets]
    .slice(0, 1)
    .map(
      (set) =>
        `readers of ${set.root} stay on snapshot ${currentOf(set).id}; ${nextSnapshotText(state, set)}`,
    );
}

/** For the load that has published after a rollback, whose author may take the schedule for resumed. */
export function pausedScheduleWarnings(state: ClusterState, { id, spec }: JobRecord): string[] {
  const set = spec.snapshot ? state.snapshots.get(spec.path) : undefined;
  const newest = set?.snapshots.at(-1);
  if (newest?.jobId !== id || newest.id !== set?.current) return [];
  if (!scheduleOfRoot(state, spec.path)?.isPaused) return [];
  return [
    `the schedule of ${spec.path} stays paused by the rollback: to resume it, repeat this load with --every`,
  ];
}

export function stagedFilesText(root: string, id: string): string {
  return `the store has exactly the files of the staged snapshot ${id}; to publish them, run: ${shell`ringload snapshot promote ${root} ${id}`}`;
}

export function stagedFileWarnings({ spec, stagedId }: JobRecord): string[] {
  if (stagedId === undefined || spec.stage) return [];
  const ofTag = spec.tag === undefined ? '' : `, and has not set the tag ${spec.tag}`;
  return [`the load has published nothing${ofTag}: ${stagedFilesText(spec.path, stagedId)}`];
}

export const LACK_OF_ROOM = 'for lack of peers or room';

export function fewerCopyWarnings(
  { replicaCount, snapshot }: Pick<RecordedSpec, 'replicaCount' | 'snapshot'>,
  wantedCount = 1,
): string[] {
  if (replicaCount >= wantedCount) return [];
  const whose = snapshot ? 'of a published directory' : 'of earlier loads';
  return [`the load makes ${replicaCount} of the ${wantedCount} copies ${whose}, ${LACK_OF_ROOM}`];
}

/** For a load that has no room although it has given up all the copies that it may. */
export function secondCopyWarnings({ replicaCount }: Copies, own: Copies | undefined): string[] {
  if (!own || replicaCount <= own.replicaCount) return [];
  return [
    'a snapshot takes room for two copies; with --replicas 1, the files that are not cached yet get only one, which the failure of a peer can lose',
  ];
}

/** Asking for more copies helps only a load that does not want them already. */
export function plannedCopyWarnings(spec: JobSpec, wantedCount = 1): string[] {
  if (spec.replicaCount < wantedCount) return fewerCopyWarnings(spec, wantedCount);
  if (!spec.snapshot || hasSeveralCopies(spec)) return [];
  return [
    'the snapshot has a single copy: if a peer fails, it loses files that the store may not have any more; use --replicas 2',
  ];
}

export const FREE_ADVICE = "'ringload cache free PATH' removes what must not be served";

const WHY = {
  pinned: "under an admin's pin: the next load removes them",
  filtered: `outside the filters of this load: ${FREE_ADVICE}`,
  unsure: `because an empty or unreadable directory, or a store that fails, proves no deletion: ${FREE_ADVICE}`,
} as const;

export function keptFileWarnings(kept: KeptFiles): string[] {
  return (['pinned', 'filtered', 'unsure'] as const).flatMap((reason) => {
    const count = kept[reason];
    if (count === 0) return [];
    const what = reason === 'unsure' ? 'possibly deleted' : 'deleted';
    const example = kept.examples[reason] ?? '';
    const files = count === 1 ? `file (${example}) stays` : `files (such as ${example}) stay`;
    return `${count} ${what} ${files} cached ${WHY[reason]}`;
  });
}

/** It ends the message of `files_rejected`, with a command after it. */
export const REPUBLISH_REMEDY = 'repair the store, or publish them again with:';

/** Ends the message of a symbolic link that leads outside its store. */
export const OUTSIDE_LINK_REMEDY =
  'add a store that also contains its target, or leave the link out with --exclude';
