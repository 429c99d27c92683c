/**
 * Writes into a mounted directory. A new file gets a hidden name in its target directory first, and
 * its real name only after all of it is synced to the disk.
 *
 * Missing directories are created. An empty object `name/` is a directory, and its delete removes the
 * directory if that is empty. Content type, user metadata and other attributes are not stored, because a
 * file system has no place for them. If a crash interrupts a write, the unfinished file stays under its
 * hidden name.
 *
 * A directory stays when its last file is deleted. A write to a link replaces the link, and a delete
 * removes it. Both are refused below a link to a directory. A write to a file shows through all links to
 * that file, except in a snapshot, where each link is a separate file.
 */
import { createHash } from 'node:crypto';
import type { BigIntStats } from 'node:fs';
import type { Clock } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { randomInt, type Random } from '../../base/random.ts';
import { throwIfCancelled, type Scope } from '../cancel.ts';
import { checkChange } from '../change-checks.ts';
import type { UfsLimits } from '../mounts.ts';
import type { PutRequest, StoreWriter, WriteResponse } from '../store-writer.ts';
import { putInPlace, removeVersion, type Target } from './conditions.ts';
import { classed, describe, type FileVersions } from './versions.ts';
import {
  release,
  targetOf,
  UNFINISHED_PREFIX,
  unlessMissing,
  unlessThere,
  type MountedFolder,
} from './folder.ts';
import { keyOfName, textOf } from './names.ts';
import { openScope } from '../dependencies.ts';
import { FileUploads, type FileRequest } from './uploads.ts';
import type { FileSystem } from './file-system.ts';
import { giveBack } from '../store-writer.ts';

export interface FileWriterParts {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly limits: UfsLimits;
  readonly versions: FileVersions;
  readonly closing: AbortSignal;
}

/** What S3 gives an object without bytes. */
const EMPTY_ETAG = '"d41d8cd98f00b204e9800998ecf8427e"';
/** Errors that mean: something else already has the name, or no file can have it. */
const IN_THE_WAY = new Set(['ENOTDIR', 'EEXIST', 'EISDIR', 'ENOTEMPTY', 'ENAMETOOLONG']);

export class FileWriter implements StoreWriter {
  readonly uploads: FileUploads;
  readonly #folder: MountedFolder;
  readonly #fs: FileSystem;
  readonly #parts: FileWriterParts;

  constructor(folder: MountedFolder, parts: FileWriterParts) {
    this.#folder = folder;
    this.#fs = folder.fs;
    this.#parts = parts;
    this.uploads = new FileUploads({
      ...parts,
      folder,
      timeoutMs: parts.limits.listTimeoutMs,
      run: (action, signal, work) => this.#run(action, signal, work),
      check: (path, scope) => this.#find(path, scope),
      fill: (location, request, scope) => this.#fill(location, request, scope),
      put: (request, scope, onBegin) => this.#put(request, scope, onBegin),
    });
  }

  put(request: PutRequest, signal: AbortSignal): Promise<WriteResponse> {
    return this.#run(`write ${request.path}`, signal, (scope) => this.#put(request, scope));
  }

