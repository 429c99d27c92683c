/** Checks the store of each mount: list it, read a piece of its first file, ask for a checksum. */
import { shell } from '../../base/text/shell.ts';
import { type Clock, withTimeout } from '../../base/clock.ts';
import { type ErrorCode, type RingloadError, toRingloadError } from '../../base/errors.ts';
import { formatSize, MIB } from '../../base/units.ts';
import { forEachAtOnce } from '../../base/limits/work-limit.ts';
import type { CheckResult } from '../../contract/values.ts';
import type { UfsObject, UnderStore, UnderStores } from '../../stores/under-store.ts';
import { haveExpired } from '../../load/job/retry-policy.ts';
import type { MountInForce } from '../mounts/live-mounts.ts';
import { note, ok, timed, wrong } from '../../findings/check.ts';
import { settingNamesOf } from '../../stores/settings.ts';
import { lackingRightText } from '../../stores/store-versions.ts';
import { kindOf } from '../../stores/table.ts';
import type { MountHealth } from '../mounts/mount-health.ts';

const MOUNT = 'mount';
const LISTED_MAX_COUNT = 20;
const READ_MAX_BYTES = 4 * MIB;
/** Mounts that are asked at the same time, and the time for each. */
const TURN_COUNT = 32;
const MOUNT_MAX_MS = 4000;
const SETBACK_MS = 60_000;
/** A read that takes longer is slow. */
const READ_SLOW_MS = 1000;
/** A store that has sent no byte for so long has stalled. */
const STALL_MS = 2000;
/** How a server without an index of its directories responds. */
const NO_INDEX: readonly ErrorCode[] = ['ufs_not_found', 'ufs_forbidden'];

export interface MountOptions {
  /** Only one byte is read. */
  readonly isLight?: boolean;
  readonly stores: UnderStores;
  /** Why the store of a mount could not be used lately; undefined if it could. */
  readonly knownReason: (mount: string) => string | undefined;
  /** What the store has done to requests in the last milliseconds. */
  readonly setbackOf: MountHealth['setbackOf'];
  /** With their settings. `ringload mount` does not change those of this peer's configuration. */
  readonly inForce: readonly MountInForce[];
  readonly clock: Clock;
}

export async function checkMounts(options: MountOptions): Promise<readonly CheckResult[]> {
  const { mounts } = options.stores;
  if (mounts.length === 0) {
    return [note(MOUNT, 'no store is configured', 'ringload mount add s3://bucket')];
  }
  const results: CheckResult[][] = [];
  await forEachAtOnce(mounts, TURN_COUNT, async (path, at) => {
    const checks = await checkMount(path, options);
    results[at] = checks.map((check) => ({ ...check, path }));
  });
  return results.flat();
}

/** A single probe passes where readers and loads are held back. */
export function checkSetbacks({ mounts }: UnderStores, health: MountHealth): CheckResult[] {
  return mounts.flatMap((path) => {
    const text = health.setbackOf(path, SETBACK_MS);
    return text
      ? { ...note(MOUNT, `${path}: as seen in the last minute, the store ${text}`), path }
      : [];
  });
}

async function checkMount(path: string, options: MountOptions): Promise<readonly CheckResult[]> {
  const { stores, knownReason, inForce, clock } = options;
  const progress: Progress = { step: 'list' };
  try {
    return await withTimeout(clock, MOUNT_MAX_MS, async (signal) => {
      const store = stores.storeOf(path);
      try {
        const maxBytes = options.isLight === true ? 1 : READ_MAX_BYTES;
        const results = await tryStore(path, { store, clock, progress, maxBytes }, signal);
        return [...(await checkConditions(path, store)), ...results];
      } catch (thrown) {
        throw signal.aborted ? (store.lackOfCredentials?.() ?? signal.reason) : thrown;
      }
    });
  } catch (thrown) {
    const error = toRingloadError(thrown);
    const isLate = error.code === 'deadline_exceeded';
    const { read } = progress;
    if (isLate && read && clock.nowMs() - read.lastMs < STALL_MS) return [slowStore(path, read)];
    const known = isLate ? knownReason(path) : undefined;
    const setback = isLate && known === undefined && options.setbackOf(path, SETBACK_MS);
    if (setback)
      return [wrong(MOUNT, `${path}: cannot ${progress.step} it in time: the store ${setback}`)];
    const isStalled = isLate && progress.step === 'read';
    const reason = isStalled
      ? 'it lists its files, but a read stalls or is very slow'
      : error.message;
    const mount = inForce.find((each) => each.path === path) ?? { path, source: 'configuration' };
    const remedy = remedyOf(error, mount, progress.step);
    // An error of credentials ends with its remedy.
    const cause = (known ?? reason).replace(`: ${remedy}`, '');
    const attempt = `cannot ${progress.step} `;
    const text = cause.startsWith(attempt) ? cause : `${attempt}it: ${cause}`;
    const result = wrong(MOUNT, `${path}: ${text}`, remedy);
    return [isLate && known === undefined ? timed(result) : result];
  }
}

