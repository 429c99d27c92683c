/**
 * One row for each field of a load. It says when an active job covers the field, how a shared follow-up merges
 * it, and what a later load has of it. A field of `JobSpec` without a row does not compile.
 */
import { EVERY_PEER, selectionText, withCopiesOf } from '../../base/model/copies.ts';
import { hasAllFiles, withDatesOnly, type LoadFilters } from '../../base/model/load-filters.ts';
import { formatSize } from '../../base/units.ts';
import { DECISIONS_FORMAT } from './cluster-format.ts';
import type { RecordedSpec, SnapshotSettings } from './records/job-record.ts';

/** A request, which may have left the number of its snapshots to the cluster. */
export type Asked = RecordedSpec & { readonly omitsKeptCount?: true | undefined };

/**
 * What follows if a request meets a job with another value. Whatever the job that serves the request in the end
 * still lacks is in the response, as its shortfall or as a warning.
 *
 * - `conflict`: the request is refused.
 * - `less`: it gets a follow-up. Without one, the caller has to submit again.
 * - `other`: it gets a follow-up.
 * - `snapshot`: it gets a follow-up from cluster format 10 on, unless that would have it refused.
 * - `minor`: it joins the job.
 */
type GapKind = 'conflict' | 'less' | 'other' | 'snapshot' | 'minor';

export interface Gap {
  readonly kind: GapKind;
  /** What the job does. That of a conflict follows "job ID". */
  readonly text: string;
}

type Merge = (job: RecordedSpec, asked: RecordedSpec) => Partial<RecordedSpec>;

interface Row {
  /** Undefined: the job covers the field. */
  readonly gap: (job: RecordedSpec, asked: Asked) => Gap | undefined;
  /** What a shared follow-up takes from a request. `apart`: requests that differ in the field share none. */
  readonly merge: Merge | 'apart';
  /**
   * What a later load has that omits the field.
   *
   * - `default`: nothing of this load.
   * - `copies`: see `inherited-copies.ts`.
   * - `inherited`: the snapshot stores the value, and its principal's next load takes it if it is higher.
   * - `compared`: the snapshot stores the value, and the next request takes it. One that departs from it warns.
   */
  readonly later: 'default' | 'copies' | 'inherited' | 'compared';
  /** From cluster format 10 on, what an active job takes from a request that it serves. */
  readonly taken?: Merge;
  /** The jobs that the request waits behind take it too. */
  readonly isTakenAhead?: true;
}

const PRIORITY_RANKS = { low: 0, medium: 1, high: 2 } as const;

const covered = (): undefined => undefined;
const unchanged: Merge = () => ({});
const gapIf = (isOpen: unknown, kind: GapKind, text: string): Gap | undefined =>
  isOpen ? { kind, text } : undefined;
const differ = (left: unknown, right: unknown): boolean =>
  JSON.stringify(left) !== JSON.stringify(right);

/** The same in all jobs of a line, or no part of a job. */
const NO_OPTION: Row = { gap: covered, merge: 'apart', later: 'default' };

/** A field that the job covers only with the same value. */
function equal(name: keyof RecordedSpec, kind: GapKind, text: (job: RecordedSpec) => string): Row {
  return {
    ...NO_OPTION,
    gap: (job, asked) => gapIf(differ(job[name], asked[name]), kind, text(job)),
  };
}

/** A flag that makes a job do more. */
function further(name: keyof RecordedSpec, kind: GapKind, text: string): Row {
  return { ...NO_OPTION, gap: (job, asked) => gapIf(asked[name] && !job[name], kind, text) };
}

/** A job with more files serves a plain load. A snapshot has to have exactly those that were asked for. */
function filter(name: keyof LoadFilters): Row {
  const gap: Row['gap'] = (job, asked) =>
    gapIf(
      !hasAllFiles({ [name]: job[name] }, asked),
      'less',
      'its filters leave out other files',
    ) ??
    gapIf(
      !hasAllFiles({ [name]: asked[name] }, job),
      asked.snapshot ? 'snapshot' : 'minor',
      'it also loads files that the filters of this load leave out',
    );
  return { gap, merge: 'apart', later: 'compared' };
}

/** The time that an age has meant decides what a job covers. */
const AGE: Row = { gap: covered, merge: unchanged, later: 'compared' };

const higherPriority: Merge = (job, { priority = 'medium' }) =>
  PRIORITY_RANKS[priority] > PRIORITY_RANKS[job.priority ?? 'medium'] ? { priority } : {};

