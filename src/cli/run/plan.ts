/** Checks the options of `run` before anything is started. */
import { readlinkSync, realpathSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { invalidArgument } from '../../base/errors.ts';
import { MIB } from '../../base/units.ts';
import { isAtOrBelow, parsePath } from '../../stores/path.ts';
import { kindOf } from '../../stores/table.ts';
import type { SubmitRequest } from '../../client/client.ts';
import { parseOwnLoad } from '../commands/loads/load-request.ts';
import { parseTimeoutMs } from '../context.ts';
import { CommandInput } from '../input.ts';
import { hubNameOf, isOfHub } from '../text/reader-addresses.ts';
import {
  checkClusterOptions,
  type ClusterPlan,
  clusterPlanOf,
  wantedPathOf,
  writtenPathOf,
} from './on-cluster/cluster-plan.ts';
import { ownCpus } from './hosts/cpus.ts';
import { type PlaceInJob, placeOf, reachablePlaceOf } from './hosts/place.ts';
import {
  isWritten,
  type NamedPath,
  loadedPathOf,
  namedPathOf,
  storesOf,
} from './own-cache/stores.ts';
import { isLocalLock } from '../snapshots/lock-source.ts';
import { checkLocks } from './locks.ts';

export interface Folder {
  readonly path: string;
  readonly mountpoint: string;
  readonly isWritten: boolean;
}

export interface Plan {
  readonly place: PlaceInJob;
  /** Present with `--cluster`: the job has no peer and no stores of its own. */
  readonly cluster?: ClusterPlan;
  /** As `serve --mount` takes them. */
  readonly stores: readonly string[];
  readonly load: SubmitRequest;
  /** Without `--cluster`: the paths of `load` that come from lock files. */
  readonly locks: readonly { readonly path: string; readonly from: string }[];
  readonly folders: readonly Folder[];
  /** The command's clients of the hub read through the peer. */
  readonly hasHub: boolean;
  /** Its own peers are on several hosts, and take only connections with TLS from the network. */
  readonly usesTls: boolean;
  /** Those of this task. */
  readonly cpus: string;
  readonly cacheDir: string | undefined;
  readonly cacheBytes: number | undefined;
  readonly logPauseMaxMs: number | undefined;
  readonly sharedDir: string;
  readonly startMaxMs: number;
  readonly isQuiet: boolean;
}

type Paths = readonly { readonly path: string }[];

export const CACHE_MIN_BYTES = 128 * MIB;

/** @throws invalid_argument, config_invalid */
export async function planOf(input: CommandInput, env: NodeJS.ProcessEnv): Promise<Plan> {
  const isCluster = input.flag('cluster');
  checkClusterOptions(input);
  const wanted = isCluster ? input.list('load').map(wantedPathOf) : undefined;
  const ownLoads = isCluster ? [] : input.list('load').map(loadedPathOf);
  const ownWrites = isCluster ? [] : input.list('write').map((it) => namedPathOf('--write', it));
  const locks = ownLoads.flatMap(({ path, from }) => (from === undefined ? [] : { path, from }));
  const storedLocks = locks.filter(({ from }) => !isLocalLock(from));
  const loads = wanted ?? ownLoads;
  const writes = isCluster ? input.list('write').map(writtenPathOf) : ownWrites;
  const paths = loads.map(({ path }) => path);
  if (paths.length === 0 && !(isCluster && writes.length > 0))
    throw invalidArgument('--load is missing: name the path that the job reads');
  const submit: SubmitRequest = paths.length === 0 ? {} : await loadOf(input, paths);
  checkSnapshots(ownLoads, ownWrites, submit.snapshot === true);
  const cacheBytes = input.bytes('cacheSize');
  if (cacheBytes !== undefined && cacheBytes < CACHE_MIN_BYTES) {
    throw invalidArgument(
      `--cache-size must be at least 128MiB, not '${input.text('cacheSize') ?? ''}'`,
    );
  }
  const cacheDir = input.text('cacheDir');
  if (cacheDir !== undefined && /=[\d.]+(?:[KMGT]i?B|%)$/.test(cacheDir)) {
    throw invalidArgument(`--cache-dir '${cacheDir}' takes only a directory: use --cache-size`);
  }
  const pause = input.text('maxLogPause');
  if (pause !== undefined && input.list('writeMount').length === 0)
    throw invalidArgument('--max-log-pause needs --write-mount');
  const place = isCluster ? placeOf(input, env) : await reachablePlaceOf(input, env);
  const plan = {
    place,
    ...(wanted && { cluster: await clusterPlanOf(input, env, wanted) }),
    stores: storesOf(
      [...ownLoads, ...ownWrites, ...storedLocks.map(({ from }) => namedPathOf('--load', from))],
      input.flag('hub') && !isCluster,
    ),
    load: submit,
    locks,
    folders: foldersOf(input, loads, writes),
    hasHub: input.flag('hub'),
    usesTls: !isCluster && place.hostCount > 1 && !input.flag('unencrypted'),
    cpus: ownCpus(),
    cacheDir: cacheDir === undefined ? undefined : folderOf('--cache-dir', cacheDir),
    cacheBytes,
    logPauseMaxMs: pause === undefined ? pause : parseTimeoutMs('--max-log-pause', pause),
    sharedDir: folderOf('--shared-dir', input.text('sharedDir') ?? homedir()),
    startMaxMs: parseTimeoutMs('--start-timeout', input.text('startTimeout') ?? '5m'),
    isQuiet: input.flag('quiet'),
  };
  checkFolders(plan, paths);
  // Only the first host of a job with peers of its own reads the files.
  if (isCluster || plan.place.hostIndex === 0) await checkLocks(loads);
  return plan;
}

async function loadOf(input: CommandInput, paths: readonly string[]): Promise<SubmitRequest> {
  const options = { ...Object.fromEntries(input.entries()), segmented: true };
  return (await parseOwnLoad(new CommandInput(paths, options))).submit;
}

/** A folder must hide nothing that the job needs, and a load must not read what the job makes. */
function checkFolders(
  { folders, cacheDir, sharedDir, place, cluster }: Plan,
  paths: readonly string[],
): void {
  const directories = (flag: string, all: readonly string[]): string[][] =>
    all.flatMap((path) => (kindOf(path)?.isDirectory ? [[flag, `/${parsePath(path).key}`]] : []));
  const own = [
    ['TMPDIR', tmpdir()],
    ...(cacheDir === undefined ? [] : [['--cache-dir', cacheDir]]),
  ];
  const mounts = folders.map((folder) => [flagOf(folder), folder.mountpoint]);
  const loads = directories('--load', paths);
  const writes = directories('--write', writtenIn(folders));
  const refuse = (outer: string[][], inner: string[][], consequence: string): void => {
    for (const [name, folder = ''] of outer) {
      const found = inner.find(([, path = '']) =>
        isInside(withoutLinks(folder), withoutLinks(path)),
      );
      if (found)
        throw invalidArgument(
          `${name} ${folder} would ${consequence} ${found.join(' ')}: name directories that lie apart`,
        );
    }
  };
  const shared = place.hostCount > 1 && !cluster ? [['--shared-dir', sharedDir]] : [];
  refuse(
    mounts,
    [...own, ...shared, ...loads, ...writes, ['the working directory', process.cwd()]],
    'hide',
  );
  refuse(loads, [...own, ...mounts], 'include');
}

/** Its end may be missing, or be a mount that hangs. */
function withoutLinks(path: string): string {
  if (path === dirname(path)) return path;
  const own = join(withoutLinks(dirname(path)), basename(path));
  try {
    readlinkSync(own);
    return realpathSync(own);
  } catch {
    return own;
  }
}

/** The other terms are named as their options are. */
const TERM_FLAGS: Readonly<Record<string, string>> = {
  written: '--write',
  hasHub: '--hub',
  isUnencrypted: '--unencrypted',
  cluster: '--load',
  mountpoints: '--mount or --write-mount',
};

/** What all hosts of a job must have in common, in words. The tasks of one host share more. */
export function termsOf(plan: Plan, among: 'hosts' | 'tasks'): string {
  const { load, locks, stores, folders, hasHub, usesTls, cluster } = plan;
  const common = {
    ...load,
    written: writtenIn(folders),
    hasHub,
    isUnencrypted: !usesTls,
    cluster: cluster?.paths,
    ...(locks.length > 0 && { locks }),
  };
  const mountpoints = folders.map(({ mountpoint }) => mountpoint);
  return JSON.stringify(among === 'hosts' ? common : { ...common, stores, mountpoints });
}

function writtenIn(folders: readonly Folder[]): string[] {
  return folders.flatMap(({ path, isWritten }) => (isWritten ? path : []));
}

/** @throws invalid_argument */
export function requireSameTerms(terms: readonly string[], among: 'hosts' | 'tasks'): void {
  const [first, other] = new Set(terms);
  if (other === undefined) return;
  const [one, another] = [first, other].map(
    (text) => JSON.parse(text ?? '') as Record<string, unknown>,
  );
  const differences = Object.keys({ ...one, ...another }).flatMap((key) => {
    const [a, b] = [one, another].map((it) => JSON.stringify(it?.[key] ?? null));
    return a === b ? [] : `${TERM_FLAGS[key] ?? key} (${a} and ${b})`;
  });
  const own = one?.['cluster'] ? 'mounts' : 'a cache';
  throw invalidArgument(
    `the ${among} of a job need the same options, but they differ in ${differences.join(', ')}; --alone gives each ${own} of its own`,
  );
}

/** A snapshot's root shows what is written there, and may ask the store whether something was. */
function checkSnapshots(
  loads: readonly NamedPath[],
  writes: readonly NamedPath[],
  areAll: boolean,
): void {
  for (const { path } of [...loads, ...writes].filter(isWritten)) {
    const root = loads.find((each) => (areAll || each.from) && isAtOrBelow(each.path, path));
    if (!root) continue;
    throw invalidArgument(
      `${root.from ? 'from=' : '--snapshot'} keeps ${root.path} as it was loaded, so ${path} cannot take writes: write to a path outside it`,
    );
  }
}

function foldersOf(input: CommandInput, loads: Paths, writes: Paths): Folder[] {
  const [read, written] = [input.list('mount'), input.list('writeMount')];
  if (read.length > 0 && read.length !== loads.length) {
    const counts = `${loads.length} --load and ${read.length} --mount`;
    throw invalidArgument(`there are ${counts}: give one --mount for each --load, or none`);
  }
  if (written.length !== writes.length) {
    const counts = `${writes.length} --write and ${written.length} --write-mount`;
    throw invalidArgument(`there are ${counts}: give one --write-mount for each --write`);
  }
  const pair = (typed: readonly string[], named: Paths, isWritten: boolean) =>
    typed.map((folder, index) => ({
      path: named[index]?.path ?? '',
      mountpoint: folderOf(flagOf({ isWritten }), folder),
      isWritten,
    }));
  return [...pair(read, loads, false), ...pair(written, writes, true)];
}

/** The option that has named the folder. */
export function flagOf({ isWritten }: Pick<Folder, 'isWritten'>): string {
  return isWritten ? '--write-mount' : '--mount';
}

/** Whether the job's own peers make a snapshot. */
export function makesSnapshot({ load, locks }: Plan): boolean {
  return load.snapshot === true || locks.length > 0;
}

/** The loaded paths that the job's own peers serve to the hub's clients. One of the hub keeps its name. */
export function ownRepositoriesOf({ hasHub, load }: Plan): string[] {
  const paths = hasHub ? (load.paths ?? [load.path ?? []].flat()) : [];
  const ofHub = paths.flatMap((path) => hubNameOf(path) ?? []);
  return paths.filter((path) => !isOfHub(path) && !ofHub.some((name) => path.endsWith(`/${name}`)));
}

export function hasWrites({ folders }: Plan): boolean {
  return folders.some(({ isWritten }) => isWritten);
}

function folderOf(flag: string, typed: string): string {
  if (typed === '') throw invalidArgument(`${flag} is empty: name a directory`);
  return resolve(typed);
}

export function isInside(folder: string, path: string): boolean {
  return folder === '/' || `${path}/`.startsWith(`${folder}/`);
}
