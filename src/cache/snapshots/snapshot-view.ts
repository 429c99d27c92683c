/**
 * Reads the records of shared snapshots from the plain and the kept ones.
 *
 * A write stores the kept version before it changes the plain record, and a read takes them in the other
 * order. So a read finds a version that is copied out meanwhile, and needs no lock.
 */
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import {
  catalogRange,
  endOfPrefix,
  JOINT_SPACE,
  nameOf,
  type FileCatalog,
  type FileRecord,
  type ScanRequest,
} from '../file-catalog.ts';
import { isBefore, nameAfter } from '../sums/spans.ts';
import type { Freezes, IsMeant, StoredFile } from './freezes.ts';
import { parseSharedName, recordIn, spacesOf, type SharedName } from './shared-spaces.ts';
import type { StoredRecord } from './stored-forms.ts';

const PAGE_MAX_COUNT = 1000;

export function keptNameOf(path: string): string {
  return nameOf({ path, space: JOINT_SPACE });
}

/** Whether a scan of the root covers the name. */
export function isUnder(root: string, name: string): boolean {
  return name === root || name.startsWith(catalogRange(root).prefix);
}

export class SnapshotView {
  readonly freezes: Freezes;
  readonly #inner: Pick<FileCatalog, 'getAll' | 'scan'>;
  readonly #isDead: IsMeant;
  readonly #lives = new Map<string, boolean>();

  constructor(inner: Pick<FileCatalog, 'getAll' | 'scan'>, freezes: Freezes, isDead: IsMeant) {
    this.#inner = inner;
    this.freezes = freezes;
    this.#isDead = isDead;
  }

  readonly isLive: IsMeant = (space) => {
    return this.#lives.getOrInsertComputed(space, () => !this.#isDead(space));
  };

