/**
 * The mounts of a job's peers, from the paths of `--load` and `--write`.
 *
 * Each path is a mount, and so is its bucket. What one path says about the bucket, such as its endpoint,
 * holds for all of these. Paths that contradict each other may lie in two stores, and share nothing.
 */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { invalidArgument } from '../../../base/errors.ts';
import { parseMount, splitMount } from '../../../admin/config/schema/list-items.ts';
import { mount } from '../../../admin/config/schema/mount.ts';
import { canonicalRoot, quoted } from '../../../load/job/spec/canonical-path.ts';
import { parsePath } from '../../../stores/path.ts';
import { kindOf } from '../../../stores/table.ts';
import { isOfHub, WHOLE_HUB } from '../../text/reader-addresses.ts';
import { splitLock } from '../locks.ts';
import { snapshotPlaceOf } from '../../../base/model/snapshots/snapshot-path.ts';

export interface NamedPath {
  readonly path: string;
  /** The path of its mount. */
  readonly root: string;
  /** Each is `key=value`. */
  readonly settings: readonly string[];
  /** Its lock file. */
  readonly from?: string;
}

const LIVE = 'writes=live';
const OLD_VERSIONS = 'oldVersions=load';
/** These describe a path, and not the way to its store. */
const OF_ONE_PATH = /^(?:writes|bucket)=/;

/** @throws invalid_argument, config_invalid */
export function namedPathOf(flag: '--load' | '--write', text: string): NamedPath {
  const [typed, ...given] = splitMount(text);
  // The refusal of an absolute path tells how a directory is written.
  const path = canonicalRoot(!typed.includes('://') && existsSync(typed) ? resolve(typed) : typed);
  const kind = kindOf(path);
  if (flag === '--write' && kind && !('writes' in kind.settings)) {
    throw invalidArgument(`--write ${quoted(path)}: ${kind.title} takes no writes`);
  }
  // A mount of the hub names no revision.
  const root = kind?.revisionOf?.(path)?.plain ?? path;
  // The schema refuses that value, and names the upgrade step.
  const isWrite = flag === '--write' && !given.includes('writes=through');
  const settings = isWrite ? [...new Set([...given, LIVE])] : given;
  const [fault] = mount.safeParse(parseMount([root, ...settings].join(','))).error?.issues ?? [];
  if (!fault) return { path, root, settings };
  throw invalidArgument(`${flag} ${quoted(path)}: ${fault.path.join('.')}: ${fault.message}`);
}

export function isWritten({ settings }: NamedPath): boolean {
  return settings.includes(LIVE);
}

/** A `--load`. The job has its user's credentials, so it may fetch all old versions that these may. */
export function loadedPathOf(text: string): NamedPath {
  const { rest, from } = splitLock(text);
  if (rest.includes(',snapshot=') || snapshotPlaceOf(splitMount(rest)[0]))
    throw invalidArgument(
      `--load ${quoted(splitMount(rest)[0])} names a snapshot, which needs --cluster; without one, use its lock file with from=FILE`,
    );
  const named = namedPathOf('--load', rest);
  if (from === undefined) return named;
  const lacksSetting =
    'oldVersions' in (kindOf(named.path)?.settings ?? {}) && !rest.includes(',oldVersions=');
  return { ...named, from, settings: [...named.settings, ...(lacksSetting ? [OLD_VERSIONS] : [])] };
}

/** As `serve --mount` takes them. @param hasHub the whole hub is mounted too */
export function storesOf(named: readonly NamedPath[], hasHub: boolean): string[] {
  const scopeOf = (root: string): string => (hasHub && isOfHub(root) ? WHOLE_HUB : bucketOf(root));
  const stores = new Map<string, Set<string>>(hasHub ? [[WHOLE_HUB, new Set()]] : []);
  const add = (root: string, settings: readonly string[]): void => {
    stores.set(root, new Set([...(stores.get(root) ?? []), ...settings]));
  };
  for (const { root, settings } of named) {
    const scope = scopeOf(root);
    const all = named.flatMap((each) => (scopeOf(each.root) === scope ? each.settings : []));
    const shared = [...new Set(all)].filter((setting) => !OF_ONE_PATH.test(setting));
    add(root, settings);
    if (new Set(shared.map((setting) => setting.split('=')[0])).size < shared.length) continue;
    add(root, shared);
    if (scope === WHOLE_HUB || kindOf(root)?.bucketOf) add(scope, shared);
  }
  return [...stores].map(([root, settings]) => [root, ...settings].join(','));
}

/** A directory of the hosts is in none. */
function bucketOf(root: string): string {
  const [kind, parts] = [kindOf(root), parsePath(root)];
  if (kind?.isDirectory) return root;
  return kind?.mountOf?.(parts) ?? `${parts.scheme}://${parts.authority}`;
}
