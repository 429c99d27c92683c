/**
 * Paths of repositories on the Hugging Face hub: `hf://org/name[@revision]/file`, and with the kind in
 * front `hf://datasets/org/name[@revision]/file`. A slash within a revision is written `%2F`, as the
 * hub's own clients do.
 */
import { RingloadError } from '../../base/errors.ts';
import type { ObjectAttributes } from '../../base/object-attributes.ts';
import { comparePaths, parsePath } from '../../ufs/path.ts';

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
  /** `oid` identifies the content, but cannot be computed from it. */
  readonly isUnhashed?: true;
  /** Of a file in a directory that is served as a repository. */
  readonly version?: string;
}

export function versionOf({ sha256, oid, isUnhashed, version }: HubFile): string {
  return version ?? (isUnhashed ? `id-${oid}` : (sha256 ?? oid));
}

export function fileIn(files: readonly HubFile[], name: string): HubFile | undefined {
  const file = files[firstAfter(files, name) - 1];
  return file?.path === name ? file : undefined;
}

/** The position of the first of the sorted files whose path is greater than `path`. */
export function firstAfter(files: readonly HubFile[], path: string): number {
  let low = 0;
  for (let high = files.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (comparePaths(files[middle]?.path ?? '', path) > 0) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** Fields of the hub's description of a repository. They travel as an attribute of its index. */
export type HubInfo = Readonly<Record<string, unknown>>;

const INFO_ATTRIBUTE = 'x-amz-meta-hub';
/** What a record can carry. */
const INFO_MAX_LENGTH = 4000;
/** By importance. */
const INFO_FIELDS = [
  ...['id', 'private', 'gated', 'pipeline_tag', 'library_name', 'lastModified', 'createdAt'],
  ...['transformersInfo', 'mask_token', 'tags', 'safetensors', 'config', 'cardData', 'gguf'],
];

/** What clients need of a repository's description, so short that a record can carry it. */
export function essentialsOf(info: HubInfo): HubInfo {
  const kept: Record<string, unknown> = {};
  for (const name of INFO_FIELDS) {
    const value = info[name];
    if (value === undefined || value === null) continue;
    const room = INFO_MAX_LENGTH - encodeInfo(kept).length - name.length - 4;
    let fitting: unknown = value;
    while (Array.isArray(fitting) && fitting.length > 0 && encodeInfo(fitting).length > room) {
      fitting = fitting.slice(0, Math.floor(fitting.length * 0.9));
    }
    if (encodeInfo(fitting).length <= room) kept[name] = fitting;
  }
  return kept;
}

export function infoAttributes(info: HubInfo): ObjectAttributes {
  return [[INFO_ATTRIBUTE, encodeInfo(info)]];
}

/** Undefined for an index that an earlier version has loaded. */
export function infoIn(attributes: ObjectAttributes = []): HubInfo | undefined {
  const text = attributes.find(([name]) => name === INFO_ATTRIBUTE)?.[1];
  return text === undefined ? undefined : (JSON.parse(text) as HubInfo);
}

/** JSON that a header can carry. */
function encodeInfo(value: unknown): string {
  return JSON.stringify(value).replace(
    /[^ -~]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

const DEFAULT_REVISION = 'main';
const NAME = /^(?!\.{1,2}$)[A-Za-z0-9._-]{1,96}$/;
const REVISION = /^(?!\.{1,2}$)(?:[A-Za-z0-9._+-]|%2F){1,250}$/i;

export function isCommit(revision: string): boolean {
  return /^[0-9a-f]{40}$/.test(revision);
}

/** Whether it is `org/name` or `name`. */
export function isRepositoryId(id: string): boolean {
  const parts = id.split('/');
  return parts.length <= 2 && parts.every((part) => NAME.test(part));
}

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
