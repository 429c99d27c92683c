/** Collaborators of the cache that do nothing. */
import type { ScanSegment } from '../../../src/cache/segment-cache.ts';

/** The cache reads the bytes of checks and moves itself. */
export const NO_SCAN: ScanSegment = async () => undefined;
