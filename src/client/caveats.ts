/** What clients say of a response that a peer has marked. */
export const MIXED_LISTING =
  'the listing may mix loaded files with a later state of the store: load the path again, or give it a snapshot or a freshness';

export const UNSURE_VERSION =
  'the version is that of the store, because members that may have a loaded one do not respond';
