/** `fuse mount`, `fuse status` and `fuse unmount`, and the other ways in which a mount starts the program. */
import { readerTable } from '../text/reader-text.ts';
import type { ReaderRow } from '../../base/waits/reader-rows.ts';
import { mkdir } from 'node:fs/promises';
import { diskSpace } from '../../base/io/disk-space.ts';
import { accessSync, constants } from 'node:fs';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import {
  checkAddressSpace,
  memoryLimit,
  usableCpuCount,
} from '../../base/limits/process-limits.ts';
import { invalidArgument, RingloadError, toRingloadError } from '../../base/errors.ts';
import { silentLogger } from '../../base/logger.ts';
import { snapshotPlaceOf } from '../../base/model/snapshots/snapshot-path.ts';
import { MIB } from '../../base/units.ts';
import { retried } from '../../client/retried.ts';
import type { FuseMountStatus } from '../../fuse/control.ts';
import type { DaemonOrder, KeeperOrder, FuseSettings, WriteSettings } from '../../fuse/settings.ts';
import { canonicalRoot } from '../../load/job/spec/canonical-path.ts';
import { type CliContext, parseTimeoutMs } from '../context.ts';
import {
  formatCount,
  formatSize,
  plural,
  printable,
  systemWords,
  tableLines,
} from '../text/format.ts';
import type { CommandInput } from '../input.ts';
import { ageWarning } from '../../cluster/state/release-age.ts';
import { printWarnings } from '../text/warn.ts';
import { packageVersion } from './version.ts';
import { writeProbeIn } from '../../base/model/write-probe.ts';
import { wrongSpelling } from '../snapshots/snapshot-names.ts';

const TIMEOUT_DEFAULT_MS = 30_000;
/** A failed checkpoint ends a job, so a mount with `--write` waits out an outage. */
const WRITE_TIMEOUT_DEFAULT_MS = 15 * 60_000;
const ID_BOUNDS = { min: 0, max: 2 ** 32 - 2 };
/** Options of `mount` and systemd that mean nothing to the daemon. */
const GENERIC_OPTION =
  /^(?:defaults|default_permissions|r[ow]|_netdev|nofail|users?|(?:no)?owner|group|async|(?:no)?(?:auto|dev|suid|exec|(?:dir|rel|strict)?atime|lazytime)|x-.*|comment=.*)$/;
/** `ro` overrules them. */
const WRITE_OPTION = /^(?:write|keep[_-]written|(?:spool[_-](?:dir|size)|max[_-]log[_-]pause)=.*)$/;

const control = () => import('../../fuse/control.ts');

export async function runMount(context: CliContext, input: CommandInput): Promise<number> {
  checkAddressSpace('a FUSE mount');
  const { mountpointOf, prepareMountpoint } = await control();
  const settings = await settingsOf(context, input, mountpointOf(input.argument(1)));
  const id = input.text('snapshot');
  if (id !== undefined && settings.write) {
    throw invalidArgument('--snapshot and --write exclude each other: a snapshot is read-only');
  }
  if (!input.flag('cover')) await prepareMountpoint(settings.mountpoint);
  if (input.flag('awaitPeer')) await awaitPeer(context, settings);
  if (id === undefined) return startMount(context, input, settings);
  const { takeHold, releaseHold } = await import('../../fuse/hold.ts');
  const held = await takeHold(await context.connect(), settings, id);
  return startMount(context, input, held).catch(async (thrown: unknown) => {
    await releaseHold(held);
    throw thrown;
  });
}

/** At boot, the peer of this host may start after the mount. The next request reports a lasting failure. */
async function awaitPeer(context: CliContext, { path, timeoutMs }: FuseSettings): Promise<void> {
  const client = await context.connect();
  const ask = () => client.listFiles({ root: path, limit: 1 });
  await retried(performance.now() + timeoutMs, silentLogger, ask).catch(() => undefined);
}

