/** The command line of a load, for a remedy that somebody pastes into a shell. */
import { shell } from '../../base/text/shell.ts';
import { EVERY_PEER } from '../../base/model/copies.ts';
import { formatIsoTime } from '../../base/text/iso-time.ts';
import { formatExactDuration, formatExactSize } from '../../base/units.ts';
import { settingsOf } from './load-fields.ts';
import type { RecordedSpec } from './records/job-record.ts';

/** A field that is absent gets no flag. */
type Stated = Partial<RecordedSpec> & { readonly path: string; readonly reset?: true };

/** The words of one field. */
type Flag = (spec: Stated) => readonly string[];

/** A flag for each value. */
function valued(flag: string, values: string | number | readonly string[] | undefined): string[] {
  return [values ?? []].flat().map((it) => shell`${flag} ${it}`);
}

const given = (flag: string, isOn: unknown): string[] => (isOn ? [flag] : []);
const timeOf = (ms?: number) => (ms === undefined ? ms : formatIsoTime(ms));
const ageOf = (ms?: number) => (ms === undefined ? ms : formatExactDuration(ms));
const sizeOf = (bytes?: number) => (bytes === undefined ? bytes : formatExactSize(bytes));
const noFlag: Flag = () => [];

/** In the order of the command. A field without a row does not compile. */
const FLAGS: Readonly<Record<keyof Stated, Flag>> = {
  path: ({ path, paths = [path] }) => [shell`${paths}`],
  paths: noFlag,
  fileFilterRegex: (it) => valued('--file-filter-regx', it.fileFilterRegex),
  include: (it) => valued('--include', it.include),
  exclude: (it) => valued('--exclude', it.exclude),
  minSizeBytes: (it) => valued('--min-size', it.minSizeBytes),
  maxSizeBytes: (it) => valued('--max-size', it.maxSizeBytes),
  modifiedAfterMs: (it) =>
    valued('--modified-after', ageOf(it.modifiedAfterAgeMs) ?? timeOf(it.modifiedAfterMs)),
  modifiedBeforeMs: (it) =>
    valued('--modified-before', ageOf(it.modifiedBeforeAgeMs) ?? timeOf(it.modifiedBeforeMs)),
  modifiedAfterAgeMs: noFlag,
  modifiedBeforeAgeMs: noFlag,
  snapshot: (it) => given('--snapshot', it.snapshot),
  reset: (it) => given('--reset', it.reset),
  republish: (it) => valued('--republish', it.republish),
  tag: (it) => valued('--tag', it.tag),
  moveTag: (it) => given('--move-tag', it.moveTag),
  stage: (it) => given('--stage', it.stage),
  replicaCount: ({ replicaCount = 1, hasOneCopy, on }) => {
    if (on?.includes(EVERY_PEER)) return ['--replicas all'];
    return replicaCount > 1 || hasOneCopy ? valued('--replicas', replicaCount) : [];
  },
  hasOneCopy: noFlag,
  sparesCached: noFlag,
  evenPinned: noFlag,
  on: ({ on = [] }) =>
    valued(
      '--on',
      on.filter((it) => it !== EVERY_PEER),
    ),
  when: (it) => valued('--when', it.when),
  ignoreNew: (it) => given('--ignore-new', it.ignoreNew),
  keepSnapshots: (it) => valued('--keep-snapshots', it.keepSnapshots),
  fit: ({ fit }) => (typeof fit === 'number' ? [`--fit=${fit}`] : given('--fit', fit)),
  metadataOnly: (it) => given('--metadata-only', it.metadataOnly),
  reload: (it) => given('--reload', it.reload),
  verify: (it) => given('--verify', it.verify),
  partialListing: (it) => given('--partial-listing', it.partialListing),
  keepDeleted: (it) => given('--keep-deleted', it.keepDeleted),
  priority: (it) => valued('--priority', it.priority),
  alias: (it) => valued('--alias', it.alias),
  bandwidthBps: (it) => valued('--bandwidth', sizeOf(it.bandwidthBps)),
  batchSize: (it) => valued('--batch-size', it.batchSize),
  segmentSizeBytes: (it) => valued('--segment-size', sizeOf(it.segmentSizeBytes)),
  segmented: (it) => given('--no-segmented', it.segmented === false),
  // No remedy loads by an index file or a lock file, and the others follow from the token.
  from: noFlag,
  index: noFlag,
  indexWithin: noFlag,
  linksWithin: noFlag,
  movesAnyTag: noFlag,
  owner: noFlag,
};

/** @param everyMs of a schedule */
export function loadCommandOf(spec: Stated, everyMs?: number): string {
  const every = everyMs === undefined ? [] : [`--every ${formatExactDuration(everyMs)}`];
  const words = Object.values(FLAGS).flatMap((flag) => flag(spec));
  return ['ringload load', ...words, ...every].join(' ');
}

/** The command of a publication with only the flags that choose its files. A load inherits the number of its snapshots, and its copies. */
export function repeatCommandOf(spec: Stated): string {
  const { path, ignoreNew, reset, republish, tag, moveTag } = spec;
  const { keepSnapshots: _, ...settings } = settingsOf({ ...spec, replicaCount: 1 });
  return loadCommandOf({
    ...settings,
    path,
    snapshot: true,
    ...(ignoreNew && { ignoreNew }),
    ...(reset && { reset }),
    ...(republish !== undefined && { republish }),
    ...(tag !== undefined && { tag }),
    ...(moveTag && { moveTag }),
  });
}
