/**
 * The versions of the files of one mount: size, mtime in nanoseconds, and the inode number if all hosts
 * agree on it. The inode reveals a file that was replaced by one of the same size and mtime.
 *
 * gcsfuse and other FUSE file systems number inodes for each host. A peer compares one file with the
 * other peers before it first gives out a version, and again when there is a new peer. Numbers may agree
 * by chance, so it also compares each file whose version differs in nothing but the inode. If a peer
 * sees another inode with the same size and mtime, all peers leave the inode out from then on. The
 * finding is not stored: a peer that starts learns it from its first comparison.
 *
 * Without the inode, a file behind a symbolic link has a hash of its target in that place. Else the bytes
 * of a former target could pass for those of the file that has the path now.
 */
import { createHash } from 'node:crypto';
import type { BigIntStats } from 'node:fs';
import { HUNG, RingloadError, type ErrorCode } from '../../base/errors.ts';
import type { RangeRequest } from '../range-reads.ts';
import type { UfsObject } from '../under-store.ts';
import type { UnderStoreDependencies } from '../dependencies.ts';
import type { FileMount } from './kind.ts';

/** Looks at a file now. `isShared`: the file system is known to give all hosts the same inodes. */
type Stat = (path: string) => Promise<{ readonly object: UfsObject; readonly isShared: boolean }>;

type Wanted = Pick<RangeRequest, 'version' | 'sizeBytes'>;

const WITH_INODE = /^[^-]+--?[^-]+-[0-9a-f]+$/;
const COPY_LIKENESS = 'only its inode differs, as in a copy of the directory';
const SIZE_AND_TIME = /^[^-]+--?[^-]+/;

export class FileVersions {
  /** The objects with the versions that hold on all peers. Takes them as `describe` makes them. */
  readonly agreed: (objects: readonly UfsObject[]) => Promise<readonly UfsObject[]>;
  readonly #checkOther: (input: Wanted & { readonly opened: UfsObject }) => Promise<void>;
  readonly #mount: string;
  readonly #dependencies: Pick<UnderStoreDependencies, 'hosts' | 'logger'>;
  readonly #stat: Stat;
  readonly #isAutomatic: boolean;
  #ignoresInodes: boolean;
  #comparedWith: ReadonlySet<string> = new Set();
  #comparison: Promise<void> = Promise.resolve();

  constructor(
    { path, inodes = 'auto' }: Pick<FileMount, 'path' | 'inodes'>,
    dependencies: Pick<UnderStoreDependencies, 'hosts' | 'logger' | 'onMainThread'>,
    stat: Stat,
  ) {
    this.#mount = path;
    this.#dependencies = dependencies;
    this.#stat = stat;
    this.#isAutomatic = inodes === 'auto';
    this.#ignoresInodes = inodes === 'ignore';
    this.agreed = dependencies.onMainThread('versions', (objects) => this.#agreed(objects));
    this.#checkOther = dependencies.onMainThread('check', (input) =>
      this.#check(input, input.opened),
    );
    dependencies.hosts?.respond(path, async (question) => {
      if (question.differs) this.#ignoreInodes(question.path);
      return this.#versionOf((await stat(question.path)).object);
    });
  }

  /** @throws ufs_changed unless the opened file has the requested version */
  async check({ version, sizeBytes }: Wanted, opened: UfsObject): Promise<void> {
    if (opened.sizeBytes === sizeBytes && opened.version === version) return;
    await this.#checkOther({ version, sizeBytes, opened });
  }

