/** How peers and mounts tell that a copy or rename has taken another state than the loaded one. */

/** Mixed listings have it too. */
export const MIXED_FIELD = ['x-ringload-mixed', 'true'] as const;

export const MIXED_SOURCE =
  'a copy or rename takes the files of the store, which may differ from the loaded ones that readers got';