/** The texts of a response are in the order of the rows. */
const ROWS = {
  path: NO_OPTION,
  paths: NO_OPTION,
  index: {
    ...equal('index', 'other', () => 'it has another version of the index file'),
    merge: (_job, { index }) => (index === undefined ? {} : { index }),
  },
  // Its file is the same in all jobs of a line.
  from: NO_OPTION,
  snapshot: further('snapshot', 'conflict', 'is loading it without a snapshot'),
  fit: equal('fit', 'conflict', ({ fit }) =>
    fit === undefined ? 'is loading all of it' : 'is loading a part of it (fit)',
  ),
  fileFilterRegex: filter('fileFilterRegex'),
  include: filter('include'),
  exclude: filter('exclude'),
  minSizeBytes: filter('minSizeBytes'),
  maxSizeBytes: filter('maxSizeBytes'),
  modifiedAfterMs: filter('modifiedAfterMs'),
  modifiedBeforeMs: filter('modifiedBeforeMs'),
  modifiedAfterAgeMs: AGE,
  modifiedBeforeAgeMs: AGE,
  metadataOnly: {
    ...NO_OPTION,
    gap: (job, asked) =>
      gapIf(job.metadataOnly && !asked.metadataOnly, 'less', 'it loads only metadata') ??
      gapIf(asked.metadataOnly && !job.metadataOnly, 'minor', 'it also loads the bytes'),
  },
  replicaCount: {
    gap: ({ replicaCount: count }, { replicaCount: wanted }) =>
      gapIf(count < wanted, 'less', `it makes ${count} of ${wanted} copies`),
    merge: (job, asked) => ({ replicaCount: withCopiesOf(job, asked).replicaCount }),
    later: 'copies',
  },
  hasOneCopy: NO_OPTION,
  on: {
    gap: ({ on = [] }, { on: wanted = [] }) =>
      gapIf(
        !on.includes(EVERY_PEER) && wanted.some((it) => !on.includes(it)),
        'less',
        `it makes no copies on ${selectionText(wanted)}`,
      ),
    merge: (job, asked) => {
      const { on } = withCopiesOf(job, asked);
      return on ? { on } : {};
    },
    later: 'copies',
  },
  reload: further('reload', 'less', 'it does not reload'),
  // Only reports show it: `reload` decides.
  skipIfExists: { ...NO_OPTION, merge: unchanged },
  verify: further('verify', 'less', 'it does not verify'),
  keepDeleted: equal('keepDeleted', 'other', ({ keepDeleted }) =>
    keepDeleted ? 'it keeps deleted files' : 'it removes deleted files',
  ),
  evenPinned: equal('evenPinned', 'other', ({ evenPinned }) =>
    evenPinned ? 'it removes deleted files that are pinned' : 'it keeps pinned files',
  ),
  when: {
    gap: ({ when }, asked) =>
      gapIf(asked.when && asked.when !== when, 'snapshot', `it does not wait for ${asked.when}`) ??
      gapIf(when !== asked.when, 'minor', `it waits for ${when}`),
    merge: 'apart',
    later: 'compared',
  },
  ignoreNew: {
    ...NO_OPTION,
    gap: ({ ignoreNew }, asked) =>
      gapIf(
        asked.snapshot && ignoreNew !== asked.ignoreNew,
        'snapshot',
        ignoreNew ? 'it ignores new files' : 'it does not ignore new files',
      ),
  },
  republish: {
    ...NO_OPTION,
    gap: ({ republish }, asked) =>
      gapIf(
        asked.republish && asked.republish !== republish,
        'snapshot',
        `it does not publish the rejected files of ${asked.republish}`,
      ),
  },
  stage: {
    ...NO_OPTION,
    gap: ({ stage }, asked) =>
      gapIf(
        asked.snapshot && stage !== asked.stage,
        'other',
        stage ? 'it only stages its snapshot' : 'it publishes its snapshot',
      ),
  },
  tag: {
    ...NO_OPTION,
    gap: ({ tag }, asked) =>
      gapIf(asked.tag && asked.tag !== tag, 'other', `it does not have the tag ${asked.tag}`),
  },
  moveTag: further('moveTag', 'other', 'it moves no tag'),
  movesAnyTag: further('movesAnyTag', 'other', 'it moves only a tag of its own principal'),
  keepSnapshots: {
    gap: ({ keepSnapshots: count, owner }, asked) => {
      if (!asked.snapshot || asked.omitsKeptCount || count === undefined) return undefined;
      return (
        gapIf(owner !== asked.owner, 'snapshot', 'it keeps the snapshots of another principal') ??
        gapIf(count !== asked.keepSnapshots, 'snapshot', `its number of snapshots is ${count}`)
      );
    },
    merge: 'apart',
    later: 'inherited',
  },
  omitsKeptCount: NO_OPTION,
  priority: {
    gap: (job, asked) =>
      gapIf(
        higherPriority(job, asked).priority,
        'minor',
        `its priority is ${job.priority ?? 'medium'}`,
      ),
    merge: higherPriority,
    later: 'default',
    taken: higherPriority,
    isTakenAhead: true,
  },
  alias: {
    gap: ({ alias }, asked) =>
      gapIf(
        asked.alias && asked.alias !== alias,
        'minor',
        `it does not have the alias '${asked.alias}'`,
      ),
    merge: unchanged,
    later: 'default',
    taken: (job, { alias }) => (job.alias === undefined && alias !== undefined ? { alias } : {}),
  },
  segmentSizeBytes: equal(
    'segmentSizeBytes',
    'minor',
    ({ segmentSizeBytes = 0 }) => `its segments have ${formatSize(segmentSizeBytes)}`,
  ),
  segmented: equal('segmented', 'minor', ({ segmented }) =>
    segmented === false ? 'it places whole files' : 'it places each segment by itself',
  ),
  bandwidthBps: equal('bandwidthBps', 'minor', ({ bandwidthBps: bps }) =>
    bps === undefined ? 'its bandwidth is unlimited' : `its bandwidth is ${formatSize(bps)}/s`,
  ),
  batchSize: {
    ...equal('batchSize', 'minor', ({ batchSize }) => `its batch size is ${batchSize}`),
    merge: unchanged,
  },
  partialListing: {
    ...further('partialListing', 'minor', 'its listing is not partial'),
    merge: unchanged,
  },
  linksWithin: equal('linksWithin', 'other', () => 'it follows symbolic links with other rights'),
  indexWithin: NO_OPTION,
  owner: NO_OPTION,
  reset: NO_OPTION,
  joinsOnly: NO_OPTION,
  asOwner: NO_OPTION,
  // Such a request changes no job, and gets no follow-up: see `presence.ts`.
  ifMissing: NO_OPTION,
  // Only earlier releases set it.
  sparesCached: {
    ...NO_OPTION,
    taken: (job, asked) => (job.sparesCached && !asked.sparesCached ? { sparesCached: false } : {}),
  },
  // It pins the paths, whichever job loads them.
  keepMs: NO_OPTION,
} satisfies Record<string, Row>;