  async #agreed(objects: readonly UfsObject[]): Promise<readonly UfsObject[]> {
    const sample = objects.at(-1);
    if (sample && this.#isOpen) {
      const names = this.#dependencies.hosts?.names() ?? [];
      if (names.some((name) => !this.#comparedWith.has(name))) {
        this.#comparedWith = new Set(names);
        this.#comparison = this.#compare(sample);
      }
      await this.#comparison;
    }
    if (!this.#ignoresInodes) return objects;
    return objects.map((object) => ({ ...object, version: withoutInode(object) }));
  }

  async #check({ version, sizeBytes }: Wanted, opened: UfsObject): Promise<void> {
    const isAlike =
      opened.sizeBytes === sizeBytes && sizeAndTime(version) === sizeAndTime(opened.version);
    const hasInode = WITH_INODE.test(version);
    if (isAlike && this.#isOpen) {
      if (hasInode) await this.#compare(opened);
      else this.#ignoreInodes(opened.path);
    }
    if (isAlike && this.#ignoresInodes && (hasInode || version === withoutInode(opened))) return;
    const hint =
      isAlike && !this.#ignoresInodes
        ? '; only the inode differs: if the file was not replaced, set inodes=ignore for the store'
        : '';
    throw changed(
      opened.path,
      `it is version ${this.#versionOf(opened)} now, not ${version}${hint}`,
      hint ? { likeness: COPY_LIKENESS } : {},
    );
  }

  /** Whether a comparison may still change the versions. */
  get #isOpen(): boolean {
    return this.#isAutomatic && !this.#ignoresInodes;
  }

  #versionOf(object: UfsObject): string {
    return this.#ignoresInodes ? withoutInode(object) : object.version;
  }

  /** Never rejects. */
  async #compare({ path, version }: UfsObject): Promise<void> {
    const { hosts } = this.#dependencies;
    const question = { mount: this.#mount, path, differs: false };
    const others = ((await hosts?.ask(question)) ?? []).filter(
      (other) => other !== version && sizeAndTime(other) === sizeAndTime(version),
    );
    if (others.length === 0) return;
    if (others.every((other) => WITH_INODE.test(other))) {
      // The file may have been replaced meanwhile, or a host may still cache its former inode.
      const again = await this.#stat(path).catch(() => undefined);
      if (again?.object.version !== version || again.isShared) return;
    }
    if (this.#ignoreInodes(path)) await hosts?.ask({ ...question, differs: true });
  }

  /** @returns whether that changes the versions */
  #ignoreInodes(example: string): boolean {
    if (!this.#isOpen) return false;
    this.#ignoresInodes = true;
    this.#dependencies.logger.warn(
      'the hosts number inodes differently, so versions leave them out; inodes=ignore for the store makes that permanent',
      { mount: this.#mount, example },
    );
    return true;
  }
}

function sizeAndTime(version: string): string {
  return SIZE_AND_TIME.exec(version)?.[0] ?? version;
}

function withoutInode({ version, linkTarget }: UfsObject): string {
  if (!linkTarget) return sizeAndTime(version);
  const hash = createHash('sha256').update(linkTarget).digest('hex').slice(0, 32);
  return `${sizeAndTime(version)}-l${hash}`;
}

export function changed(path: string, how: string, details = {}): RingloadError {
  return new RingloadError('ufs_changed', `${path} changed: ${how}`, { details });
}

/**
 * The version has the inode; `versions.ts` decides whether it stays there.
 * @param target the path that symbolic links lead to; the path itself if there are none
 */
export function describe(path: string, stats: BigIntStats, target: string): UfsObject {
  return {
    path,
    sizeBytes: Number(stats.size),
    version: [stats.size, stats.mtimeNs, stats.ino].map((part) => part.toString(16)).join('-'),
    mtimeMs: Number(stats.mtimeMs),
    linkTarget: target === path ? '' : target,
  };
}

const CODES: Readonly<Record<string, ErrorCode>> = {
  ENOENT: 'ufs_not_found',
  ENOTDIR: 'ufs_not_found',
  ENAMETOOLONG: 'ufs_not_found',
  EACCES: 'ufs_forbidden',
  EPERM: 'ufs_forbidden',
  EROFS: 'ufs_forbidden',
  ELOOP: 'ufs_forbidden',
};

export function classed(thrown: unknown, action: string): RingloadError {
  if (thrown instanceof RingloadError) return thrown;
  const code = (thrown as NodeJS.ErrnoException).code ?? 'unknown error';
  const reason = code === HUNG ? 'its file system does not answer' : code;
  return new RingloadError(CODES[code] ?? 'ufs_unavailable', `cannot ${action}: ${reason}`, {
    details: { errno: code },
    cause: thrown,
  });
}
