/**
 * A FUSE mount looks a name up, so loaded files below the name make it a directory. For one that writes, no
 * listing proves that a name is absent.
 */
export type LookupBy = 'reader' | 'writer';

/** How long ago the store has to have confirmed a loaded file, if that is less than its bound. */
export function maxAgeMsIn(prefer: string): number | undefined {
  const text = /\bmax-age-ms=(\d{1,15})\b/.exec(prefer)?.[1];
  return text === undefined ? undefined : Number(text);
}

/** @param prefer the value of the header `Prefer` */
export function lookupByIn(prefer: string): LookupBy | undefined {
  return /\blookup=(reader|writer)\b/.exec(prefer)?.[1] as LookupBy | undefined;
}
