/** Finds the filter of a load that leaves a file out. It is apart from `explain`, so that the console needs no RE2. */
import { type LoadFilters, namesOf } from '../../../base/model/load-filters.ts';
import { compileFilters, type FilteredFile } from '../../../load/job/spec/file-filter.ts';

const BY_FACTS = ['minSizeBytes', 'maxSizeBytes', 'modifiedAfterMs', 'modifiedBeforeMs'] as const;

/** @param facts undefined: only the filters of names are tried */
export function refusingFilterOf(
  filters: LoadFilters,
  path: string,
  facts: Omit<FilteredFile, 'path'> | undefined,
): LoadFilters | undefined {
  const { exclude = [], ...names } = namesOf(filters);
  const single: LoadFilters[] = [
    ...Object.entries(names).map(([name, value]) => ({ [name]: value })),
    ...exclude.map((glob) => ({ exclude: [glob] })),
    ...BY_FACTS.filter((name) => facts && name in filters).map((name) => ({
      [name]: filters[name],
    })),
  ];
  const file = { sizeBytes: 0, mtimeMs: 0, ...facts, path };
  return single.find((filter) => !compileFilters(filter)(file));
}
