/** Requests and responses of the routes for the cluster: members, checks, history, mounts, health. */
import { AUDIT_ACTIONS, type AuditAction } from '../../base/model/reports/audit.ts';
import type { ClusterId } from '../../base/ids.ts';
import { freshness } from './files.ts';
import { PLACEMENTS } from '../../base/model/placement.ts';
import type { MountRecord } from '../../cluster/state/records/mount-record.ts';
import { WRITES, type StoreKind } from '../../stores/kind.ts';
import { inOrder, settingNamesOf, settingsNamed } from '../../stores/settings.ts';
import { REMOTE_KINDS, STORE_KINDS } from '../../stores/table.ts';
import {
  choice,
  count,
  counts,
  described,
  flag,
  listOf,
  named,
  number,
  object,
  optional,
  orNull,
  path,
  peerId,
  text,
  uuid,
  type Schema,
  type ValueOf,
  epoch,
  term,
} from '../../base/model/json-schema.ts';
import { PATH_STATES } from '../../base/model/reports/path-state.ts';

/** Members that did not respond. What only they know is missing. */
const unanswered = listOf(peerId);
const placement = choice(PLACEMENTS);
const shortage = counts('freeBytes', 'neededBytes');

/** Optional members are absent if the member or the responding peer is too old to report them. */
const member = object({
  id: peerId,
  address: text,
  dataEndpoint: text,
  state: choice(['up', 'suspect', 'down', 'draining', 'left']),
  role: choice(['leader', 'voter', 'learner']),
  weight: number,
  zone: text,
  labels: optional(listOf(text), '`LABEL=VALUE`; absent if it has none'),
  /** Share of the ring. A member that is not an owner has 0. */
  share: { ...number, minimum: 0, maximum: 1 },
  self: flag,
  reachable: optional(flag, 'whether the peer that answers has a link to it'),
  slow: optional(flag, 'it hardly gets the CPU, so clients should ask other members'),
  restartUntilMs: optional(count, 'a restart is planned, and nothing is copied for it until then'),
  version: optional(text),
  startedAtMs: optional(count),
  capacityBytes: optional(count, 'bytes that its cache may use'),
  usedBytes: optional(count, 'bytes that its cache uses'),
  restEndpoint: optional(text, 'URL of its REST port'),
  s3Endpoint: optional(text, 'URL of its S3 port, if that is open'),
  s3Anonymous: optional(flag, 'whether that port takes unsigned requests'),
});

const guest = object({
  id: described(peerId, 'a new one at each start'),
  address: text,
  zone: text,
  labels: listOf(text, '`LABEL=VALUE`'),
  hostId: described(
    peerId,
    'its upstream member, from which it receives the changes of the cluster',
  ),
  self: flag,
  version: text,
  ...counts('startedAtMs', 'capacityBytes', 'usedBytes'),
  selectedBytes: described(
    count,
    'bytes of the files that loads have assigned to it, as far as it has listed them',
  ),
  keptBytes: described(count, 'the part of these that it has'),
  leftOutBytes: described(count, 'the part of these that it has no room for'),
  fault: optional(text, 'what is wrong with its cache, other than the size'),
  restEndpoint: optional(text, 'as of a member; only of the guest that answers'),
  s3Endpoint: optional(text),
  s3Anonymous: optional(flag),
});

/** The progress of one member in restoring placement after a change of the ring. */
const repair = object({
  id: peerId,
  /** The last epoch for which the member has checked all its files. Absent before the first check. */
  epoch: optional(epoch),
  /** True if nothing is left to do. */
  idle: flag,
  // Copies made since this repair began, and copies that are known to be missing still.
  ...counts('movedSegments', 'movedBytes', 'leftSegments', 'leftBytes'),
  /** Files in the member's catalogue that are not checked yet. */
  leftFiles: count,
  bytesPerSecond: count,
  /** Segments that no member has. The next read or load fetches them from the under store. */
  missingSegments: count,
  leftOutCopies: optional(count, 'copies that their owners have no room for; absent if none'),
  waitsForRoom: optional(flag, 'an owner has no room for data that has no other copy'),
});

