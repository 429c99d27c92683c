/**
 * The pages of one listing, compared with the caches. While nearly everything is unchanged, several pages of the
 * store make one, so that a request to an owner covers many of its files.
 */
import type { Placement } from '../../../../base/model/placement.ts';
import { catalogRange } from '../../../../cache/file-catalog.ts';
import type { ListPage } from '../../../../stores/under-store.ts';
import { rootOf } from '../../listing/roots.ts';
import type { FileFilter } from '../../spec/file-filter.ts';
import type { JobLister } from '../job-lister.ts';
import { Differences, type DifferencesOptions } from './differences.ts';
import { rangesOf, type RangeRules } from './listed-ranges.ts';
import { OwnOrderPage } from './own-order.ts';
import type { EqualFiles } from './range-questions.ts';
import { skippedOf } from './skipped-files.ts';
import type { SkippedFiles } from '../pass/file-window.ts';

export interface ComparedPagesOptions extends Omit<DifferencesOptions, 'isReachable'> {
  readonly lister: Pick<JobLister, 'next' | 'roots'>;
  readonly accepts: FileFilter;
  readonly placement: () => Placement;
  /** Of a load with `fit`. */
  readonly part: number | undefined;
}

const JOINED_MAX_COUNT = 8;

export class ComparedPages {
  readonly #options: ComparedPagesOptions;
  readonly #differences: Differences;
  #joinedCount = 1;

  constructor(options: ComparedPagesOptions) {
    const isReachable: DifferencesOptions['isReachable'] = (peer) =>
      options.placement().isReachable(peer);
    this.#options = options;
    this.#differences = new Differences({ ...options, isReachable });
  }

  get isCatchUp(): boolean {
    return this.#options.isCatchUp;
  }

  /** @throws as the lister does */
  async next(after: string | undefined, limit: number): Promise<ListPage> {
    const { lister } = this.#options;
    let page = await lister.next(after, limit);
    for (let count = 1; count < this.#joinedCount && !page.done; count++) {
      const next = await lister.next(page.cursor ?? after, limit);
      const unlisted = [...(page.unlisted ?? []), ...(next.unlisted ?? [])];
      page = { ...page, ...next, objects: page.objects.concat(next.objects), unlisted };
    }
    return page;
  }

  /** The files of the page that need no tasks, in order. @param after as `next` has got it */
  async skip(page: ListPage, after: string | undefined): Promise<SkippedFiles[]> {
    const equal = await this.holdEqual(page, after);
    return equal.flatMap((files) => skippedOf(files, this.#options.pass.pass));
  }

  /** The same files, not counted. */
  async holdEqual(page: ListPage, after: string | undefined): Promise<EqualFiles[]> {
    const { accepts, placement } = this.#options;
    const objects = page.objects.filter(accepts);
    const own = page.hasOwnOrder ? new OwnOrderPage(objects) : undefined;
    const rules = { ...this.#options, placement: placement(), rootOf: await this.#rootFinder() };
    let equal: EqualFiles[] = [];
    for (const ranges of own?.ranges(after, rules) ?? rangesOf(objects, after, rules))
      equal = equal.concat(await this.#differences.holdEqual(ranges));
    const changedCount = equal.reduce((left, { files }) => left - files.length, objects.length);
    const isQuiet = JOINED_MAX_COUNT * changedCount < objects.length;
    this.#joinedCount = isQuiet ? Math.min(JOINED_MAX_COUNT, 2 * this.#joinedCount) : 1;
    return own?.inListedOrder(equal) ?? equal;
  }

  async #rootFinder(): Promise<RangeRules['rootOf']> {
    const roots = await this.#options.lister.roots();
    let last: { readonly root: string; readonly prefix: string } | undefined;
    return (path) => {
      if (last && path.startsWith(last.prefix)) return last.root;
      const root = rootOf(roots, path) ?? path;
      last = root === path ? undefined : { root, prefix: catalogRange(root).prefix };
      return last?.root;
    };
  }
}
