/** The bucket `b` of an S3 store whose responses a test writes, behind an under store that writes. */
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { UfsLimits } from '../../src/stores/mounts.ts';
import type { S3Mount } from '../../src/stores/s3/kind.ts';
import { S3UnderStore } from '../../src/stores/s3/s3-under-store.ts';
import { CANARY_KEY, CANARY_SECRET, PATIENT_LIMITS } from './s3-fixture.ts';
import { ufsDependencies } from './ufs-dependencies.ts';

export interface StoreRequest {
  readonly method: string;
  readonly url: URL;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

export interface ScriptedStore extends AsyncDisposable {
  readonly store: S3UnderStore;
  readonly requests: readonly StoreRequest[];
}

/** The under store signs for us-east-1, and makes no retries unless `limits` says so. */
export async function startScriptedStore(
  respond: (request: StoreRequest, response: ServerResponse) => unknown,
  limits: Partial<UfsLimits> = {},
  settings: Partial<S3Mount> = {},
): Promise<ScriptedStore> {
  const requests: StoreRequest[] = [];
  const server = createServer((incoming, response) => {
    const { method = '', url = '', headers } = incoming;
    const chunks: Buffer[] = [];
    incoming.on('data', (chunk: Buffer) => chunks.push(chunk));
    incoming.once('end', () => {
      const body = Buffer.concat(chunks);
      const request = { method, url: new URL(url, 'http://store'), headers, body };
      requests.push(request);
      respond(request, response);
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const store = new S3UnderStore(
    {
      path: 's3://b',
      endpoint: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
      region: 'us-east-1',
      writes: 'live',
      ...settings,
      credentials: { kind: 'env', accessKeyIdName: 'ID', secretAccessKeyName: 'SECRET' },
      limits: { ...PATIENT_LIMITS, retryMaxCount: 0, ...limits },
    },
    ufsDependencies({ ID: CANARY_KEY, SECRET: CANARY_SECRET }),
  );
  const dispose = async (): Promise<void> => {
    await store.close();
    server.closeAllConnections();
    server.close();
  };
  return { store, requests, [Symbol.asyncDispose]: dispose };
}
