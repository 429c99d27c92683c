/** Fills whose bytes are received and checked, but not written. They measure a source without a disk. */
import { RingloadError } from '../base/errors.ts';
import type { Extent } from '../cache/segment-cache.ts';
import type { ExtentPlacer } from './data-plane.ts';

/** The file of such fills. */
export const NOWHERE = '/dev/null';
const NO_DIRECTORY = -1;

export function extentNowhere(lengthBytes: number): Extent {
  return { directoryIndex: NO_DIRECTORY, regionId: 0, offset: 0, lengthBytes };
}

/** A placer that also knows the extents of {@link extentNowhere}. */
export function orNowhere(cache: ExtentPlacer): ExtentPlacer {
  const isCached = ({ directoryIndex }: Extent): boolean => directoryIndex !== NO_DIRECTORY;
  const hash = new Uint32Array(4);
  return {
    place: (extent) =>
      isCached(extent)
        ? cache.place(extent)
        : { path: NOWHERE, offset: 0, length: extent.lengthBytes, ownsPages: true, hash },
    written: (extent) => {
      if (isCached(extent)) cache.written(extent);
    },
    writeFailed: (extent, code, message) =>
      isCached(extent)
        ? cache.writeFailed(extent, code, message)
        : new RingloadError('cache_io', message),
  };
}
