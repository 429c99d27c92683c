/**
 * Finds the file that a request of Alluxio's Python clients names.
 *
 * The clients put paths into the query without encoding them. So `&`, `%`, `+` and blanks are ambiguous:
 * they may be part of the path or have their meaning in a URL. The clients also send the SHA-256 of the
 * path as the file id. So all possible readings of the query are tried, and the one with the right
 * SHA-256 is the path.
 */
import { createHash } from 'node:crypto';
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import { invalidArgument } from '../../../base/errors.ts';
import { quoted } from '../../../load/job/spec/canonical-path.ts';
import { pagesOf } from '../../../stores/browse.ts';
import type { FileService } from '../../../contract/values.ts';

const ID = /^[0-9a-f]{64}$/i;

/** The file id of a path. Clients may compute it with or without a slash at the end. */
export function fileIdOf(path: string): string {
  return createHash('sha256').update(path).digest('hex');
}

/**
 * Finds the path in the parameter `name` of a raw query.
 * @param id the file id. If undefined, the query is decoded in the usual way.
 * @returns undefined if the query does not have the parameter
 * @throws invalid_argument if no reading of the parameter has this id
 */
export function pathFromQuery(
  rawQuery: string,
  name: string,
  id: string | undefined,
): string | undefined {
  const at = `&${rawQuery}`.indexOf(`&${name}=`);
  if (at < 0) return undefined;
  const rest = rawQuery.slice(at + name.length + 1);
  if (id === undefined) return withoutClientPrefix(plainReading(rest));
  if (!ID.test(id)) throw invalidArgument(`file id ${quoted(id)} must be 64 hex digits`);
  const wanted = id.toLowerCase();
  for (const reading of readings(rest)) {
    const path = withoutClientPrefix(reading);
    const bare = path.endsWith('/') ? path.slice(0, -1) : path;
    if ([reading, path, bare, `${bare}/`].some((text) => fileIdOf(text) === wanted)) return path;
  }
  throw invalidArgument(`file id ${quoted(id)} does not match the path in ${name}`);
}

/** The value up to the next `&`, percent-decoded if possible. */
function plainReading(rest: string): string {
  const value = rest.split('&', 1)[0] ?? '';
  return decoded(value) ?? value;
}

/**
 * All readings, the most likely first. The value may end at each `&` or at the end of the query. Each
 * value may be percent-encoded or not, and `+` may be a plus or a blank.
 */
function* readings(rest: string): Generator<string> {
  for (let end = rest.indexOf('&'); ; end = rest.indexOf('&', end + 1)) {
    const raw = end < 0 ? rest : rest.slice(0, end);
    for (const text of [raw, raw.replaceAll('+', ' ')]) {
      const reading = decoded(text);
      if (reading !== undefined) yield reading;
      yield text;
      // Some libraries encode only blanks, and do not change `%` in the path.
      yield text.replaceAll('%20', ' ');
    }
    if (end < 0) return;
  }
}

function decoded(text: string): string | undefined {
  try {
    return decodeURIComponent(text);
  } catch {
    return undefined;
  }
}

const KNOWN_MAX_COUNT = 200_000;
const PAGE_MAX_COUNT = 1000;
/** Shortest time between two searches in the catalogues. */
const SCAN_INTERVAL_MS = 5_000;

/**
 * Finds paths by file id, because older clients request pages only by id. Paths from earlier responses of
 * this peer are kept. If an id is unknown, the ids of all files in the catalogues of the cluster are
 * computed.
 */
export class KnownIds {
  readonly #files: FileService;
  readonly #mounts: () => readonly string[];
  readonly #nowMs: () => number;
  readonly #paths = new BoundedMap<string, string>(KNOWN_MAX_COUNT);
  #scannedMs = -Infinity;
  #scanning: Promise<void> | undefined;

  constructor(files: FileService, mounts: () => readonly string[], nowMs: () => number) {
    this.#files = files;
    this.#mounts = mounts;
    this.#nowMs = nowMs;
  }

  remember(path: string): void {
    this.#paths.set(fileIdOf(path), path);
  }

  async pathOf(id: string): Promise<string | undefined> {
    const known = this.#paths.get(id);
    if (known !== undefined) return known;
    if (this.#nowMs() - this.#scannedMs >= SCAN_INTERVAL_MS) this.#scanning ??= this.#scan();
    await this.#scanning;
    return this.#paths.get(id);
  }

  async #scan(): Promise<void> {
    try {
      for (const root of this.#mounts()) await this.#scanBelow(root);
    } finally {
      this.#scannedMs = this.#nowMs();
      this.#scanning = undefined;
    }
  }

  async #scanBelow(root: string): Promise<void> {
    let count = 0;
    const read = (after?: string) => this.#files.list({ root, limit: PAGE_MAX_COUNT, after });
    for await (const { files } of pagesOf(read)) {
      for (const { path } of files) this.remember(path);
      count += files.length;
      if (count >= KNOWN_MAX_COUNT) return;
    }
  }
}

/** The client alluxiofs puts this prefix before the real path. */
const CLIENT_PREFIX = 'alluxiofs://';

export function withoutClientPrefix(path: string): string {
  return path.startsWith(CLIENT_PREFIX) ? path.slice(CLIENT_PREFIX.length) : path;
}
