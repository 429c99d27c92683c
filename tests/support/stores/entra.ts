/** A mock of Microsoft Entra over TLS, and of a host's endpoint for managed identities, on loopback. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { CertificateAuthority } from '../certificates.ts';
import { tempFolder } from '../temp-folder.ts';

export const TENANT = '11111111-2222-3333-4444-555555555555';

export type Entra = Awaited<ReturnType<typeof startEntra>>;

export async function startEntra() {
  const folder = await tempFolder('entra');
  const authority = new CertificateAuthority();
  const identity = authority.issue({ names: ['127.0.0.1'] });
  const authorityFile = join(folder.path, 'authority.pem');
  await writeFile(authorityFile, authority.cert);
  const state = {
    /** The parameters of each request for a token. */
    requests: [] as Record<string, string>[],
    lifeS: 3600,
    /** In place of a token. Status 0: no response. */
    refusal: undefined as { status: number; error: string; text: string } | undefined,
    onToken: (_token: string): unknown => undefined,
  };

  const serve = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const { pathname, searchParams } = new URL(request.url ?? '', 'http://127.0.0.1');
    const send = (status: number, json: object): void => {
      response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(json));
    };
    if (pathname.endsWith('/openid-configuration')) {
      const base = `${urlOf(secure, 'https')}/${TENANT}`;
      send(200, {
        issuer: `${base}/v2.0`,
        authorization_endpoint: `${base}/oauth2/v2.0/authorize`,
        token_endpoint: `${base}/oauth2/v2.0/token`,
        jwks_uri: `${base}/keys`,
      });
      return;
    }
    const form = new URLSearchParams(await text(request));
    state.requests.push(Object.fromEntries([...searchParams, ...form]));
    const { refusal, lifeS } = state;
    if (refusal) {
      const { status, error } = refusal;
      if (status > 0) send(status, { error, error_description: refusal.text });
      return;
    }
    const now = Math.floor(Date.now() / 1000);
    // The claims that Azurite checks.
    const claims = {
      aud: 'https://storage.azure.com',
      iss: `https://sts.windows.net/${TENANT}/`,
      iat: now - 60,
      nbf: now - 60,
      exp: now + lifeS,
      jti: state.requests.length,
    };
    const parts = [{ alg: 'RS256', typ: 'JWT' }, claims, 'signature'];
    const token = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'));
    state.onToken(token.join('.'));
    send(200, {
      access_token: token.join('.'),
      token_type: 'Bearer',
      expires_in: lifeS,
      expires_on: String(claims.exp),
      resource: claims.aud,
    });
  };
  const secure = createSecureServer(identity, (request, response) => void serve(request, response));
  const plain = createServer((request, response) => void serve(request, response));
  const urlOf = (server: typeof plain | typeof secure, scheme: string): string =>
    `${scheme}://127.0.0.1:${(server.address() as AddressInfo).port}`;
  for (const server of [secure, plain]) await once(server.listen(0, '127.0.0.1'), 'listening');

  return Object.assign(state, {
    folder: folder.path,
    /** For 127.0.0.1, of the authority that `env` names. */
    identity,
    authority: authority.cert,
    env: {
      AZURE_AUTHORITY_HOST: urlOf(secure, 'https'),
      AZURE_TENANT_ID: TENANT,
      SSL_CERT_FILE: authorityFile,
    },
    /** The library reads it from the process. Without it, it would ask the real metadata address. */
    managedEnv: { AZURE_POD_IDENTITY_AUTHORITY_HOST: urlOf(plain, 'http') },
    [Symbol.asyncDispose]: async () => {
      for (const server of [secure, plain]) server.close().closeAllConnections();
      await folder[Symbol.asyncDispose]();
    },
  });
}
