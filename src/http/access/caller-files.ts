/** Files as one caller may read them. Lists show what lies below the caller's paths. */
import { partsOf } from '../../access/principal.ts';
import { errorFor } from '../../access/shown-text.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { keptPage } from '../../ufs/browse.ts';
import type { BatchService, DirectoryService, FileService, WantedRange } from '../services.ts';
import { requirePath, type Use } from './use.ts';

/** A path that the caller may not use is an error in its place. */
export function batchesFor(
  { batches, files }: { readonly batches: BatchService; readonly files: FileService },
  use: Use,
): BatchService {
  if (use.caller.paths === undefined) return batches;
  const own = new CallerFiles(files, use);
  const checked = (wanted: WantedRange | RingloadError): WantedRange | RingloadError => {
    try {
      if (!(wanted instanceof RingloadError)) requirePath(use, wanted.path);
      return wanted;
    } catch (thrown) {
      return toRingloadError(thrown);
    }
  };
  return {
    async *gather(asked) {
      const wanted = asked.map(checked);
      const inOrder = wanted.values();
      for await (const result of batches.gather(wanted)) {
        const { value: each } = inOrder.next();
        const shown = errorFor(use.caller, result);
        if (!each || each instanceof RingloadError || !use.links.concern(each.path)) {
          yield shown;
          continue;
        }
        const { path } = each;
        const check =
          result instanceof RingloadError
            ? own.refuseForeign(path)
            : use.links.require({ path, linkTarget: result.record.linkTarget });
        yield await check.then(() => shown, toRingloadError);
      }
    },
  };
}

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
    return this.#use.links.found(path, () => this.#files.stat(path));
  }

  async placement(path: string, from?: number): ReturnType<FileService['placement']> {
    requirePath(this.#use, path);
    const placement = await this.#files.placement(path, from).catch(this.#unlessForeign(path));
    await this.#use.links.require(placement.record);
    return placement;
  }

  async read(...request: Parameters<FileService['read']>): ReturnType<FileService['read']> {
    const [path] = request;
    const { links } = this.#use;
    requirePath(this.#use, path);
    if (!links.concern(path)) return this.#files.read(...request);
    // The record of the opened range is checked: an earlier one may be of another file.
    const range = await this.#files.read(...request).catch(this.#unlessForeign(path));
    await links.require(range.record).catch(async (thrown: unknown) => {
      await range.body[Symbol.asyncIterator]().return?.();
      throw thrown;
    });
    return range;
  }

  /**
   * For a request that has failed: its error could reveal the size of a foreign file, or that there is
   * none. @throws forbidden if a link leads the path outside those of the caller
   */
  async refuseForeign(path: string): Promise<void> {
    const { links } = this.#use;
    if (links.concern(path))
      await links.require(await this.#files.stat(path).catch(() => ({ path })));
  }

  #unlessForeign(path: string): (thrown: unknown) => Promise<never> {
    return async (thrown) => {
      await this.refuseForeign(path);
      throw thrown;
    };
  }

  recycle(chunk: Uint8Array): void {
    this.#files.recycle?.(chunk);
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