/** Compiles only if each of the names has a row. */
export type WithRows<Name extends keyof typeof ROWS> = Name;

const NAMED_ROWS: readonly (readonly [string, Row])[] = Object.entries(ROWS);

/** In which ways the job does not do what was asked for. */
export function gapsOf(job: RecordedSpec, asked: Asked): Gap[] {
  return NAMED_ROWS.flatMap(([, { gap }]) => gap(job, asked) ?? []);
}

/** Undefined if there is no gap. */
export function gapsText(gaps: readonly Gap[]): string | undefined {
  return [...new Set(gaps.map(({ text }) => text))].join(', and ') || undefined;
}

/** The spec of a follow-up that serves both. Undefined: they cannot share one. */
export function mergedSpec(job: RecordedSpec, asked: RecordedSpec): RecordedSpec | undefined {
  let merged = job;
  for (const [name, { merge }] of NAMED_ROWS) {
    if (merge !== 'apart') merged = { ...merged, ...merge(job, asked) };
    else if (differ(valueOf(job, name), valueOf(asked, name))) return undefined;
  }
  return merged;
}

/** The spec of an active job with what it takes from a request. @param isAhead the request waits behind the job */
export function takenSpec(job: RecordedSpec, asked: RecordedSpec, isAhead: boolean): RecordedSpec {
  const rows = NAMED_ROWS.filter(([, { isTakenAhead }]) => isTakenAhead ?? !isAhead);
  return rows.reduce((spec, [, { taken }]) => ({ ...spec, ...taken?.(job, asked) }), job);
}

/** What a snapshot stores of its load. */
export function settingsOf(spec: RecordedSpec): SnapshotSettings {
  const stored = NAMED_ROWS.filter(
    ([name, { later }]) => isStored(later) && valueOf(spec, name) !== undefined,
  );
  return Object.fromEntries(stored.map(([name]) => [name, valueOf(spec, name)]));
}

/** The same in this cluster format. Before format 13, an age is stored as the date that it has meant. */
export function storedSettingsOf(
  { format }: { readonly format: number },
  spec: RecordedSpec,
): SnapshotSettings {
  return settingsOf(format >= DECISIONS_FORMAT ? spec : withDatesOnly(spec));
}

/** The compared fields in which a load departs from the settings of a snapshot. To add a marker is no departure. */
export function departedFields(spec: RecordedSpec, settings: SnapshotSettings): string[] {
  const published: RecordedSpec = { ...settings, path: spec.path, replicaCount: 1 };
  return NAMED_ROWS.filter(([, { later, gap }]) => {
    const kind = later === 'compared' && gap(spec, { ...published, snapshot: true })?.kind;
    return kind === 'less' || kind === 'snapshot';
  }).map(([name]) => name);
}

/** In which ways an ended load with these settings has not made the snapshot that was asked for. */
export function gapsOfSettings(settings: SnapshotSettings, asked: Asked): Gap[] {
  const { path, owner } = asked;
  const made: RecordedSpec = { ...settings, path, replicaCount: 1, ...(owner && { owner }) };
  return NAMED_ROWS.filter(([, { later }]) => isStored(later))
    .flatMap(([, { gap }]) => gap(made, asked) ?? [])
    .filter(({ kind }) => kind === 'snapshot');
}

function isStored(later: Row['later']): boolean {
  return later === 'inherited' || later === 'compared';
}

function valueOf(spec: RecordedSpec, name: string): unknown {
  return spec[name as keyof RecordedSpec];
}
