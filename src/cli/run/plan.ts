/** Checks the options of `run` before anything is started. */
import { readlinkSync, realpathSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { invalidArgument } from '../../base/errors.ts';
import { MIB } from '../../base/units.ts';
import { parseMount, splitMount } from '../../admin/config/schema/list-items.ts';
import { mount } from '../../admin/config/schema/mount.ts';
import { canonicalRoot, quoted } from '../../load/job/spec/canonical-path.ts';
import { parsePath } from '../../stores/path.ts';
import { kindOf } from '../../stores/table.ts';
import type { SubmitRequest } from '../../client/client.ts';
import { parseOwnLoad } from '../commands/loads/load-request.ts';
import { parseTimeoutMs } from '../context.ts';
import { CommandInput } from '../input.ts';
import { type Place, placeOf } from './place.ts';

export interface Plan {
  readonly place: Place;
  /** As `serve --mount` takes them. */
  readonly stores: readonly string[];
  readonly load: SubmitRequest;
  readonly folders: readonly { readonly path: string; readonly mountpoint: string }[];
  readonly cacheDir: string | undefined;
  readonly cacheBytes: number | undefined;
  readonly sharedDir: string;
  readonly startMaxMs: number;
  readonly isQuiet: boolean;
}

export const CACHE_MIN_BYTES = 128 * MIB;

/** @throws invalid_argument, config_invalid */
export async function planOf(input: CommandInput, env: NodeJS.ProcessEnv): Promise<Plan> {
  const loads = input.list('load').map((text) => {
    const [typed, ...settings] = splitMount(text);
    const path = canonicalRoot(typed);
    // A mount of the hub names no revision.
    const root = kindOf(path)?.revisionOf?.(path)?.plain ?? path;
    const store = [root, ...settings].join(',');
    const [fault] = mount.safeParse(parseMount(store)).error?.issues ?? [];
    if (fault)
      throw invalidArgument(`--load ${quoted(path)}: ${fault.path.join('.')}: ${fault.message}`);
    return { path, store };
  });
  const paths = loads.map(({ path }) => path);
  if (paths.length === 0)
    throw invalidArgument('--load is missing: name the path that the job reads');
  const { submit } = await parseOwnLoad(
    new CommandInput(paths, { ...Object.fromEntries(input.entries()), segmented: true }),
  );
  const cacheBytes = input.bytes('cacheSize');
  if (cacheBytes !== undefined && cacheBytes < CACHE_MIN_BYTES) {
    throw invalidArgument(
      `--cache-size must be at least 128MiB, not '${input.text('cacheSize') ?? ''}'`,
    );
  }
  const cacheDir = input.text('cacheDir');
  const plan = {
    place: placeOf(input, env),
    stores: [...new Set(loads.map(({ store }) => store))],
    load: submit,
    folders: foldersOf(paths, input.list('mount')),
    cacheDir: cacheDir === undefined ? undefined : folderOf('--cache-dir', cacheDir),
    cacheBytes,
    sharedDir: folderOf('--shared-dir', input.text('sharedDir') ?? homedir()),
    startMaxMs: parseTimeoutMs('--start-timeout', input.text('startTimeout') ?? '5m'),
    isQuiet: input.flag('quiet'),
  };
  checkFolders(plan, paths);
  return plan;
}

/** A folder must hide nothing that the job needs, and a load must not read what the job makes. */
function checkFolders(
  { folders, cacheDir, sharedDir, place }: Plan,
  paths: readonly string[],
): void {
  const sources = paths.flatMap((path) =>
    kindOf(path)?.isDirectory ? `/${parsePath(path).key}` : [],
  );
  const own = [
    ['TMPDIR', tmpdir()],
    ...(cacheDir === undefined ? [] : [['--cache-dir', cacheDir]]),
  ];
  const mounts = folders.map(({ mountpoint }) => ['--mount', mountpoint]);
  const loads = sources.map((source) => ['--load', source]);
  const refuse = (outer: string[][], inner: string[][], consequence: string): void => {
    for (const [name, folder = ''] of outer) {
      const found = inner.find(([, path = '']) =>
        isInside(withoutLinks(folder), withoutLinks(path)),
      );
      if (found)
        throw invalidArgument(
          `${name} ${folder} would ${consequence} ${found.join(' ')}: name folders that lie apart`,
        );
    }
  };
  const shared = place.hostCount > 1 ? [['--shared-dir', sharedDir]] : [];
  refuse(mounts, [...own, ...shared, ...loads, ['the working directory', process.cwd()]], 'hide');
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

/** What all hosts of a job must have in common, in words. The tasks of one host share more. */
export function termsOf({ load, stores, folders }: Plan, among: 'hosts' | 'tasks'): string {
  const mountpoints = folders.map(({ mountpoint }) => mountpoint);
  return JSON.stringify(among === 'hosts' ? load : { ...load, stores, mountpoints });
}

/** @throws invalid_argument */
export function requireSameTerms(terms: readonly string[], among: 'hosts' | 'tasks'): void {
  const [first, other] = new Set(terms);
  if (other === undefined) return;
  throw invalidArgument(
    `the ${among} of a job need the same options, but one has ${first} and another ${other}; --alone gives each a cache of its own`,
  );
}

function foldersOf(paths: readonly string[], typed: readonly string[]): Plan['folders'] {
  if (typed.length > 0 && typed.length !== paths.length) {
    const counts = `${paths.length} --load and ${typed.length} --mount`;
    throw invalidArgument(`there are ${counts}: give one --mount for each --load, or none`);
  }
  return typed.map((folder, index) => ({
    path: paths[index] ?? '',
    mountpoint: folderOf('--mount', folder),
  }));
}

function folderOf(flag: string, typed: string): string {
  if (typed === '') throw invalidArgument(`${flag} is empty: name a folder`);
  return resolve(typed);
}

export function isInside(folder: string, path: string): boolean {
  return folder === '/' || `${path}/`.startsWith(`${folder}/`);
}
