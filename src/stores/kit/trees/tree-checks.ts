/**
 * What a walk of directories does not take on trust: whose fault a failure is, and whether a directory
 * is a link to one above it.
 */
import { RingloadError, toWireError, type ErrorCode } from '../../../base/errors.ts';
import { PATH_MAX_BYTES } from '../../path.ts';
import type { UnlistedPath } from '../../under-store.ts';
import { unlessMissing } from '../failures.ts';

/** They look the same for one bad path and for a store that fails as a whole. */
const UNCLEAR: readonly ErrorCode[] = ['ufs_unavailable', 'ufs_bad_response', 'ufs_credentials'];
/** So often the store has to respond between two failures of a path. */
const WITNESS_COUNT = 2;
/** Linux follows 40 links in one path. */
const LOOP_SEGMENT_COUNT = 32;

interface Entries {
  readonly entries: readonly { readonly path: string }[];
}

/** A directory, with a slash at its end, and its first batch. */
export interface Visited extends Entries {
  readonly directory: string;
}

export class TreeChecks {
  readonly #fetch: (directory: string) => Promise<Entries>;
  readonly #witnesses = new Map<string, Promise<unknown>>();

  constructor(fetch: (directory: string) => Promise<Entries>) {
    this.#fetch = fetch;
  }

  /**
   * Asks for a path that its directory names. A failure is the path's own if the store says so, or if
   * it stays while the directory is served. @throws the failures of the store as a whole
   */
  async named<T>(path: string, ask: () => Promise<T>): Promise<T | UnlistedPath> {
    for (let count = 0; ; count++) {
      try {
        return await ask();
      } catch (thrown) {
        if (!(thrown instanceof RingloadError)) throw thrown;
        if (isOwnFault(thrown)) return failed(path, thrown);
        if (!UNCLEAR.includes(thrown.code)) throw thrown;
        if (count === WITNESS_COUNT) return failed(path, thrown);
      }
      await this.#witness(path.replace(/[^/]+\/?$/, ''));
    }
  }

  /**
   * Undefined unless the directory is one of those above it. Equal names prove nothing, as in a tree of
   * hashes: the way from one to the other has to lead to the same names also when it is taken many times.
   */
  async loopAt(visited: Visited, above: readonly Visited[]): Promise<UnlistedPath | undefined> {
    const { directory: path } = visited;
    for (const { directory } of above.filter((each) => hasSameNames(each, visited))) {
      const way = path.slice(directory.length);
      const count = Math.min(
        Math.max(2, Math.floor(LOOP_SEGMENT_COUNT / (way.split('/').length - 1))),
        Math.floor((PATH_MAX_BYTES - Buffer.byteLength(directory)) / Buffer.byteLength(way)),
      );
      const far = directory + way.repeat(count);
      const found = count > 1 ? await this.named(path, () => this.#fetch(far)) : undefined;
      if (found && 'entries' in found && hasSameNames({ ...found, directory: far }, visited)) {
        const error = { code: 'ufs_forbidden', message: `it leads back to ${directory}` } as const;
        return { path, error, isExcluded: true };
      }
    }
    return undefined;
  }

  /** Paths that fail together share the request. */
  #witness(directory: string): Promise<unknown> {
    const asked =
      this.#witnesses.get(directory) ??
      this.#fetch(directory)
        .catch(unlessMissing)
        .finally(() => this.#witnesses.delete(directory));
    this.#witnesses.set(directory, asked);
    return asked;
  }
}

function isOwnFault({ code, details }: RingloadError): boolean {
  if (code === 'ufs_not_found') return details['bucket'] !== true;
  if (code === 'ufs_bad_response') return details['final'] === true;
  return code === 'ufs_forbidden' || code === 'invalid_argument';
}

function failed(path: string, thrown: RingloadError): UnlistedPath {
  const error = toWireError(thrown);
  const isFile = !path.endsWith('/') && thrown.details['directory'] !== true;
  const more = thrown.code === 'ufs_not_found' && isFile ? '; its directory names it' : '';
  return { path, error: { ...error, message: error.message + more }, ...(isFile && { isFile }) };
}

function hasSameNames(one: Visited, other: Visited): boolean {
  return (
    one.entries.length === other.entries.length &&
    one.entries.every(
      ({ path }, at) =>
        other.directory + path.slice(one.directory.length) === other.entries[at]?.path,
    )
  );
}
