/** How a response says that it has a loaded version which the store could not be asked about. */
export const UNTESTED_FIELD = ['x-ringload-unchecked', 'true'] as const;
