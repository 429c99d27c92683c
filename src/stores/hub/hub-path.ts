/**
 * Paths of repositories on the Hugging Face hub: `hf://org/name[@revision]/file`, and with the kind in
 * front `hf://datasets/org/name[@revision]/file`. A slash within a revision is written `%2F`, as the
 * hub's own clients do.
 */
import { RingloadError } from '../../base/errors.ts';
import { parsePath } from '../../ufs/path.ts';

export type HubKind = 'models' | 'datasets';

export interface HubRepository {
  readonly kind: HubKind;
  /** `org/name`. */
  readonly id: string;
  /** A branch, a tag or a commit. `main` unless the path names one. */
  readonly revision: string;
  /** `hf://org/name@revision`, as in the paths of its files. */
  readonly root: string;
}

export interface HubPath {
  readonly repository: HubRepository;
  /** Of the file within the repository. Empty for the repository itself. */
  readonly file: string;
}

/**
 * The file of a repository that has its commit and the names of all its files, see {@link HubIndex}.
 * The hub has no such file: it is made from the hub's answers, and cached like the others.
 */
export const HUB_INDEX_FILE = '.ringload-hub.json';

/** Whether a listed path is the {@link HUB_INDEX_FILE} of a repository. */
export function isHubIndex(path: string): boolean {
  return path.startsWith('hf://') && parseHubPath(path).file === HUB_INDEX_FILE;
}

/** What a client of the hub has to know about a commit, without asking the hub. */
export interface HubIndex {
  readonly id: string;
  /** 40 hex digits. */
  readonly commit: string;
  readonly files: readonly HubFile[];
}

export interface HubFile {
  readonly path: string;
  readonly size: number;
  /** Of the git object. */
  readonly oid: string;
  /** SHA-256 of the content of a large file, which is not in git. */
  readonly sha256?: string;
}

const DEFAULT_REVISION = 'main';
const NAME = /^[A-Za-z0-9._-]{1,96}$/;
const REVISION = /^(?!\.{1,2}$)(?:[A-Za-z0-9._+-]|%2F){1,250}$/i;

/** @throws invalid_argument for a path that does not name a repository */
export function parseHubPath(path: string): HubPath {
  const { authority, key } = parsePath(path);
  const isDataset = authority === 'datasets';
  const parts = key === '' ? [] : key.split('/');
  const org = isDataset ? parts.shift() : authority;
  const [name = '', revision = DEFAULT_REVISION, ...more] = (parts.shift() ?? '').split('@');
  if (org === undefined || !NAME.test(org) || !NAME.test(name) || more.length > 0) {
    throw refused(path, 'names no repository: write hf://org/name or hf://datasets/org/name');
  }
  if (!REVISION.test(revision)) throw refused(path, `has the unfit revision '${revision}'`);
  const file = parts.join('/');
  return {
    repository: {
      kind: isDataset ? 'datasets' : 'models',
      id: `${org}/${name}`,
      revision: revision.replaceAll(/%2F/gi, '/'),
      root: file === '' ? path.replace(/\/$/, '') : path.slice(0, -file.length - 1),
    },
    file,
  };
}

function refused(path: string, rule: string): RingloadError {
  return new RingloadError('invalid_argument', `path '${path}' ${rule}`);
}