/** `repair` and the optional lists cover the members that responded. */
export const cluster = named('Cluster', {
  clusterId: uuid<ClusterId>(),
  leaderId: optional(peerId),
  term,
  epoch,
  placement: optional(
    placement,
    'whether owners are the next peers on the ring, or spread over zones',
  ),
  ...counts('commitIndex', 'appliedIndex'),
  members: listOf(member),
  guests: optional(listOf(guest), 'peers without a vote and a share of the ring; absent if none'),
  repair: listOf(repair),
  /** Cache directories whose disk is too full for their configured size. */
  fullDisks: optional(listOf(object({ id: peerId, path: text, ...shortage }))),
  openRest: optional(
    listOf(peerId),
    'members at whose REST port other machines are admins without a token',
  ),
  snapshotsAtRisk: optional(
    listOf(
      object({ root: text, id: text, ...counts('fileCount', 'lostFiles', 'singleCopyFiles') }),
    ),
    'snapshots with files that no reachable peer has, or only one in place of several',
  ),
  keptPaths: optional(
    listOf(
      object({
        path: text,
        snapshot: described(text, 'its id'),
        pathState: choice(PATH_STATES),
        reason: optional(text),
        hasAllBytes: described(flag, 'true if the caches have each of its bytes'),
      }),
    ),
    'the states of the snapshots; absent without any, or without a leader',
  ),
  nextSnapshots: optional(
    listOf(
      object({
        path: text,
        command: optional(text, 'with the marker and the filters of the current snapshot'),
        obstacle: optional(text, 'why no load is advised'),
      }),
    ),
    'how each directory with a lost or short snapshot gets its next one; absent without any',
  ),
  unlistedSnapshots: optional(
    count,
    'beyond 512 snapshot directories: the older snapshots without a known fault, which `keptPaths` leaves out',
  ),
  failedLoads: optional(
    listOf(
      object({ path: text, text, isPublished: optional(flag, 'readers get an earlier snapshot') }),
    ),
    'loads of snapshots and of index files whose last job has failed; absent if there are none',
  ),
  /** `setting` is the key of an option, `mount PATH`, or `endpoint of PATH`. */
  differences: optional(
    listOf(
      object({ setting: text, values: listOf(object({ value: text, peers: listOf(peerId) })) }),
    ),
    'settings that are not the same on all members that answered',
  ),
  troubles: optional(
    listOf(object({ id: peerId, text })),
    'what does not work on a member or guest that still serves',
  ),
  ailments: optional(
    listOf(object({ id: peerId, kind: text, subject: text, text, remedy: text })),
    'disks, stores and peers that fail, hang or lag, with the kinds of the metric ringload_ailment',
  ),
  /** True if this peer could not confirm the state with a quorum. */
  stale: flag,
});

export const self = named('Self', {
  id: peerId,
  address: text,
  usage: object({
    ...counts('capacityBytes', 'usedBytes', 'segmentCount', 'leasedBytes', 'pinnedBytes'),
    ...counts('evictedSegmentCount', 'corruptSegmentCount'),
    directories: listOf(
      object({ path: text, state: choice(['ok', 'failed']), shortage: optional(object(shortage)) }),
    ),
  }),
  catalogCount: count,
});

export const caller = named('Caller', {
  name: described(text, 'of the principal'),
  hasToken: described(flag, 'false if the peer serves the caller without a token'),
  hasKey: optional(flag, 'only with `key`: whether the S3 port takes a key pair with that id'),
  role: described(choice(['read', 'load', 'admin']), 'the highest that it has on any path'),
  paths: optional(listOf(text), 'it may use only these, and what lies below them; absent: all'),
  loadPaths: optional(
    listOf(text),
    'it has the role `load` only on these, and `read` on its other paths; absent: `role` holds on all its paths',
  ),
  limits: optional(
    object({ maxKept: optional(count), maxJobs: optional(count), maxSchedules: optional(count) }),
  ),
});

export const restartPlanned = named('RestartPlanned', { withinMs: count });

export const transferred = named('Transferred', { to: peerId });
export const removed = named('Removed', { removed: peerId });

export const placementChange = named('PlacementChange', {
  before: placement,
  placement,
  zones: listOf(text, 'of the members on the ring; empty text for those without one'),
  segments: described(
    count,
    'copies that peers make from other peers, estimated from the metadata',
  ),
  bytes: described(count, 'bytes of these copies'),
  unanswered,
});

export const recoveryPlan = named('RecoveryPlan', {
  sourceId: described(peerId, 'the survivor whose state the cluster takes'),
  survivors: listOf(
    object({ id: peerId, address: text, lastIndex: described(count, 'last entry of its log') }),
  ),
  lost: listOf(
    object({ id: peerId, address: text, reason: described(text, 'why it counts as lost') }),
    'members that are removed permanently',
  ),
  kept: described(object(counts('mounts', 'rules', 'schedules', 'jobs')), 'what that state has'),
});

export const audit = named('Audit', {
  entries: listOf(
    object({
      atMs: described(count, 'milliseconds since 1970'),
      action: described(text as Schema<AuditAction>, AUDIT_ACTIONS.join(', ')),
      who: described(text, 'name of the principal, or anyone'),
      from: described(text, 'address of the client, or of its proxy'),
      subject: described(text, 'path, job or member that was changed'),
      details: optional(text),
      peer: described(peerId, 'the member that carried out the request'),
    }),
  ),
  unanswered,
});

const check = object({
  level: described(
    choice(['wrong', 'note', 'ok']),
    'wrong: it does not work; note: it could be better or safer',
  ),
  subject: described(text, 'what was checked, such as `disk` or `mount`'),
  text,
  remedy: optional(text, 'the setting or command that fixes it'),
  path: optional(path, 'the store that the check is about'),
  isHint: optional(flag, 'true for a note that asks for no action soon'),
});

export const checks = named('Checks', {
  atMs: described(count, 'by the clock of the peer that answers, since 1970'),
  cluster: listOf(check, 'about several peers, or all'),
  peers: listOf(object({ peerId, address: text, checks: listOf(check) })),
  unanswered,
});

