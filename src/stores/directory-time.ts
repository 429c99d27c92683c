/**
 * When a directory was written, in a store that has only keys: at the time of the newest file below it,
 * or of its marker, the empty object with its name and a slash.
 *
 * A rename gives all copies new times. So it writes the old time into the content type of the marker, and the
 * marker in a later second than the copies. Only such a marker has to be looked up beside the listing.
 */
import { isLaterTime } from '../base/model/file-time.ts';
import type { ObjectAttributes } from '../base/model/object-attributes.ts';
import type { WriteField } from './store-writer.ts';
import type { UfsObject } from './under-store.ts';

/** In milliseconds since 1970. Not user metadata, which SeaweedFS drops from a marker. */
const KEPT_TIME = /^application\/x-directory; ?mtime=(\d+)$/;

/** After this time, a store that counts whole seconds gives a later one. */
export const TIME_STEP_MS = 1100;

export interface Marker {
  readonly mtimeMs: number;
  readonly lookUp: () => Promise<{ readonly attributes?: ObjectAttributes } | undefined>;
}

type Listed = Pick<UfsObject, 'path' | 'mtimeMs'>;

/** As {@link directoryTimeOf}, without a request. Undefined: the marker has to be looked up. */
export function listedTimeOf(below: readonly Listed[], markerMs = 0): number | undefined {
  const files = below.filter(({ path }) => !path.endsWith('/'));
  const newestMs = Math.max(0, ...(files.length > 0 ? files : below).map((it) => it.mtimeMs));
  const mayBeRenamed = files.length > 0 && markerMs > 0 && isLaterTime(markerMs, newestMs);
  return mayBeRenamed ? undefined : Math.max(newestMs, markerMs);
}

/** @param below the objects at every depth, without the directory's own marker @returns 0 if unknown */
export async function directoryTimeOf(
  below: readonly Listed[],
  marker: Marker | undefined,
): Promise<number> {
  const listedMs = listedTimeOf(below, marker?.mtimeMs);
  if (listedMs !== undefined || !marker) return listedMs ?? 0;
  const attributes = (await marker.lookUp())?.attributes;
  const [, type = ''] = attributes?.find(([name]) => name === 'content-type') ?? [];
  const keptMs = Number(KEPT_TIME.exec(type)?.[1]);
  return keptMs > 0 && keptMs <= marker.mtimeMs ? keptMs : marker.mtimeMs;
}

/** For the marker of a renamed directory. */
export function keptTimeField(mtimeMs: number): WriteField {
  return ['content-type', `application/x-directory; mtime=${String(Math.floor(mtimeMs))}`];
}