/** It writes nothing, so it knows only what the store is, and what it has refused so far. */
async function checkConditions(path: string, store: UnderStore): Promise<CheckResult[]> {
  const doubt = await store.writer?.conditionDoubt?.();
  if (doubt === undefined) return [];
  const text = `${path}: ${doubt}. So the peer compares the version just before the write ends, and another write of that file can be lost between this comparison and the store's response`;
  return [note(MOUNT, text, 'let hosts that change the same file write through the same peer')];
}

/** What a read has received so far. */
interface Received {
  readonly bytes: number;
  readonly startedMs: number;
  readonly lastMs: number;
}

interface Progress {
  /** What is being tried, as a verb. */
  step: string;
  /** Absent before the first byte. */
  read?: Received;
}

interface Trial {
  readonly maxBytes: number;
  readonly store: UnderStore;
  readonly clock: Clock;
  readonly progress: Progress;
}

async function tryStore(
  path: string,
  trial: Trial,
  signal: AbortSignal,
): Promise<readonly CheckResult[]> {
  const { store, clock, progress } = trial;
  const startedMs = clock.nowMs();
  const kind = kindOf(path);
  await store.probe?.(signal);
  const page =
    kind?.hasNoListing?.(path) === true
      ? undefined
      : await store
          .list({ root: path, limit: LISTED_MAX_COUNT }, signal)
          .catch((thrown: unknown) => {
            if (kind?.listsPartly === true && NO_INDEX.includes(toRingloadError(thrown).code))
              return undefined;
            throw thrown;
          });
  if (!page) {
    const ms = (clock.nowMs() - startedMs).toFixed();
    return [ok(MOUNT, `${path}: responds in ${ms} ms; the store cannot be listed as a whole`)];
  }
  const { objects } = page;
  const listed = `${path}: lists in ${(clock.nowMs() - startedMs).toFixed()} ms`;
  const [object] = objects
    .filter(({ sizeBytes, refusal }) => sizeBytes > 0 && !refusal)
    .sort((one, other) => other.sizeBytes - one.sizeBytes);
  if (objects.length === 0 && kind?.isDirectory) {
    const remedy = 'check the path, and that its file system is mounted on this host';
    return [note(MOUNT, `${path}: the directory has no files`, remedy)];
  }
  if (!object) return [ok(MOUNT, `${listed}, has no file to read at its start`)];
  progress.step = 'read';
  const read = await readPiece(object, trial, signal);
  const text = `${listed}, ${readText(read)}`;
  const slow = read.lastMs - read.startedMs > READ_SLOW_MS ? [slowStore(path, read)] : [];
  const notes = [...slow, ...(await checkVersions(path, object, store, signal))];
  if (kind?.checksumAdvice === undefined) return [...notes, ok(MOUNT, text)];
  progress.step = 'ask for a checksum of';
  const checksum = await store.checksum(object, signal);
  if (checksum) return [...notes, ok(MOUNT, `${text}, has checksums (${checksum.algorithm})`)];
  const lack = `${path}: the store gives no checksum of ${object.path}, so damage in transit is not noticed`;
  return [...notes, note(MOUNT, lack, kind.checksumAdvice), ok(MOUNT, text)];
}