export const faults = named('Faults', { faults: listOf(check) });

export const peerReport = named('PeerReport', {
  peerId,
  address: text,
  files: listOf(object({ name: text, text })),
});

const amounts = listOf(orNull(count));
const series = {
  readBytes: described(amounts, 'bytes that clients of the peer and of its guests read'),
  readRequests: described(amounts, 'segments that they read, or could not read'),
  cacheHits: described(amounts, 'segments that were found in a cache, of this or another peer'),
  cacheMisses: described(amounts, 'segments that were read from the under store'),
  storeRequests: described(amounts, 'requests to under stores'),
  storeBytes: described(amounts, 'bytes loaded from under stores'),
  loadedBytes: described(
    amounts,
    'bytes that came into the cache, from under stores and other peers',
  ),
};
export const HISTORY_SERIES = Object.keys(series) as readonly (keyof typeof series)[];

export const history = named('History', {
  stepMs: count,
  endsAtMs: described(count, 'end of the newest step, in milliseconds since 1970'),
  peers: listOf(
    object({
      peerId,
      address: text,
      series: described(
        object(series),
        'amounts per step, newest last; null where the amount is not known',
      ),
    }),
  ),
  unanswered,
});

const variable = optional(text, 'name of an environment variable of each peer');
const file = optional(text, 'path of a file on each peer');

const credentials = optional(
  object({
    kind: choice(['anonymous', 'env', 'file', 'env-token', 'file-token']),
    accessKeyIdName: variable,
    accessKeyIdPath: file,
    secretAccessKeyName: variable,
    secretAccessKeyPath: file,
    sessionTokenName: variable,
    sessionTokenPath: file,
    tokenName: variable,
    tokenPath: file,
  }),
  'where each peer finds the secrets of the store; without it the usual identity of that store is used',
);

/** Admits the values that any kind of store has for the setting. */
function settingSchema(name: string): Schema {
  const forms = settingsNamed(name);
  const description = [...new Set(forms.map((form) => form.description))].join('; or ');
  if (forms.every((form) => 'isFlag' in form)) return described(flag, description);
  if (!forms.every((form) => 'values' in form)) return described(text, description);
  return described(choice([...new Set(forms.flatMap(({ values }) => values))]), description);
}

function settingsOf(kinds: readonly StoreKind[]) {
  const names = inOrder(kinds.flatMap(settingNamesOf));
  const all = Object.fromEntries(names.map((name) => [name, optional(settingSchema(name))]));
  // The type names only the settings that code outside the stores reads.
  const typed = all as {
    [Name in 'endpoint' | 'responseChecksums' | 'writes' | 'bucket']: ReturnType<
      typeof optional<NonNullable<MountRecord[Name]>>
    >;
  };
  return { ...typed, credentials, freshness: optional(freshness) };
}

const settings = settingsOf(REMOTE_KINDS);
type Settings = typeof settings;

const changes = Object.fromEntries(
  Object.entries(object(settings).properties ?? {}).map(([name, schema]) => [
    name,
    optional(orNull(schema)),
  ]),
) as { [Name in keyof Settings]: ReturnType<typeof optional<ValueOf<Settings[Name]> | null>> };

export const mount = named('Mount', { path, ...settings });
export const mountChange = named(
  'MountChange',
  { path, ...changes },
  { description: 'settings that are not named stay as they are; null gives the default back' },
);

const waitingFor = listOf(
  peerId,
  'members that do not answer; the change is in force on all others',
);

const writes = optional(
  choice([...WRITES.values, 'through']),
  `${WRITES.description}. A store that an earlier release has added with \`through\` is read-only`,
);
const record = { path, ...settingsOf(STORE_KINDS), writes };

export const mountAnswer = named('MountAnswer', {
  mount: object(record),
  waitingFor,
  warning: optional(described(text, 'what readers see after a switch to or from `writes=live`')),
});
export const mountRemoved = named('MountRemoved', {
  removed: described(flag, 'false if the cluster had no such store'),
  waitingFor,
});

/** `configuration`: the settings come from the configuration of a peer. */
const source = choice(['cluster', 'configuration']);

export const mountAtPeer = object({
  id: peerId,
  source,
  /** Where the peer reaches the store. Absent for a directory. */
  endpoint: optional(text),
  /** Absent while the peer does not know yet. */
  reachable: optional(flag, 'whether the peer can use the store'),
  reason: optional(text, 'why it cannot'),
  bucket: optional(text, 'the name of the store at the S3 port of the peer'),
  base: optional(text, 'the path of a key of that bucket is this text and the key'),
  whyNoBucket: optional(text, 'why the store is not a bucket at the S3 port'),
});

export const mountList = named('MountList', {
  mounts: listOf(object({ ...record, source, peers: listOf(mountAtPeer) })),
  unanswered,
});

export const health = named('Health', { status: text });
export const readiness = named('Readiness', {
  status: text,
  check: text,
  reasons: listOf(text),
  warnings: listOf(text),
});
export const version = named('Version', { name: text, version: text });
