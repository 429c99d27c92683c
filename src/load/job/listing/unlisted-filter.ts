/**
 * A path that cannot be listed fails a load only if the load's filters of names let it pass. The same holds for a
 * link that leads outside the store, although listings for readers leave it out.
 */
import type { ListPage, UnlistedPath } from '../../../stores/under-store.ts';
import { OUTSIDE_LINK_REMEDY } from '../report/warnings.ts';
import { compileFilters } from '../spec/file-filter.ts';
import type { JobSpec } from '../spec/spec.ts';

/** Only a pattern that matches all of a directory matches this below it. */
const ANY_FILE = '\u0001/\u0001';

/** Marks as excluded what the filters leave out. Size and time of such a path are unknown. */
export function unlistedFilter({
  include,
  exclude,
  fileFilterRegex,
  linksWithin,
}: JobSpec): (page: ListPage) => ListPage {
  const ofDirectories = { ...(exclude && { exclude }) };
  const mayEnter = compileFilters(ofDirectories);
  const accepts = compileFilters({
    ...ofDirectories,
    ...(include && { include }),
    ...(fileFilterRegex !== undefined && { fileFilterRegex }),
  });
  const facts = { sizeBytes: 0, mtimeMs: 0 };
  const isWanted = ({ path, isFile }: UnlistedPath): boolean =>
    isFile
      ? accepts({ path, ...facts })
      : !path.endsWith('/') || mayEnter({ path: path + ANY_FILE, ...facts });
  const isWantedLink = ({ path, outside }: UnlistedPath): boolean =>
    outside === 'file'
      ? accepts({ path, ...facts })
      : outside === 'directory' &&
        [path, `${path}/${ANY_FILE}`].every((it) => mayEnter({ path: it, ...facts }));
  return (page) => {
    const unlisted = page.unlisted?.map((each) => {
      if (isWantedLink(each)) {
        const message = `${each.error.message}: ${OUTSIDE_LINK_REMEDY}`;
        return { path: each.path, error: { ...each.error, message } };
      }
      const mayHideFiles = each.isExcluded ? linksWithin !== undefined : !isWanted(each);
      return mayHideFiles ? { ...each, isExcluded: true, mayHideFiles } : each;
    });
    return unlisted ? { ...page, unlisted } : page;
  };
}
