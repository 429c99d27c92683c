/**
 * Gets the access tokens of a mount. The first of these is its identity: the mount's `credentials`, the
 * file in GOOGLE_APPLICATION_CREDENTIALS, the file of gcloud, the metadata server.
 *
 * Google's library exchanges the content of a file for a token, and is loaded only for that. Its own
 * search for credentials is not used, because it also starts gcloud to find a project. Its errors hold
 * the request with its secrets, so only a status and an error code are passed on.
 *
 * A file of credentials is read again for each new token.
 */
import { readFile } from 'node:fs/promises';
import { Agent } from 'node:http';
import { get, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import type * as Library from 'google-auth-library';
import { RingloadError } from '../../base/errors.ts';
import { UFS_DEFAULT_LIMITS, type MountConfig } from '../mounts.ts';
import type { BearerToken, TokenSource } from '../kit/bearer-tokens.ts';
import type { UnderStoreDependencies } from '../dependencies.ts';
import { Secrets } from '../kit/secrets.ts';
import { createSockets } from '../kit/requests/sockets.ts';

const SCOPES = ['https://www.googleapis.com/auth/cloud-platform'];
const TOKEN_URL = 'https://oauth2.googleapis.com/token';
const TIMEOUT_MS = 10_000;
/** The lifetime of a token that does not tell it. */
const UNKNOWN_LIFE_MS = 120_000;

type Exports = Omit<typeof Library, 'default'>;

interface CredentialsFile extends Library.JWTInput {
  readonly token_uri?: string;
  readonly service_account_impersonation_url?: string;
  readonly source_credentials?: CredentialsFile;
  readonly delegates?: string[];
}

interface LibraryError {
  readonly code?: unknown;
  readonly response?: {
    readonly status: number;
    readonly data?: { readonly error?: string | { readonly status?: string } };
  };
}

export function googleTokens(
  mount: MountConfig,
  dependencies: UnderStoreDependencies,
): TokenSource {
  const { env, clock } = dependencies;
  const secrets = new Secrets(mount, dependencies);
  let hasMetadataServer = false;

  const failure = (why: string, isPassing = false): RingloadError =>
    new RingloadError(
      isPassing ? 'ufs_unavailable' : 'ufs_credentials',
      `store ${mount.path} gets no access token: ${why}`,
    );

  async function exchange(text: string, source: string): Promise<BearerToken> {
    // The bundle has the exports of a CommonJS package only as its default.
    const { default: library } = await import('google-auth-library');
    const agent = createSockets(UFS_DEFAULT_LIMITS, dependencies).https;
    try {
      const client = clientOf(library, JSON.parse(text) as CredentialsFile, agent);
      const { token } = await client.getAccessToken();
      if (!token) throw new TypeError('no token');
      const expiresAtMs = client.credentials.expiry_date ?? clock.wallMs() + UNKNOWN_LIFE_MS;
      return { value: token, expiresAtMs };
    } catch (thrown) {
      const { response, code } = thrown as LibraryError;
      if (response) {
        const { status, data: { error } = {} } = response;
        const word = /^\w{1,40}$/.exec((typeof error === 'object' ? error.status : error) ?? '');
        const what = `the token service responds to ${source} with HTTP ${status}${word ? ` (${word[0]})` : ''}`;
        if (status >= 500 || status === 429) throw failure(what, true);
        throw failure(`${what}; the key or login is wrong, expired or revoked`);
      }
      if ('config' in (thrown as object)) {
        throw failure(`the token service for ${source} is unreachable (${String(code)})`, true);
      }
      throw failure(`${source} is no valid credentials file, or names a token that cannot be read`);
    } finally {
      agent.destroy();
    }
  }

  /** Node's `fetch` uses no proxy. Outside Google's cloud the name is not resolved. */
  async function fromMetadataServer(): Promise<BearerToken> {
    const none = (why: string): RingloadError =>
      failure(
        `no credentials file was found, and ${why}; set GOOGLE_APPLICATION_CREDENTIALS or credentials=file:/PATH, or credentials=anonymous for a public bucket`,
        hasMetadataServer,
      );
    if (env['METADATA_SERVER_DETECTION'] === 'none') throw none('the metadata server is ruled out');
    const host = env['GCE_METADATA_HOST'] || 'metadata.google.internal';
    const url = `http://${host.replace(/^http:\/\//, '')}/computeMetadata/v1/instance/service-accounts/default/token`;
    // Why not `fetch`: its parser is WebAssembly, which gets no memory under `ulimit -v`.
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const headers = { 'metadata-flavor': 'Google' };
      const signal = AbortSignal.timeout(TIMEOUT_MS);
      get(url, { agent: false, headers, signal }, resolve).on('error', reject);
    }).catch((thrown: unknown) => {
      // GKE's metadata server may not respond in the first seconds of a pod.
      hasMetadataServer ||=
        'KUBERNETES_SERVICE_HOST' in env && (thrown as LibraryError).code !== 'ENOTFOUND';
      return undefined;
    });
    const token = (response && (await json(response).catch(() => undefined))) as
      | { access_token?: string; expires_in?: number }
      | undefined;
    if (response?.headers['metadata-flavor'] !== 'Google') {
      throw none(`no metadata server responds at ${host}`);
    }
    hasMetadataServer = true;
    if (!token?.access_token) {
      const { statusCode: status = 0 } = response;
      const why = `the metadata server responds with HTTP ${status}; check the service account of the machine, or the workload identity of the pod`;
      throw failure(why, status >= 500 || status === 429);
    }
    const lifeMs = token.expires_in ? token.expires_in * 1000 : UNKNOWN_LIFE_MS;
    return { value: token.access_token, expiresAtMs: clock.wallMs() + lifeMs };
  }

  return async () => {
    secrets.renew();
    const [own] = secrets.values();
    if (own !== undefined && /^[\w.~+/=-]+$/.test(own)) {
      return { value: own, expiresAtMs: clock.wallMs() + UNKNOWN_LIFE_MS };
    }
    if (own !== undefined) return exchange(own, 'the setting credentials');
    const named = env['GOOGLE_APPLICATION_CREDENTIALS'];
    const folder = env['CLOUDSDK_CONFIG'] || join(env['HOME'] ?? '/', '.config/gcloud');
    const path = named || join(folder, 'application_default_credentials.json');
    const source = `${path} (${named ? 'GOOGLE_APPLICATION_CREDENTIALS' : 'gcloud auth application-default login'})`;
    const text = await readFile(path, 'utf8').catch(() => undefined);
    if (text !== undefined) return exchange(text, source);
    if (named) throw failure(`${source} cannot be read`);
    return fromMetadataServer();
  };
}

