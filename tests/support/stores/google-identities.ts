/** Google's services for tokens on loopback: OAuth, STS, impersonation, and the metadata server. */
import { generateKeyPairSync, verify } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type RequestListener } from 'node:http';
import { createServer as createSecureServer, type ServerOptions } from 'node:https';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import type { FakeGcs } from './gcs.ts';

const { publicKey, privateKey } = generateKeyPairSync('rsa', {
  modulusLength: 2048,
  publicKeyEncoding: { type: 'spki', format: 'pem' },
  privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
});
export const REFRESH_TOKEN = 'canary-refresh-token';
export const SUBJECT_TOKEN = 'canary-token-of-the-pod';

export type GoogleIdentities = Awaited<ReturnType<typeof startGoogleIdentities>>;

/** @param gcs accepts the tokens */
export async function startGoogleIdentities(gcs: FakeGcs, tls?: ServerOptions) {
  const state = {
    /** How each token was obtained. */
    grants: [] as string[],
    /** If set, the status of all responses. */
    status: undefined as number | undefined,
  };
  const listener: RequestListener = (request, response) => {
    void text(request).then((body) => {
      const grant = state.status ? undefined : grantOf(request, new URLSearchParams(body), gcs);
      const token = `ya29.canary-${grant}-${state.grants.length}`;
      if (grant) {
        state.grants.push(grant);
        gcs.tokens.add(token);
      }
      const headers = { 'content-type': 'application/json', 'metadata-flavor': 'Google' };
      response.writeHead(state.status ?? (grant ? 200 : 400), headers);
      const expireTime = new Date(Date.now() + 3_600_000).toISOString();
      const given = { access_token: token, expires_in: 3600, accessToken: token, expireTime };
      response.end(
        JSON.stringify(grant ? given : { error: 'invalid_grant', error_description: body }),
      );
    });
  };
  const server = tls ? createSecureServer(tls, listener) : createServer(listener);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const url = `${tls ? 'https' : 'http'}://${host}`;
  const impersonation = {
    service_account_impersonation_url: `${url}/v1/projects/-/serviceAccounts/reader@p.iam.gserviceaccount.com:generateAccessToken`,
  };
  const token_uri = `${url}/token`;
  return Object.assign(state, {
    host,
    impersonation,
    key: {
      type: 'service_account',
      client_email: 'reader@p.iam.gserviceaccount.com',
      private_key: privateKey,
      token_uri,
    },
    user: {
      type: 'authorized_user',
      client_id: 'gcloud',
      client_secret: 'canary-client-secret',
      refresh_token: REFRESH_TOKEN,
      token_uri,
    },
    external: (file: string) => ({
      type: 'external_account',
      audience:
        '//iam.googleapis.com/projects/1/locations/global/workloadIdentityPools/a/providers/b',
      subject_token_type: 'urn:ietf:params:oauth:token-type:jwt',
      token_url: `${url}/v1/token`,
      credential_source: { file },
    }),
    async [Symbol.asyncDispose]() {
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    },
  });
}

function grantOf(
  { url = '', headers }: IncomingMessage,
  form: URLSearchParams,
  gcs: FakeGcs,
): string | undefined {
  if (url === '/computeMetadata/v1/instance/service-accounts/default/token') {
    return headers['metadata-flavor'] === 'Google' ? 'metadata' : undefined;
  }
  if (url.endsWith('/reader@p.iam.gserviceaccount.com:generateAccessToken')) {
    const caller = headers.authorization?.replace('Bearer ', '') ?? '';
    // Only the impersonated account may read the bucket.
    return gcs.tokens.delete(caller) ? 'impersonation' : undefined;
  }
  if (url === '/v1/token') return form.get('subject_token') === SUBJECT_TOKEN ? 'sts' : undefined;
  if (form.get('refresh_token') === REFRESH_TOKEN) return 'user';
  const [head, claims, signature = ''] = (form.get('assertion') ?? '').split('.');
  const signed = Buffer.from(`${head}.${claims}`);
  return verify('sha256', signed, publicKey, Buffer.from(signature, 'base64url'))
    ? 'key'
    : undefined;
}
