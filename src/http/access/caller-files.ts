/** Files as one caller may read them. Lists show what lies below the caller's paths. */
import { partsOf } from '../../access/principal.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { BatchService, DirectoryService, FileService } from '../services.ts';
import { requirePath, type Use } from './use.ts';

/** A path that the caller may not use is an error in its place. */
export function batchesFor(batches: BatchService, use: Use): BatchService {
  return {
    gather: (wanted) =>
      batches.gather(
        wanted.map((each) => {
          if (each instanceof RingloadError) return each;
          try {
            requirePath(use, each.path);
            return each;
          } catch (thrown) {
            return toRingloadError(thrown);
          }
        }),
      ),
  };
}

/** Above its own paths a caller sees the directories that lead to them, one level at a time. */
export function directoriesFor(directories: DirectoryService, use: Use): DirectoryService {
  return {
    children: async (request) => {
      const { path } = request;
      const parts = partsOf(use.caller, path);
      if (parts.length === 0 || request.isRecursive === true) requirePath(use, path);
      if (parts[0] === path) return directories.children(request);
      const names = parts.map((part) => part.slice(path.length + 1).split('/', 1)[0] ?? '');
      return { directories: [...new Set(names)].map((name) => `${path}/${name}`), files: [] };
    },
  };
}

type FilePage = Awaited<ReturnType<FileService['list']>>;

export class CallerFiles implements FileService {
  readonly #files: FileService;
  readonly #use: Use;

  constructor(files: FileService, use: Use) {
    this.#files = files;
    this.#use = use;
  }

  async stat(path: string): ReturnType<FileService['stat']> {
    requirePath(this.#use, path);
    return this.#files.stat(path);
  }

  async placement(path: string, from?: number): ReturnType<FileService['placement']> {
    requirePath(this.#use, path);
    return this.#files.placement(path, from);
  }

  async read(...request: Parameters<FileService['read']>): ReturnType<FileService['read']> {
    requirePath(this.#use, request[0]);
    return this.#files.read(...request);
  }

  recycle(chunk: Uint8Array): void {
    this.#files.recycle?.(chunk);
  }

  async list(request: Parameters<FileService['list']>[0]): Promise<FilePage> {
    const parts = partsOf(this.#use.caller, request.root);
    if (parts.length === 0) requirePath(this.#use, request.root);
    const [only] = parts;
    if (parts.length === 1 && only !== undefined)
      return this.#files.list({ ...request, root: only });
    return this.#listParts(parts, request);
  }

  async #listParts(
    parts: readonly string[],
    { limit, after }: Parameters<FileService['list']>[0],
  ): Promise<FilePage> {
    const files: FilePage['files'][number][] = [];
    const unanswered = new Set<NonNullable<FilePage['unanswered']>[number]>();
    for (const root of parts) {
      const rest = { root, limit: limit - files.length, ...(after !== undefined && { after }) };
      const page = await this.#files.list(rest);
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
