/** Whether a URL leads to a peer of the cluster. Behind a Service or a forwarded port, only its response tells. */
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { type IncomingMessage, request as plainRequest } from 'node:http';
import { request as secureRequest } from 'node:https';
import { getCACertificates } from 'node:tls';
import { CLUSTER_HEADER } from '../../../base/http/cluster-header.ts';
import type { ClusterView } from '../../../contract/values.ts';

const RESPONSE_MAX_MS = 5000;

export interface KnownCluster {
  readonly view: Pick<ClusterView, 'clusterId' | 'members' | 'guests'>;
  /** The origins by which the job has reached it. */
  readonly peers: readonly string[];
  /** Those that the program's clients may trust, besides the system's. */
  readonly caFiles: readonly (string | undefined)[];
}

/** Undefined: nothing responds there. No credentials are sent. */
export async function leadsToPeer(
  text: string,
  { view, peers, caFiles }: KnownCluster,
): Promise<boolean | undefined> {
  const url = URL.parse(text);
  if (!url || !/^https?:$/.test(url.protocol)) return false;
  const known = [...view.members, ...(view.guests ?? [])].flatMap((it) => [
    it.restEndpoint,
    it.s3Endpoint,
  ]);
  if ([...peers, ...known].some((each) => URL.parse(each ?? '')?.host === url.host)) return true;
  const own = await Promise.all(
    caFiles.map(async (file) => (file ? readFile(file, 'utf8').catch(() => []) : [])),
  );
  const request = (url.protocol === 'https:' ? secureRequest : plainRequest)(
    url.origin + url.pathname,
    {
      method: 'HEAD',
      headers: { [CLUSTER_HEADER]: view.clusterId },
      ca: [...getCACertificates('default'), ...getCACertificates('system'), ...own.flat()],
      agent: false,
      signal: AbortSignal.timeout(RESPONSE_MAX_MS),
    },
  );
  try {
    const [response] = (await once(request.end(), 'response')) as [IncomingMessage];
    if (response.headers[CLUSTER_HEADER] === view.clusterId) return true;
    // A proxy has no peer behind it at present.
    return [502, 503, 504].includes(response.statusCode ?? 0) ? undefined : false;
  } catch {
    return undefined;
  } finally {
    request.on('error', () => undefined).destroy();
  }
}
