/**
 * A FUSE mount looks a name up, so loaded files below the name make it a directory. For one that writes, no
 * listing proves that a name is absent.
 */
export type LookupBy = 'reader' | 'writer';

/** @param prefer the value of the header `Prefer` */
export function lookupByIn(prefer: string): LookupBy | undefined {
  return /\blookup=(reader|writer)\b/.exec(prefer)?.[1] as LookupBy | undefined;
}