  async filesAt(given: readonly string[]): Promise<Map<string, StoredFile>> {
    const paths = [...new Set(given)];
    const plain = await this.#inner.getAll(paths);
    const kept: readonly (StoredRecord | undefined)[] = await this.#inner.getAll(
      paths.map(keptNameOf),
    );
    return new Map(
      paths.map((path, at) => [path, { path, plain: plain[at], kept: kept[at]?.kept }]),
    );
  }

  /** A joint record is there if each of its snapshots has the file, or is gone. */
  async getAll(names: readonly SharedName[]): Promise<(FileRecord | undefined)[]> {
    const files = await this.filesAt(names.map(({ path }) => path));
    return names.map(({ path, space, spaces }) => {
      const wanted = spaces?.filter(this.isLive) ?? [space];
      const found = this.freezes.jointsOf(files.get(path) ?? { path }, (it) => wanted.includes(it));
      const [first] = found;
      if (!first || found.flatMap(spacesOf).length < wanted.length) return undefined;
      return spaces ? { ...first, spaces } : recordIn(space, first);
    });
  }

  /** @param withCounters the records of a snapshot that are the plain ones have their `afterFreeze` */
  async scan(
    { space, path: root }: SharedName,
    request: ScanRequest,
    withCounters = false,
  ): Promise<StoredRecord[]> {
    const { after = '', before, limit } = request;
    const from = after.startsWith(`${space}/`) ? parseSharedName(after) : undefined;
    if (!from && compareUtf8(after, `${space}/`) > 0) return [];
    const isJoint = space === JOINT_SPACE;
    const isMeant = isJoint ? this.isLive : (other: string): boolean => other === space;
    const recordsOf = (file: StoredFile): FileRecord[] => {
      const joints = this.freezes.jointsOf(file, isMeant);
      if (isJoint) return joints.sort(byName);
      const { plain } = file;
      const isPlain =
        withCounters && plain && this.freezes.sharing(plain).some((it) => it.space === space);
      const counter = isPlain ? { afterFreeze: plain.afterFreeze ?? 0 } : undefined;
      return joints.map((joint) => Object.assign(recordIn(space, joint), counter));
    };
    // A page may have ended between the joint records of one file.
    const isCut = isJoint && from && isUnder(root, from.path);
    const cut = isCut ? [...(await this.filesAt([from.path])).values()] : [];
    const found = cut.flatMap(recordsOf).filter((it) => compareUtf8(nameOf(it), after) > 0);
    for await (const files of this.pages({ root, after: from?.path, limit }, isMeant)) {
      for (const file of files) found.push(...recordsOf(file));
      const last = nameOf({ path: files.at(-1)?.path ?? '', space });
      if (found.length >= limit || (before !== undefined && compareUtf8(last, before) >= 0)) break;
    }
    const isWanted = (it: FileRecord): boolean => !before || compareUtf8(nameOf(it), before) < 0;
    return found.slice(0, limit).filter(isWanted);
  }

  /**
   * The files that these snapshots may have, or any, in order. The first page is of about `limit`, later ones grow.
   * It leaves out all files from `before` on.
   */
  async *pages(request: ScanRequest, isMeant?: IsMeant): AsyncGenerator<readonly StoredFile[]> {
    const roots = isMeant ? this.#frozenRoots(request.root, isMeant) : [request.root];
    const root = keptNameOf(request.root);
    const { before } = request;
    const isWanted = (path: string): boolean => before === undefined || isBefore(path, before);
    for (let { after, limit } = request; ; limit *= 2) {
      limit = Math.max(1, Math.min(limit, PAGE_MAX_COUNT));
      const plain = await this.#plainPage(roots, { after, limit, ...(before && { before }) });
      const plainEnd = plain[limit - 1]?.path;
      const keptBefore = plainEnd === undefined ? before : nameAfter(plainEnd);
      const kept: readonly StoredRecord[] = await this.#inner.scan({
        root,
        after: after === undefined ? undefined : keptNameOf(after),
        ...(keptBefore !== undefined && { before: keptNameOf(keptBefore) }),
        limit,
      });
      const [end] = [plainEnd ?? [], kept[limit - 1]?.path ?? []].flat().sort(compareUtf8);
      const files = merged(plain, kept);
      const isLast = end === undefined || !isWanted(end);
      yield isLast
        ? files.filter(({ path }) => isWanted(path))
        : files.slice(0, files.findIndex((it) => it.path === end) + 1);
      if (isLast) return;
      after = end;
    }
  }

  /** The frozen parts of the root, in the order of the names below them. */
  #frozenRoots(root: string, isMeant: IsMeant): string[] {
    if (this.freezes.over(root).some(({ space }) => isMeant(space))) return [root];
    const meant = this.freezes.beginningWith(root).filter(({ space }) => isMeant(space));
    const all = [...new Set(meant.map((freeze) => freeze.root))];
    const outermost: string[] = [];
    for (const each of all.sort((a, b) => compareUtf8(`${a}/`, `${b}/`))) {
      const last = outermost.at(-1);
      if (isUnder(root, each) && (last === undefined || !isUnder(last, each))) outermost.push(each);
    }
    return outermost;
  }

  async #plainPage(
    roots: readonly string[],
    range: Omit<ScanRequest, 'root'>,
  ): Promise<readonly StoredRecord[]> {
    const { after, limit } = range;
    const [only, second] = roots;
    if (only === undefined) return [];
    if (second === undefined) return this.#inner.scan({ root: only, ...range });
    const isAhead = (name: string): boolean => compareUtf8(name, after ?? '') > 0;
    const below: FileRecord[] = [];
    for (const root of roots.map((each) => `${each}/`)) {
      if (below.length < limit && isAhead(endOfPrefix(root)))
        below.push(...(await this.#inner.scan({ root, after, limit: limit - below.length })));
    }
    // The file `a` sorts before `a-b/`, and the files below `a/` after it.
    const exact = (await this.#inner.getAll(roots.filter(isAhead))).flatMap((it) => it ?? []);
    return exact.length === 0 ? below : [...exact, ...below].sort(byName).slice(0, limit);
  }
}

function byName(a: FileRecord, b: FileRecord): number {
  return compareUtf8(nameOf(a), nameOf(b));
}

function merged(plains: readonly StoredRecord[], entries: readonly StoredRecord[]): StoredFile[] {
  if (entries.length === 0) return plains.map((plain) => ({ path: plain.path, plain }));
  const files = new Map<string, StoredFile>(
    plains.map((plain) => [plain.path, { path: plain.path, plain }]),
  );
  for (const { path, kept } of entries)
    files.set(path, { path, plain: files.get(path)?.plain, kept });
  const all = [...files.values()];
  return all.length === plains.length ? all : all.sort((a, b) => compareUtf8(a.path, b.path));
}
