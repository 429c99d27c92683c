import { MIB } from '../units.ts';

/** In a live store, a reader gets a file of at most this size however often it is replaced. */
export const SMALL_FILE_MAX_BYTES = MIB;
