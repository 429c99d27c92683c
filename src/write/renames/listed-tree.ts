/**
 * What a directory has in its store, and which of that a rename has listed before it began.
 *
 * The log has a hash of each entry, so that any peer can finish the rename. It covers the time too, because on
 * S3 a file that is written again with the same bytes keeps its version.
 */
import { createHash } from 'node:crypto';
import { RingloadError } from '../../base/errors.ts';
import { forEachAtOnce } from '../../base/limits/work-limit.ts';
import type { Listed } from '../../cluster/state/records/renames.ts';
import { browseStore } from '../../stores/browse.ts';
import { comparePaths, lastOf } from '../../stores/path.ts';
import type { UfsObject, UnderStore } from '../../stores/under-store.ts';

const PAGE_COUNT = 1000;
const RUNNING_MAX_COUNT = 16;
/** 48 bits. */
const HASH_LENGTH = 8;

export interface Tree {
  readonly files: UfsObject[];
  /** Each with a slash at its end, and after the one that has it. */
  readonly directories: string[];
  /** Those that exist without their files. */
  readonly marked: string[];
  /** The times of their markers. */
  readonly markedAtMs: Map<string, number>;
}

type Asks = <T>(request: (store: UnderStore) => Promise<T>) => Promise<T>;

export function listedOf(tree: Tree): Listed {
  return {
    files: tree.files.map(hashOfFile).join(''),
    directories: tree.directories.map((path) => hashOfDirectory(tree, path)).join(''),
  };
}

export function fileCountIn({ files }: Listed): number {
  return files.length / HASH_LENGTH;
}

/** The entries that are as they were listed. */
export function unchangedIn(tree: Tree, listed: Listed): Tree {
  const hashes = hashesIn(listed.files + listed.directories);
  const isListed = (path: string): boolean => hashes.has(hashOfDirectory(tree, path));
  return {
    files: tree.files.filter((file) => hashes.has(hashOfFile(file))),
    directories: tree.directories.filter(isListed),
    marked: tree.marked.filter(isListed),
    markedAtMs: tree.markedAtMs,
  };
}

export function hashesIn(joined: string): Set<string> {
  return new Set(joined.match(RegExp(`.{${HASH_LENGTH}}`, 'g')));
}

export function hashOfPath(path: string): string {
  return hashOf([path]);
}

function hashOfFile({ path, version, mtimeMs }: UfsObject): string {
  return hashOf([path, version, mtimeMs]);
}

function hashOfDirectory({ markedAtMs }: Tree, path: string): string {
  return hashOf([path, markedAtMs.get(path)]);
}

function hashOf(facts: readonly unknown[]): string {
  return createHash('sha256')
    .update(JSON.stringify(facts))
    .digest('base64url')
    .slice(0, HASH_LENGTH);
}

/** Level by level, because only such a listing shows empty directories. @throws payload_too_large */
export async function treeOf(root: string, ask: Asks, maxCount: number): Promise<Tree> {
  const tree: Tree = { files: [], directories: [`${root}/`], marked: [], markedAtMs: new Map() };
  const { files, directories, marked, markedAtMs } = tree;
  const read = async (prefix: string): Promise<void> => {
    let isEmpty = prefix !== `${root}/`;
    for (let after: string | undefined, done = false; !done;) {
      const request = { prefix, delimiter: '/', after, limit: PAGE_COUNT };
      const page = await ask((store) => browseStore(store, request));
      for (const object of page.objects) {
        if (object.path === prefix && object.sizeBytes === 0) {
          marked.push(prefix);
          markedAtMs.set(prefix, object.mtimeMs);
        } else files.push(object);
      }
      directories.push(...page.groups);
      if (files.length + directories.length - 1 > maxCount) {
        const message = `${root} has more than ${maxCount} files and directories: move them one by one`;
        throw new RingloadError('payload_too_large', message);
      }
      isEmpty &&= page.objects.length + page.groups.length === 0;
      after = page.cursor ?? lastOf(page.objects.at(-1)?.path, page.groups.at(-1)) ?? after;
      ({ done } = page);
    }
    if (isEmpty) marked.push(prefix);
  };
  for (let at = 0; at < directories.length;) {
    const level = directories.slice(at);
    at = directories.length;
    await allOf(level, read);
  }
  files.sort((a, b) => comparePaths(a.path, b.path));
  return tree;
}

/** After a failure it begins no more work, and throws when none is under way. */
export async function allOf<T>(
  items: readonly T[],
  work: (item: T) => Promise<unknown>,
): Promise<void> {
  const failures: unknown[] = [];
  await forEachAtOnce(items, RUNNING_MAX_COUNT, async (item) => {
    if (failures.length === 0) await work(item).catch((thrown: unknown) => failures.push(thrown));
  });
  if (failures.length > 0) throw failures[0];
}
