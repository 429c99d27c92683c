/**
 * Creates the bearer tokens of the data endpoints. A token proves knowledge of a cluster secret and
 * is valid in one cluster only.
 */
import { createHmac } from 'node:crypto';
import type { ClusterId } from '../../base/ids.ts';

/** One token for each secret, with commas between. */
export function dataTokens(secrets: readonly string[], cluster: ClusterId): string {
  return secrets.map((secret) => dataToken(secret, cluster)).join(',');
}

export function dataToken(secret: string, cluster: ClusterId): string {
  return createHmac('sha256', secret)
    .update(`ringload data endpoint\0${cluster}`)
    .digest('base64url');
}