  delete(path: string, signal: AbortSignal, version?: string): Promise<WriteResponse> {
    return this.#run(`delete ${path}`, signal, async (scope) => {
      const isDirectory = path.endsWith('/');
      const place = await this.#find(isDirectory ? path.slice(0, -1) : path, scope, isDirectory);
      if (!place) return { fields: [] };
      const location = `${place.directory}/${place.name}`;
      const remove = (): Promise<void> =>
        version === undefined
          ? this.#fs.unlink(location)
          : this.#removeVersion(place, path, version);
      await checkChange(signal);
      await scope
        .race(isDirectory ? this.#fs.rmdir(location) : remove())
        .catch((thrown: unknown) => {
          if ((thrown as NodeJS.ErrnoException).code !== 'ENOTEMPTY') unlessMissing(thrown);
        });
      await this.#fs.syncDirectory(place.directory);
      return { fields: [] };
    });
  }

  renameDirectory(source: string, target: string, signal: AbortSignal): Promise<boolean> {
    return this.#run(`rename ${source}`, signal, async (scope) => {
      const from = await this.#find(source, scope, true);
      if (!from) {
        if ((await this.#folder.resolve(source, scope)) !== source) throw throughLink(source);
        throw new RingloadError('ufs_not_found', `the directory ${source} does not exist`);
      }
      const to = await this.#placeFor(target, scope);
      const locationOf = ({ directory, name }: Target) => `${directory}/${name}`;
      await checkChange(signal);
      try {
        await scope.race(this.#fs.rename(locationOf(from), locationOf(to)));
      } catch (thrown) {
        if ((thrown as NodeJS.ErrnoException).code !== 'EXDEV') throw thrown;
        // Copies would follow symbolic links.
        const message = `cannot rename ${source}: ${target} is on another file system`;
        throw new RingloadError('method_not_allowed', message);
      }
      for (const directory of new Set([to.directory, from.directory]))
        await this.#fs.syncDirectory(directory);
      return true;
    });
  }

  async #removeVersion(place: Target, path: string, version: string): Promise<void> {
    const own = `${place.directory}/${UNFINISHED_PREFIX}${this.#newName()}`;
    await (await this.#fs.create(own)).close();
    try {
      await removeVersion(this.#fs, own, place, { path, version }, this.#parts.versions);
    } finally {
      await this.#fs.discard(own);
    }
  }

  async #put(
    request: FileRequest,
    scope: Scope,
    onBegin?: (location: string) => Promise<void>,
  ): Promise<WriteResponse> {
    const { path, sizeBytes } = request;
    const isDirectory = path.endsWith('/') && sizeBytes === 0;
    const place = await this.#placeFor(isDirectory ? `${path}any` : path, scope);
    if (isDirectory) return { fields: [['etag', EMPTY_ETAG]] };
    const unfinished = `${place.directory}/${UNFINISHED_PREFIX}${this.#newName()}`;
    await onBegin?.(unfinished);
    try {
      const written = describe(path, await this.#fill(unfinished, request, scope), path);
      await checkChange(scope.caller);
      await putInPlace(this.#fs, unfinished, place, request, this.#parts.versions);
      await this.#fs.syncDirectory(place.directory);
      const [{ version } = written] = await this.#parts.versions.agreed([written]);
      return { fields: [['etag', `"${version}"`]], mtimeMs: written.mtimeMs };
    } finally {
      await this.#fs.discard(unfinished);
    }
  }

  async #run<T>(
    action: string,
    signal: AbortSignal,
    work: (scope: Scope) => Promise<T>,
  ): Promise<T> {
    const scope = openScope(action, signal, this.#parts.closing);
    try {
      return await work(scope);
    } catch (thrown) {
      const code = (thrown as NodeJS.ErrnoException).code ?? '';
      throw IN_THE_WAY.has(code) ? refused(`cannot ${action}: ${code}`) : classed(thrown, action);
    } finally {
      scope.release();
    }
  }

  /** Writes the body to the unfinished file and syncs it. */
  async #fill(unfinished: string, request: FileRequest, scope: Scope): Promise<BigIntStats> {
    const { clock, limits } = this.#parts;
    const { body, fields } = request;
    const md5 = fields.find(([name]) => name === 'content-md5')?.[1];
    const hash = md5 === undefined ? undefined : createHash('md5');
    const file = await scope.race(this.#fs.create(unfinished), release);
    try {
      if (typeof body === 'function') await body(file);
      else
        for await (const piece of body instanceof Uint8Array ? [body] : body) {
          throwIfCancelled(scope.signal);
          const lift = scope.limit(clock, limits.requestTimeoutMs);
          hash?.update(piece);
          await scope.race(file.write(piece));
          giveBack(piece);
          lift();
        }
      if (hash && hash.digest('base64') !== md5) throw otherDigest();
      scope.limit(clock, limits.listTimeoutMs);
      await scope.race(file.sync());
      return await file.stat();
    } finally {
      await this.#fs.unlessHung(file.close());
    }
  }

  /** Creates missing directories one by one, so that none is created through a symbolic link. */
  async #placeFor(path: string, scope: Scope): Promise<Target> {
    const { mount, directory, name } = await this.#locate(path, scope);
    let reached = mount;
    for (const part of directory.slice(mount.length).split('/').slice(1)) {
      const above = reached;
      reached = `${above}/${part}`;
      const isMade = await scope.race(this.#fs.mkdir(reached)).then(() => true, unlessThere);
      if (isMade) await this.#fs.syncDirectory(above);
      else await this.#refuseOthers(path, reached, scope);
    }
    return { directory, name };
  }

  /** Undefined if the file does not exist. A link to a file is a file: the link itself is deleted. */
  async #find(path: string, scope: Scope, isDirectory = false): Promise<Target | undefined> {
    const { mount, directory, name } = await this.#locate(path, scope);
    const found = await scope.race(this.#fs.realpath(directory)).catch(unlessMissing);
    if (found === undefined) {
      // The response must not reveal which directories exist behind a link.
      const parent = path.slice(0, path.lastIndexOf('/'));
      if ((await this.#folder.resolve(parent, scope)) === parent) return undefined;
    }
    if (found !== (directory === '' ? '/' : directory)) throw throughLink(path);
    const location = `${directory}/${name}`;
    const stats = await scope.race(this.#fs.lstat(location)).catch(unlessMissing);
    if (isDirectory) return stats?.isDirectory() === true ? { directory, name } : undefined;
    const isLink = stats?.isSymbolicLink() === true;
    const kind = isLink
      ? (await scope.race(targetOf(this.#fs, location, mount, []))).kind
      : undefined;
    return stats?.isFile() === true || kind === 'file' ? { directory, name } : undefined;
  }

  /** Resolves symbolic links in the mount's own path. @throws path_not_mounted, invalid_argument */
  async #locate(path: string, scope: Scope): Promise<Target & { readonly mount: string }> {
    const below = this.#folder.nameBelow(path);
    if (below === undefined) {
      throw refused(
        `cannot write ${path}: no file can have this name, because ‛ spells valid UTF-8`,
      );
    }
    if (below === '') {
      throw new RingloadError('path_not_mounted', `${path} is the top directory of the store`);
    }
    const slash = below.lastIndexOf('/');
    const name = below.slice(slash + 1);
    if (below.includes(`/${UNFINISHED_PREFIX}`)) {
      throw refused(`cannot write ${path}: the prefix ${UNFINISHED_PREFIX} is reserved`);
    }
    const mount = await this.#folder.findMountToWrite(path, scope);
    return { mount, directory: mount + below.slice(0, slash), name };
  }

  async #refuseOthers(path: string, directory: string, scope: Scope): Promise<void> {
    const stats = await scope.race(this.#fs.lstat(directory));
    if (stats.isDirectory()) return;
    if (stats.isSymbolicLink()) throw throughLink(path);
    throw refused(`cannot write ${path}: ${textOf(keyOfName(directory))} is not a directory`);
  }

  #newName(): string {
    const { random } = this.#parts;
    return Array.from({ length: 4 }, () => randomInt(random, 2 ** 24).toString(36)).join('');
  }
}

function otherDigest(): RingloadError {
  return new RingloadError('ufs_corrupt', 'the Content-MD5 does not match the received bytes', {
    details: { s3Code: 'BadDigest', status: 400 },
  });
}

function refused(message: string): RingloadError {
  return new RingloadError('invalid_argument', message, { details: { status: 400 } });
}

function throughLink(path: string): RingloadError {
  return new RingloadError('ufs_forbidden', `${path} is reached through a symbolic link`, {
    details: { status: 403 },
  });
}
