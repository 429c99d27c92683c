/** Has the snapshots that one request reads, as `chosen-snapshots.ts` writes them. A job has its own in its token. */
export const SNAPSHOTS_HEADER = 'X-Ringload-Snapshots';