async function startMount(
  context: CliContext,
  input: CommandInput,
  settings: FuseSettings,
): Promise<number> {
  const { mountInBackground, keep } = await control();
  const { path, mountpoint } = settings;
  await checkDirectory(context, input, path);
  if (settings.write) await checkWritable(context, path);
  if (!input.flag('cover')) {
    await mkdir(mountpoint, { recursive: true }).catch((cause: unknown) => {
      throw invalidArgument(`create ${mountpoint}: ${systemWords(cause)}`, { cause });
    });
  }
  // From here on, signals are the keeper's.
  context.release();
  const print = (pid: number): Promise<void> =>
    context.print({ path, mountpoint, pid }, () => [printable(`${path} is at ${mountpoint}`)]);
  if (input.flag('foreground')) await keep(settings, () => void print(process.pid).catch(() => 0));
  else {
    const state = context.env['XDG_STATE_HOME'] ?? join(homedir(), '.local/state');
    const logFile = settings.logFile ?? join(state, 'ringload/fuse.log');
    await print(await mountInBackground(settings, logFile));
  }
  return 0;
}

async function settingsOf(
  context: CliContext,
  input: CommandInput,
  mountpoint: string,
): Promise<FuseSettings> {
  const absolute = (file: string | undefined) => (file === undefined ? undefined : resolve(file));
  const { peers, token, caFile, timeoutMs } = await context.access();
  const write = await writeSettingsOf(input, input.text('stateDir') ?? '/var/tmp');
  return {
    path: canonicalRoot(input.argument(0)),
    mountpoint,
    peers,
    token,
    tokenFile: absolute(input.text('tokenFile')),
    caFile: absolute(caFile),
    timeoutMs: timeoutMs ?? TIMEOUT_DEFAULT_MS,
    refreshMs: parseTimeoutMs('--refresh', input.text('refresh') ?? '1m'),
    readAheadBytes: input.bytes('readAhead') ?? defaultReadAheadBytes(),
    // Slurm kills the whole cgroup of a step, and drains a node on which a thread stays.
    ...(context.env['SLURM_JOB_ID'] && { isKilledAtOnce: true }),
    allowOther: input.flag('allowOther'),
    ...(input.flag('noexec') && { isNoExec: true }),
    uid: input.integer('uid', ID_BOUNDS) ?? process.getuid?.() ?? 0,
    gid: input.integer('gid', ID_BOUNDS) ?? process.getgid?.() ?? 0,
    fileMode: modeOf('--file-mode', input.text('fileMode')),
    dirMode: modeOf('--dir-mode', input.text('dirMode')),
    stateDir: resolve(input.text('stateDir') ?? '/var/tmp'),
    logFile: absolute(input.text('logFile')),
    write: write && { ...write, waitMs: timeoutMs ?? WRITE_TIMEOUT_DEFAULT_MS },
  };
}

function modeOf(flag: string, typed: string | undefined): number | undefined {
  if (typed === undefined) return undefined;
  if (/^0?[0-7]{3}$/.test(typed)) return parseInt(typed, 8);
  throw invalidArgument(`${flag} ${printable(typed)}: must be three octal digits, such as 755`);
}

async function writeSettingsOf(
  input: CommandInput,
  stateDir: string,
): Promise<WriteSettings | undefined> {
  const [folder, bytes] = [input.text('spoolDir'), input.bytes('spoolSize')];
  const keepsWritten = input.flag('keepWritten');
  const pause = input.text('maxLogPause');
  const logPauseMaxMs = pause === undefined ? pause : parseTimeoutMs('--max-log-pause', pause);
  if (!input.flag('write')) {
    if (pause !== undefined) throw invalidArgument('--max-log-pause needs --write');
    if (folder === undefined && bytes === undefined && !keepsWritten) return undefined;
    throw invalidArgument('--keep-written, --spool-dir and --spool-size need --write');
  }
  if (bytes === 0) throw invalidArgument('--spool-size 0: must be at least 1 byte');
  const spoolDir = resolve(folder ?? stateDir);
  try {
    accessSync(`${spoolDir}/`, constants.W_OK);
    const spoolBytes = bytes ?? Math.floor((await diskSpace(spoolDir)).freeBytes / 2);
    return { spoolDir, spoolBytes, keepsWritten, logPauseMaxMs, isForAll: input.flag('anyWriter') };
  } catch (cause) {
    const message = `the spool: ${(cause as Error).message}; name another directory with --spool-dir`;
    throw invalidArgument(message, { cause });
  }
}

