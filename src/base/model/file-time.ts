/** Compares times of files by whole seconds: listings and lookups of a store differ in their precision. */
export function isLaterTime(mtimeMs: number, thanMs: number): boolean {
  return Math.floor(mtimeMs / 1000) > Math.floor(thanMs / 1000);
}

export function isOtherTime(mtimeMs: number, thanMs: number): boolean {
  return isLaterTime(mtimeMs, thanMs) || isLaterTime(thanMs, mtimeMs);
}
