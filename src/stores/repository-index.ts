/**
 * What the store of the hub and its door both know of a repository: the index of a commit, which the store
 * makes and the door reads from the caches, and the description that travels with it.
 */
import type { ObjectAttributes } from '../base/model/object-attributes.ts';
import { comparePaths } from './path.ts';

/** What a client of the hub has to know about a commit, without asking the hub. */
export interface HubIndex {
  readonly id: string;
  /** 40 hex digits. */
  readonly commit: string;
  /** In the order of their paths. */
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

const XET_ATTRIBUTE = 'x-amz-meta-xet';

/** For a file that has this xet id at the hub. */
export function xetAttributes(id: string): ObjectAttributes {
  return [[XET_ATTRIBUTE, id]];
}

export function xetIdIn(attributes: ObjectAttributes = []): string | undefined {
  return attributes.find(([name]) => name === XET_ATTRIBUTE)?.[1];
}

/** JSON that a header can carry. */
function encodeInfo(value: unknown): string {
  return JSON.stringify(value).replace(
    /[^ -~]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** The members of the hub's response to `/refs`. */
export const REF_LISTS = ['branches', 'tags', 'converts', 'pullRequests'] as const;

/** The address of the next page in a response of the hub's API. */
export function nextLinkIn(headers: Readonly<Record<string, string>>): string | undefined {
  return /<([^>]+)>;\s*rel="?next/.exec(headers['link'] ?? '')?.[1];
}