/** A mistake in the path or the token is reported here, and not as an error of every later request. */
async function checkDirectory(
  context: CliContext,
  input: CommandInput,
  path: string,
): Promise<void> {
  const client = await context.connect();
  // Loaded directories below it can be read while the store is away.
  const { hasCachedBelow } = await import('../../fuse/nodes/name-search.ts');
  const cached = await hasCachedBelow(client, path).catch(() => undefined);
  if (cached === true) return;
  const { files, directories } = await client
    .children({ path, limit: 2 })
    .catch((cause: unknown) => {
      if (cached === undefined || 'httpStatus' in toRingloadError(cause).details) throw cause;
      const message = `the store of ${path} does not respond, and nothing of it is cached: see ringload mount list`;
      throw new RingloadError('ufs_unavailable', message, { cause });
    });
  if (files.length + directories.length > 0) return;
  if (await client.stat(path).catch(() => undefined)) {
    throw invalidArgument(`${path} is a file: mount the directory above it`);
  }
  const wrong = await wrongSpelling(context, input);
  if (wrong) throw wrong;
  if (input.flag('needsFiles')) throw new RingloadError('ufs_not_found', `${path} has no files`);
  // A snapshot never gains files.
  const place = snapshotPlaceOf(path);
  const lack = place
    ? `snapshot ${place.id} has no files in ${place.livePath}`
    : `${path} has no files yet`;
  context.terminal.message(printable(`ringload: ${lack}, so the mount is empty`));
}

async function checkWritable(context: CliContext, path: string): Promise<void> {
  const probe = writeProbeIn(path);
  await (await context.connect()).checkWrite(probe).catch((cause: unknown) => {
    const { code, message, details } = toRingloadError(cause);
    throw new RingloadError(code, `cannot write: ${message.replaceAll(probe, path)}`, {
      cause,
      details,
    });
  });
}

export async function runStatus(context: CliContext, input: CommandInput): Promise<number> {
  const { mountpointOf, notMounted, statusOfFuseMounts, waitsOf } = await control();
  const [mountpoint] = input.args.map(mountpointOf);
  const mounts = await Promise.all(
    (await statusOfFuseMounts(mountpoint)).map(async (mount) => ({
      ...mount,
      reader: (await waitsOf(mount))?.reader,
    })),
  );
  if (mountpoint !== undefined && mounts.length === 0) throw notMounted(mountpoint);
  await context.print({ mounts }, () => (mounts.length > 0 ? linesOf(mounts) : ['no FUSE mounts']));
  for (const mount of mounts) {
    const warning =
      'version' in mount && ageWarning(`the mount ${mount.mountpoint}`, mount.version);
    if (warning) printWarnings(context.terminal, warning);
  }
  return mounts.every(({ state }) => state === 'connected' || state === 'forbidden') ? 0 : 1;
}

function linesOf(
  mounts: readonly (FuseMountStatus & { reader: ReaderRow | undefined })[],
): string[] {
  const columns = ['DIRECTORY', 'PATH', 'STATE', '>PEERS', '>READ', '>ERRORS', '>RESTARTS', '>PID'];
  const rows = mounts.map((mount) => {
    const head = [printable(mount.mountpoint), printable(mount.path), mount.state];
    if (!('counters' in mount)) return head;
    const { peers, counters, restarts, pid } = mount;
    const reachedCount = peers.filter(({ isReachable }) => isReachable).length;
    return [
      ...head,
      `${mount.state === 'connected' ? reachedCount : '?'}/${peers.length}`,
      formatSize(counters.fetchedBytes),
      formatCount(counters.failedRequests),
      formatCount(restarts),
      String(pid ?? '-'),
    ];
  });
  const errors = mounts.flatMap((mount) =>
    'lastError' in mount
      ? [printable(`last error at ${mount.mountpoint}: ${mount.lastError.message}`)]
      : [],
  );
  const cutOff = mounts
    .filter((mount) => 'isCutOff' in mount)
    .map(({ mountpoint }) =>
      printable(`the peer of ${mountpoint} is cut off: files may be out of date`),
    );
  const waiting = mounts
    .filter(({ state }) => state === 'waiting')
    .map(({ mountpoint }) =>
      printable(
        `${mountpoint} responds, but a program that creates, renames or removes a file in it waits for the store or the peers: see ringload top`,
      ),
    );
  const readers = mounts.flatMap(({ mountpoint: name, reader }) =>
    reader && reader.cause !== 'idle' ? { ...reader, name } : [],
  );
  return [
    ...tableLines(columns, rows),
    ...cutOff,
    ...waiting,
    ...errors,
    ...unstoredOf(mounts).map((it) => printable(it)),
    ...(readers.length > 0 ? ['', ...readerTable(readers, 'DIRECTORY')] : []),
    ...readers.map(({ sentence }) => printable(sentence)),
  ];
}

