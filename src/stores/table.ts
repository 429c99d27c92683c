/** The kinds of stores. A store is a folder beside this file, and a line here and in `kit/store-classes.ts`. */
import { AZURE } from './azure/kind.ts';
import { FILE } from './file/kind.ts';
import { GCS } from './gcs/kind.ts';
import { HDFS } from './hdfs/kind.ts';
import { HTTP } from './http/kind.ts';
import { HUB } from './hub/kind.ts';
import type { StoreKind } from './kind.ts';
import { S3 } from './s3/kind.ts';

/** Of two kinds that know a spelling, the first one gets it. HTTP knows every URL, so it is last. */
export const STORE_KINDS: readonly StoreKind[] = [S3, FILE, HUB, AZURE, GCS, HDFS, HTTP];

/** The kinds that the cluster can mount. */
export const REMOTE_KINDS = STORE_KINDS.filter(({ isDirectory }) => !isDirectory);

const BY_SCHEME = new Map(
  STORE_KINDS.flatMap((kind) => kind.schemes.map((scheme) => [scheme, kind] as const)),
);

/** The kind of store of a path. Undefined for an unknown scheme. */
export function kindOf(path: string): StoreKind | undefined {
  return BY_SCHEME.get(path.slice(0, Math.max(0, path.indexOf('://'))));
}

/** The path for an absolute path of the hosts' file system. */
export function directoryPath(absolute: string): string {
  return `${FILE.schemes[0] ?? ''}://${absolute}`;
}

/** Why the text, a name that some service has, cannot be mounted. It follows the word "it". */
export function refusalOf(text: string): string | undefined {
  return STORE_KINDS.map((kind) => kind.refusal?.(text)).find((why) => why !== undefined);
}

/** The message for a file whose bytes differ from the store's checksum. */
export function mismatchOf(path: string, sum: string): string {
  const caveat = kindOf(path)?.sumCaveat;
  return `${path} does not match its ${sum}${caveat === undefined ? '' : `; ${caveat}`}`;
}

/** The canonical path if the text is another spelling of one; otherwise the text. */
export function respelled(text: string): string {
  for (const kind of STORE_KINDS) {
    const path = kind.respell?.(text);
    if (path !== undefined) return path;
  }
  return text;
}

/** See {@link StoreKind.isOwnFile}. */
export function isOwnFile(path: string): boolean {
  return kindOf(path)?.isOwnFile?.(path) === true;
}

/** Whether symbolic links may lead this path to another one. */
export function hasLinks(path: string): boolean {
  return kindOf(path)?.isDirectory === true;
}

/** @param fields of the store's response to a write. Suspended versioning gives the id `null`. */
export function versioningIn(
  path: string,
  fields: Iterable<readonly [name: string, value: string]>,
): { hasVersionId?: boolean } {
  if (kindOf(path)?.keepsReplaced !== 'with version ids') return {};
  return { hasVersionId: (new Map(fields).get('x-amz-version-id') ?? 'null') !== 'null' };
}

/**
 * Whether the store keeps, and bills, the objects that writes replace. In doubt it does.
 * @param hasVersionId undefined: the store does not tell
 */
export function keepsReplaced(path: string, hasVersionId: boolean | undefined): boolean {
  return kindOf(path)?.keepsReplaced !== undefined && hasVersionId !== false;
}
