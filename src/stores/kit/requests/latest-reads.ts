/** Reads a small object with one request that names no version. The response is checked like that of a range. */
import { RingloadError } from '../../../base/errors.ts';
import type { Scope } from '../../cancel.ts';
import { mismatchOf } from '../../table.ts';
import type { WholeObject } from '../../under-store.ts';
import { badResponse } from '../failures.ts';
import { factsIn } from '../protocol.ts';
import { verifierFor } from './store-calls.ts';
import { bodyOf, type StoreClient } from './store-client.ts';

interface LatestRead {
  readonly path: string;
  readonly maxBytes: number;
  /** The mount compares the checksums of responses. */
  readonly isCompared: boolean;
}

/** One attempt of `UnderStore.readLatest`. */
export async function readLatest(
  client: StoreClient,
  { path, maxBytes, isCompared }: LatestRead,
  scope: Scope,
): Promise<WholeObject | undefined> {
  const { latest } = client.protocol;
  const request = latest?.request(path);
  if (!latest || !request) return undefined;
  const response = await client.send(request, scope, { quota: 'ranges' });
  try {
    const { headers } = response;
    if (!(Number(headers['content-length']) <= maxBytes)) return undefined;
    const object = { ...factsIn(headers, path), version: latest.versionIn(headers, path) };
    const whole = { ...object, offset: 0, length: object.sizeBytes };
    const { sum, attributes } = client.protocol.judge(response, whole, 0);
    const bytes = await bodyOf(response, maxBytes, scope);
    if (bytes.length !== object.sizeBytes) throw badResponse(scope.action, 'the body is cut');
    const verifier = sum && isCompared ? verifierFor(sum, bytes.length) : undefined;
    verifier?.update(bytes);
    if (verifier?.matches() === false)
      throw new RingloadError('ufs_corrupt', mismatchOf(path, verifier.algorithm));
    return { object: { ...object, ...(attributes && { attributes }) }, bytes };
  } finally {
    response.body.destroy();
  }
}
