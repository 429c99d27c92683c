/** The marker of a directory has the directory's time in its attributes, and no load fetches these. */
import type { StoreFacts } from '../door.ts';
import type { MarkedFile } from './store-lookups.ts';

export function isMarker({ path }: { readonly path: string }): boolean {
  return path.endsWith('/');
}

export async function withMarkerAttributes(
  found: MarkedFile,
  store: Partial<Pick<StoreFacts, 'attributesAtStore'>>,
): Promise<MarkedFile> {
  if (found.attributes || !isMarker(found)) return found;
  const attributes = await store.attributesAtStore?.(found);
  return attributes ? { ...found, attributes } : found;
}