/**
 * The library ignores the addresses in a file, which Google's other libraries use.
 * @param agent has the mount's proxies and certificate authorities. Plain HTTP leads to a service of the
 * host, so it takes no proxy.
 */
function clientOf(library: Exports, file: CredentialsFile, agent: Agent): Library.AuthClient {
  if (file.type === 'impersonated_service_account') {
    const { origin, pathname } = new URL(file.service_account_impersonation_url ?? '');
    return new library.Impersonated({
      sourceClient: clientOf(library, file.source_credentials ?? {}, agent),
      targetPrincipal: /([^/]+):generateAccessToken$/.exec(pathname)?.[1] ?? '',
      targetScopes: SCOPES,
      delegates: file.delegates ?? [],
      endpoint: origin,
    });
  }
  const client = sourceOf(library, file);
  // An external account has a second HTTP client for its exchange.
  const { stsCredential } = client as { stsCredential?: Pick<Library.AuthClient, 'transporter'> };
  for (const { transporter } of [client, stsCredential ?? client]) {
    transporter.defaults.timeout = TIMEOUT_MS;
    transporter.interceptors.request.add({
      resolved: (request) => {
        if (request.url.href === TOKEN_URL) request.url = new URL(file.token_uri ?? TOKEN_URL);
        request.agent = request.url.protocol === 'https:' ? agent : new Agent();
        return Promise.resolve(request);
      },
    });
  }
  return client;
}

function sourceOf(library: Exports, file: CredentialsFile): Library.AuthClient {
  if (file.type === 'authorized_user') return library.UserRefreshClient.fromJSON(file);
  if (file.type === 'service_account') {
    const client = new library.JWT({ scopes: SCOPES });
    client.fromJSON(file);
    return client;
  }
  const client = library.ExternalAccountClient.fromJSON(
    file as Library.ExternalAccountClientOptions,
  );
  if (!client) throw new TypeError('unknown type');
  return client;
}
