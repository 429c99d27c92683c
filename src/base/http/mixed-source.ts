/** Marks a listing that may have both the loaded state of a directory and that of the store. */
export const MIXED_FIELD = ['x-ringload-mixed', 'true'] as const;