function unstoredOf(mounts: readonly FuseMountStatus[]): string[] {
  return mounts.flatMap((mount) => {
    const [path, ...more] = ('counters' in mount && mount.unstored) || [];
    const others = more.length > 0 ? ` and of ${plural(more.length, 'other file')}` : '';
    return path === undefined ? [] : `the output of ${path}${others} is not stored yet`;
  });
}

export async function runUnmount(context: CliContext, input: CommandInput): Promise<number> {
  const { mountpointOf, statusOfFuseMounts, unmount } = await control();
  const mountpoint = mountpointOf(input.argument(0));
  const how = { isLazy: input.flag('lazy'), isForced: input.flag('force') };
  const [unstored] =
    how.isLazy || how.isForced ? [] : unstoredOf(await statusOfFuseMounts(mountpoint));
  if (unstored !== undefined) {
    throw new RingloadError('conflict', `${unstored}: wait for the store, or use --lazy`);
  }
  unmount(mountpoint, how);
  await context.print({ mountpoint }, () => [printable(`unmounted ${mountpoint}`)]);
  return 0;
}

/** `ringload fuse run keeper|daemon|watchdog`: a process of a mount. Its parent sends the settings. */
export async function runRole(role: string | undefined): Promise<void> {
  if (role === 'watchdog') return (await control()).runWatchdog();
  if (!process.send) throw new RingloadError('invalid_argument', 'use ringload fuse mount');
  const order = await new Promise((resolve) => process.once('message', resolve));
  if (role === 'keeper') await (await control()).runKeeper(order as KeeperOrder);
  else {
    const { runDaemon } = await import('../../fuse/daemon.ts');
    await runDaemon(order as DaemonOrder, await packageVersion());
  }
}

/**
 * For a line of the type `fuse.ringload` in `/etc/fstab`, `mount` runs `ringload PATH FOLDER -o OPTIONS`.
 * Each option is a flag of `fuse mount`; `peer` may be repeated.
 */
export function wordsOfFstab([path = '', folder = '', , list = '']: readonly string[]): string[] {
  const all = list.split(',').filter(Boolean);
  if (all.includes('remount')) {
    throw invalidArgument('remount: a mount keeps its options; unmount it, and mount it again');
  }
  const isReadOnly = all.findLast((option) => /^r[ow]$/.test(option)) === 'ro';
  const options = all.filter(
    (option) => !GENERIC_OPTION.test(option) && !(isReadOnly && WRITE_OPTION.test(option)),
  );
  const isPeer = (option: string): boolean => option.startsWith('peer=');
  const peers = options.filter(isPeer).map((option) => option.slice('peer='.length));
  const flags = options
    .filter((option) => !isPeer(option))
    .map((option) => `--${option.replace(/^[^=]+/, (name) => name.replaceAll('_', '-'))}`);
  if (all.findLast((option) => /^(?:no)?exec$/.test(option)) === 'noexec') flags.push('--noexec');
  if (peers.length > 0) flags.push(`--peer=${peers.join(',')}`);
  return ['fuse', 'mount', path, folder, '--await-peer', ...flags];
}

/** Hosts with more cores have faster links. */
function defaultReadAheadBytes(): number {
  return (
    MIB * Math.max(128, Math.min(1024, 16 * usableCpuCount(), Math.floor(memoryLimit() / MIB / 32)))
  );
}