async function checkVersions(
  path: string,
  object: UfsObject,
  store: UnderStore,
  signal: AbortSignal,
): Promise<CheckResult[]> {
  const right = await store.lackingVersionRight?.(object.path, signal);
  if (right === undefined) return [];
  const text = `${path}: the bucket keeps versions, but ${lackingRightText(right)}. So a lost file cannot come back after the bucket has replaced it`;
  return [note(MOUNT, text, `grant ${right} to the identity used for the store`)];
}

async function readPiece(
  { path, version, sizeBytes }: UfsObject,
  { store, clock, progress, maxBytes }: Trial,
  signal: AbortSignal,
): Promise<Received> {
  const length = Math.min(sizeBytes, maxBytes);
  const range = { path, version, sizeBytes, offset: 0, length };
  const startedMs = clock.nowMs();
  let bytes = 0;
  for await (const chunk of store.readRange(range, signal)) {
    bytes += chunk.length;
    progress.read = { bytes, startedMs, lastMs: clock.nowMs() };
  }
  return { bytes, startedMs, lastMs: clock.nowMs() };
}

function readText({ bytes, startedMs, lastMs }: Received): string {
  const seconds = Math.max(1e-3, (lastMs - startedMs) / 1000);
  return `reads ${formatSize(bytes)} at ${formatSize(bytes / seconds)}/s`;
}

function slowStore(path: string, read: Received): CheckResult {
  const text = `${path}: the store works, but is slow: one request ${readText(read)}`;
  const remedy = 'check its bandwidth and what else uses it, and load data before it is read';
  return timed(note(MOUNT, text, remedy));
}

/** Undefined if the secrets of the mount are not in files, and the store has not called them expired. */
function renewalOf(error: RingloadError, { credentials }: MountInForce): string | undefined {
  if (error.code !== 'ufs_credentials') return undefined;
  const { kind, ...named } = credentials ?? { kind: 'anonymous' };
  const places = Object.values<string>(named).join(', ');
  if (kind.startsWith('file')) {
    return `write valid credentials into ${places} on every peer: they are read again without a restart`;
  }
  if (!haveExpired(error)) return undefined;
  return kind.startsWith('env')
    ? `give every peer valid credentials in ${places}, and restart it`
    : 'renew the credentials of every peer: files such as ~/.aws/credentials are read again, variables need a restart';
}

function remedyOf(error: RingloadError, mount: MountInForce, step: string): string {
  const { code, message } = error;
  const { path } = mount;
  const isOfCluster = mount.source === 'cluster';
  const set = (setting: string): string =>
    isOfCluster
      ? `${shell`ringload mount set ${path}`} ${setting}`
      : `restart the peer with ${setting} for this store in ufs.mounts`;
  if (code === 'ufs_changed' || (code === 'ufs_not_found' && step !== 'list')) {
    return 'the file changed during the check: run it again';
  }
  const { remedy } = error.details;
  if (typeof remedy === 'string') return remedy;
  const kind = kindOf(path);
  const advice = renewalOf(error, mount) ?? kind?.advice?.[code];
  if (advice !== undefined) return advice;
  if (!kind || kind.isDirectory)
    return 'check that its file system is mounted on this host and responds';
  const names = settingNamesOf(kind);
  switch (code) {
    case 'ufs_credentials':
      return kind.credentials?.one === undefined
        ? `${set('credentials=env:ID:SECRET')}, and these variables on every peer`
        : `${set('credentials=env:TOKEN')}, and this variable on every peer`;
    case 'config_invalid': {
      const named = names.findLast((name) => name in kind.settings && message.includes(name));
      const name = named ?? names.find((each) => each === 'endpoint');
      return name === undefined ? 'check the settings of the store' : set(`${name}=…`);
    }
    case 'ufs_forbidden':
      return `allow the identity used for the store to ${step === 'list' ? 'list' : 'read'} its files`;
    case 'ufs_not_found':
      return `check its name, or ${isOfCluster ? shell`ringload mount remove ${path}` : 'remove it from ufs.mounts'}`;
    case 'ufs_throttled':
      return 'the store limits requests: send fewer, or raise its limit';
    default: {
      const address =
        step === 'list' && names.includes('endpoint')
          ? `; if its address is wrong: ${set('endpoint=…')}`
          : '';
      return `check the store and the network to it${address}`;
    }
  }
}
