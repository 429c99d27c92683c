/** Files as one caller may read them. Lists show what lies below the caller's paths. */
import { partsOf } from '../../access/principal.ts';
import type { FilePage } from '../../files/door.ts';
import { keptPage } from '../../ufs/browse.ts';
import type { ChangeService, DirectoryService, FileChanges, FileService } from '../services.ts';
import { requirePath, type Use } from './use.ts';

/** Above its own paths a caller sees the directories that lead to them, one level at a time. */
export function directoriesFor(directories: DirectoryService, use: Use): DirectoryService {
  return {
    children: async (request) => {
      const { path } = request;
      const parts = partsOf(use.caller, path);
      if (parts.length === 0 || request.isRecursive === true) requirePath(use, path);
      if (parts[0] === path)
        return directories.children({ ...request, ...(await use.links.limit([path])) });
      const names = parts.map((part) => part.slice(path.length + 1).split('/', 1)[0] ?? '');
      return { directories: [...new Set(names)].map((name) => `${path}/${name}`), files: [] };
    },
  };
}

/** Of a change or rule above its own paths, a caller is told as if it were at those paths. */
export function changesFor(changes: ChangeService, use: Use): ChangeService {
  const own = (path: string): readonly string[] => partsOf(use.caller, path);
  async function* shown(lines: AsyncIterable<FileChanges>): AsyncGenerator<FileChanges> {
    for await (const { changed, freshness, ...rest } of lines) {
      // Of two rules for one path the later one counts, so the outer one comes first.
      const rules = freshness
        ?.toSorted((a, b) => a.path.length - b.path.length)
        .flatMap(({ path, value }) => own(path).map((part) => ({ path: part, value })));
      const paths = changed?.flatMap(own) ?? [];
      yield {
        ...rest,
        ...(rules && { freshness: rules }),
        ...(paths.length > 0 && { changed: paths }),
      };
    }
  }
  return {
    follow: (root, signal) => {
      if (own(root).length === 0) requirePath(use, root);
      return shown(changes.follow(root, signal));
    },
  };
}

export class CallerFiles implements FileService {
  readonly #files: FileService;
  readonly #use: Use;

  constructor(files: FileService, use: Use) {
    this.#files = files;
    this.#use = use;
  }

  async stat(path: string): ReturnType<FileService['stat']> {
    requirePath(this.#use, path);
    return this.#use.links.found(path, () => this.#files.stat(path));
  }

  async find(path: string): ReturnType<FileService['find']> {
    requirePath(this.#use, path);
    return this.#use.links.found(path, () => this.#files.find(path));
  }

  /** The rights were checked when that version of the file was found. */
  open(...request: Parameters<FileService['open']>): ReturnType<FileService['open']> {
    return this.#files.open(...request);
  }

  async placement(path: string, from?: number): ReturnType<FileService['placement']> {
    const { links } = this.#use;
    requirePath(this.#use, path);
    const placement = await this.#files.placement(path, from).catch(async (thrown: unknown) => {
      // The error could reveal the size of a foreign file, or that there is none.
      if (links.concern(path)) {
        await links.require(await this.#files.stat(path).catch(() => ({ path })));
      }
      throw thrown;
    });
    await links.require(placement.record);
    return placement;
  }

  async list(request: Parameters<FileService['list']>[0]): Promise<FilePage> {
    const parts = partsOf(this.#use.caller, request.root);
    if (parts.length === 0) requirePath(this.#use, request.root);
    const [only] = parts;
    if (parts.length === 1 && only !== undefined) return this.#listPart({ ...request, root: only });
    return this.#listParts(parts, request);
  }

  #listPart({ after, ...request }: Parameters<FileService['list']>[0]): Promise<FilePage> {
    const { links } = this.#use;
    const read = (from: string | undefined): Promise<FilePage> =>
      this.#files.list({ ...request, ...(from !== undefined && { after: from }) });
    if (!links.concern(request.root)) return read(after);
    return keptPage(read, after, (files: FilePage['files']) => links.among(files));
  }

  async #listParts(
    parts: readonly string[],
    { limit, after }: Parameters<FileService['list']>[0],
  ): Promise<FilePage> {
    const files: FilePage['files'][number][] = [];
    const unanswered = new Set<NonNullable<FilePage['unanswered']>[number]>();
    for (const root of parts) {
      const rest = { root, limit: limit - files.length, ...(after !== undefined && { after }) };
      const page = await this.#listPart(rest);
      files.push(...page.files);
      for (const peer of page.unanswered ?? []) unanswered.add(peer);
      const last = files.at(-1);
      const isFull = files.length >= limit && root !== parts.at(-1);
      const next = page.next ?? (isFull ? last?.path : undefined);
      if (next !== undefined) return { files, next, ...unansweredOf(unanswered) };
    }
    return { files, ...unansweredOf(unanswered) };
  }
}

function unansweredOf<Peer>(peers: ReadonlySet<Peer>): { readonly unanswered?: readonly Peer[] } {
  return peers.size === 0 ? {} : { unanswered: [...peers] };
}
