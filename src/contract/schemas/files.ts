/** Requests and responses of the routes for files and caches. */
import { PRIORITIES } from '../../base/model/path-rule.ts';
import {
  choice,
  count,
  counts,
  described,
  flag,
  listOf,
  named,
  object,
  optional,
  orNull,
  path,
  peerId,
  text,
  uuid,
} from '../../base/model/json-schema.ts';
import { EVICTION_CAUSES } from '../../cache/index/evictions.ts';
import {
  checkedDirectory,
  checkedFile,
  checkReport,
  freeProgress,
  freeReport,
} from '../../retention/cache-report.ts';

const isLive = optional(flag, 'the store has `writes=live`');

const record = {
  path,
  sizeBytes: count,
  version: text,
  mtimeMs: count,
  linkTarget: optional(
    text,
    'only in a directory of the hosts: the path that symbolic links lead to; empty without a link',
  ),
  segmentSizeBytes: count,
  segmented: flag,
  replicaCount: count,
  on: optional(listOf(text), 'the peers that have a copy too: labels, or `*` for all'),
  part: optional(
    count,
    'only this many ten-thousandths of the segments belong in the caches: see `fit`',
  ),
  loadedBy: optional(uuid()),
  loadNumber: optional(count, 'number of a pass of a load that has found this version'),
  firstNumber: optional(
    count,
    'number of the pass that has brought it, if that was an earlier one',
  ),
  afterFree: optional(count, 'number of the newest free at the time of the load'),
  afterChange: optional(count, 'number of the newest write or removal at the time of the load'),
  isGuestCopy: optional(flag, 'this guest keeps the metadata, because the file is selected for it'),
  isDoubted: optional(flag, 'the file may have changed since, so the store was asked'),
  attributes: optional(
    listOf({ ...listOf(text), minItems: 2, maxItems: 2 }),
    'header fields of the S3 object, such as content type and user metadata',
  ),
  snapshot: optional(text, 'id of the snapshot that has this version'),
  isUncomparable: optional(
    flag,
    'the store has no checksum that its cached segments can be compared with',
  ),
  comparison: optional(
    text,
    '`corrupt` if the file is refused because it did not match the checksum of its store; any other value if a load has found it to match',
  ),
};
const fileRecord = named('FileRecord', record);

const checked = object({
  ageMs: described(count, 'since the store was asked'),
  leftMs: described(count, 'until it has to be asked again'),
});

export const fileStat = named('FileStat', {
  ...record,
  source: choice(['catalog', 'ufs']),
  isLive,
  checked: optional(checked, 'only for a FUSE mount, and a loaded file that follows its store'),
});

export const placeOffer = named('PlaceOffer', {
  socket: text,
  challenge: text,
  proof: text,
  guest: optional(text, 'host:port of the peer, if it is a guest'),
  isRefused: optional(
    flag,
    'true: this socket serves no token with paths, such as that of the caller',
  ),
});

export const fileList = named('FileList', {
  files: listOf(fileRecord),
  next: optional(text),
  unanswered: optional(listOf(peerId)),
  isComplete: optional(
    flag,
    'after `check`: the page lacks nothing, although members did not respond',
  ),
  liveStores: optional(
    listOf(object({ path, writes: text })),
    'on the first page: the stores with `writes=live` around `root`, and other stores inside them. Readers there get the files of the store, as `/v1/files/children` lists them',
  ),
});

export const children = named('Children', {
  directories: listOf(path),
  files: listOf(
    object({
      path,
      ...counts('sizeBytes', 'mtimeMs'),
      version: text,
      loaded: optional(
        object({ ...counts('segmentSizeBytes', 'replicaCount'), segmented: flag, on: record.on }),
        'the file is described as it was loaded, and has this layout',
      ),
    }),
  ),
  checked: optional(checked, 'what holds for all loaded files of the page that follow their store'),
  hasMarker: optional(flag, 'the store has an object with the name of the directory and a slash'),
  mtimeMs: optional(
    count,
    'only with `recursive`: the time of that object, or of the directory in a file system',
  ),
  gaps: optional(
    listOf(
      object({
        path,
        reason: text,
        needsLookup: optional(flag, 'the store can say by name whether a file exists there'),
      }),
    ),
    'only with `recursive`: at and below these paths the listing may lack files, so an absence is no deletion',
  ),
  isCached: optional(
    flag,
    'the store is unreachable or refuses the key: the page has the names of the last load and of later writes, and an absence is no deletion',
  ),
  walkRoot: optional(
    text,
    'in a snapshot: the highest directory that you may list there. Its `recursive` pages with this field have exactly the names of each directory below it',
  ),
  written: optional(
    listOf(text),
    'only with `recursive` in a snapshot directory: at and below these paths the page shows the store, because of writes or deletes since the snapshot',
  ),
  next: optional(text),
});

export const written = named('Written', {
  etag: optional(text, 'of the object or part'),
  upload: optional(text, 'the id of a new upload'),
  hasVersionId: optional(flag, 'of an object on S3: whether the bucket keeps its versions'),
});

export const renamed = named('Renamed', {
  isDone: described(flag, 'false: it goes on, and the same request returns its outcome'),
  versions: listOf(
    object({ path, version: text, etag: text }),
    'files whose copy has another ETag, each with the version of its source; may be incomplete',
  ),
});

export const placement = named('Placement', {
  record: fileRecord,
  segmentCount: optional(count),
  segments: listOf(
    object({
      ...counts('index', 'lengthBytes'),
      owners: listOf(peerId),
      residentOn: listOf(peerId),
      evictions: optional(
        listOf(object({ peer: peerId, cause: choice(EVICTION_CAUSES), atMs: count })),
        'owners that remember why they have evicted the segment',
      ),
    }),
  ),
  unanswered: listOf(peerId),
  isLive,
  next: optional(count),
});

/** The last line of a stream that failed. */
export const lineError = object({ code: text, detail: text });

export const freeEvent = named('FreeEvent', {
  progress: optional(freeProgress),
  report: optional(freeReport),
  error: optional(lineError),
});

/** Responses of Alluxio's routes for frees, which the command line calls. */
export const freeOutcome = object({ success: flag, message: text });
export { freeStatus } from '../../retention/cache-report.ts';

export const checkEvent = named('CheckEvent', {
  file: optional(checkedFile),
  directory: optional(
    checkedDirectory,
    'sums of a directory; for a large one they come again as they grow',
  ),
  report: optional(checkReport),
  error: optional(lineError),
});

export const freshness = { ...text, examples: ['immutable', 'always', 'skip', '30s'] };

export const rule = object({
  path,
  pinned: optional(flag),
  priority: optional(choice(PRIORITIES)),
  ttlMs: optional(count),
  quotaBytes: optional(count),
  freshness: optional(freshness),
  keepUntilMs: optional(count, 'the time until which a load has pinned the path'),
});

export const ruleAnswer = named('RuleAnswer', {
  rule: orNull(rule),
  warning: optional(
    text,
    'a duration has no unit, or the path has snapshots, which this change does not end',
  ),
});
export const ruleList = named('RuleList', {
  rules: listOf(rule),
  isLive: optional(flag, '`path` is in a store with `writes=live`'),
  isImmutable: optional(flag, 'a rule or its store gives `path` the freshness `immutable`'),
});

export const repository = named('Repository', {
  name: optional(text, '`org/name` for a model, and for example `datasets/org/name` otherwise'),
});
