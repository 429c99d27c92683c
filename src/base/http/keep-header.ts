/** Header of a write. With `true`, the peer keeps the bytes for a load of the object. */
export const KEEP_HEADER = 'x-ringload-keep';
