/**
 * GetObjectTagging. Clients ask it before they copy in parts, so it has the tags of the version that a copy
 * takes. Tags change without a new version, and neither the caches nor snapshots have them.
 */
import { snapshotPlaceOf } from '../../base/model/snapshots/snapshot-path.ts';
import { pathOf, type Bucket } from '../../contract/buckets.ts';
import { taggingXml } from '../../contract/s3-xml.ts';
import type { Call } from './authenticator.ts';
import { xmlResponse, type S3Response } from './message.ts';
import { checkVersionId } from './objects.ts';
import { versionIdOf } from './parameters.ts';
import type { WriteParts } from './writes/write-call.ts';

export async function getTagging(
  { writes, stores }: WriteParts,
  { target, caller }: Call,
  bucket: Bucket,
): Promise<S3Response> {
  const { principal } = caller;
  const { path, attributes } = await writes.findSource(pathOf(bucket, target.key), { principal });
  const versionId = versionIdOf(target);
  if (versionId !== undefined) checkVersionId(versionId, attributes);
  if (snapshotPlaceOf(path)) return xmlResponse(200, taggingXml([]));
  // The store has its own deadlines.
  const properties = await stores.storeOf(path).propertiesOf?.(path, new AbortController().signal);
  return xmlResponse(200, taggingXml([...new URLSearchParams(properties?.tagging)]));
}
