/**
 * What it means that a listing lacks a file. An absence is a deletion only outside the gaps that the
 * store names. Loads, snapshots, schedules, `cache check` and `get --delete` all judge it here.
 */
import type { ListingGap, ListPage, ListRequest, UnlistedPath } from './under-store.ts';

/** `unproved`: the file may exist, so nothing of it may be removed. */
export type Evidence = 'present' | 'absent' | 'unproved';

/** Undefined if the store refuses the request, or fails. */
type List = (request: ListRequest) => Promise<ListPage | undefined>;

/** The reason of a gap at a link. It does not reveal whether the target exists. */
export const UNFOLLOWED_LINK = 'it is a symbolic link that is not followed';

/** The gaps of the pages of one listing. */
export class Gaps {
  readonly #byPath = new Map<string, ListingGap>();

  get isEmpty(): boolean {
    return this.#byPath.size === 0;
  }

  get links(): string[] {
    return [...this.#byPath.values()].flatMap((gap) =>
      gap.reason === UNFOLLOWED_LINK ? gap.path : [],
    );
  }

  add(gaps: readonly ListingGap[] = []): void {
    for (const gap of gaps) {
      if (gap.needsLookup !== true || !this.#byPath.has(gap.path)) this.#byPath.set(gap.path, gap);
    }
  }

  /** The innermost gap that has the path. */
  around(path: string): ListingGap | undefined {
    for (let end = path.length; end > 0; end = path.lastIndexOf('/', end - 1)) {
      const gap = this.#byPath.get(path.slice(0, end));
      if (gap) return gap;
    }
    return undefined;
  }
}

/** The gap that a path leaves which a listing cannot describe or enter. */
export function gapOf({ path, error }: UnlistedPath): ListingGap {
  return { path: path.replace(/\/$/, ''), reason: error.message };
}

/**
 * Asks the store for one name. That is a listing, because S3 refuses the HEAD of a missing key where a
 * policy names prefixes.
 */
export async function lookUp(list: List, path: string): Promise<Evidence> {
  const page = await list({ root: path, limit: 1, namesUnlisted: true, provesAbsence: true });
  if (page?.objects[0]?.path === path) return 'present';
  if (!page || (page.objects.length === 0 && !page.done)) return 'unproved';
  return page.gaps?.some((gap) => gap.path === path) ? 'unproved' : 'absent';
}

/** Asks for names below the roots of a listing, those of one root after each other. */
export class Absences {
  readonly #list: List;
  #lastRoot:
    | { readonly path: string; readonly evidence: Promise<Evidence | 'emptied'> }
    | undefined;

  constructor(list: List) {
    this.#list = list;
  }

  /**
   * `emptied`: the store denies the file, but shows no other one either. That proves nothing, because a wrong endpoint
   * looks the same.
   * @param roots above the file, the innermost first. A policy may allow listings only of that one.
   */
  async evidenceOf(path: string, ...roots: string[]): Promise<Evidence | 'emptied'> {
    const evidence = await lookUp(this.#list, path);
    if (evidence !== 'absent') return evidence;
    const [root = path] = roots;
    if (this.#lastRoot?.path !== root)
      this.#lastRoot = { path: root, evidence: this.#below(roots) };
    return this.#lastRoot.evidence;
  }

  async #below(roots: readonly string[]): Promise<Evidence | 'emptied'> {
    for (const root of new Set(roots)) {
      const page = await this.#list({ root, limit: 1, namesUnlisted: true });
      if (!page) return 'unproved';
      if (page.objects.length > 0 || !page.done) return 'absent';
    }
    return 'emptied';
  }
}
