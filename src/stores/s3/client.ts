/**
 * Asks the AWS SDK for the endpoint, the region and the credentials of a mount, wherever it takes them
 * from: the mount, the environment, the AWS configuration, or the rules of AWS. The SDK sends no request
 * to the store, only those of its credential chain.
 */
import { isIP } from 'node:net';
import { GetObjectCommand, S3Client } from '@aws-sdk/client-s3';
import type { Clock } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import { checkMount } from '../mount-table.ts';
import { isToken, type UfsLimits } from '../mounts.ts';
import { parsePath } from '../path.ts';
import { proxyHeaders } from '../../base/net/endpoint.ts';
import { isLinkLocal } from '../../base/net/io/address-book.ts';
import type { UnderStoreDependencies } from '../dependencies.ts';
import { Secrets } from '../kit/secrets.ts';
import { hostOf, urlOf, type StoreNetwork, type StoreSockets } from '../kit/requests/sockets.ts';
import type { S3Mount } from './kind.ts';
import type { Credentials } from './sigv4.ts';
import { credentialsError, sourceOfChain } from './credential-errors.ts';
import { R2_REGION } from './errors.ts';

const DEFAULT_REGION = 'us-east-1';
const R2_ENDPOINT = /\.r2\.cloudflarestorage\.com\b/;

const ignore = (): void => undefined;
/** Without a logger the SDK prints warnings about problems that Ringload reports as errors anyway. */
const SILENCE = { trace: ignore, debug: ignore, info: ignore, warn: ignore, error: ignore };

/** SSO has not responded to the last renewal of a login, or with an error that passes. */
let isRenewalDown = false;

interface BucketEndpoint {
  readonly url: URL;
  /** The URL path before `/key`: `/bucket` in path style, else empty. */
  readonly prefix: string;
  /** What to sign for. */
  readonly region: string;
  readonly service: string;
}

/** What the SDK stores in the context of a command. */
interface ResolvedEndpoint {
  readonly url: URL;
  readonly properties?: { readonly authSchemes?: readonly Readonly<Record<string, string>>[] };
}

/** It keeps what it has found. A new one reads files and asks services again. */
export class SdkClient {
  readonly mount: S3Mount;
  readonly sdk: S3Client;
  readonly #clock: Clock;
  readonly #env: UnderStoreDependencies['env'];
  /** Half of that of a request, so that the error names the credentials and not the store. */
  readonly #timeoutMs: number;
  #endpoint: Promise<BucketEndpoint> | undefined;
  #last: (Credentials & { readonly expiration?: Date }) | undefined;

  /** @throws config_invalid */
  constructor(
    mount: S3Mount,
    limits: UfsLimits,
    sockets: StoreSockets,
    dependencies: UnderStoreDependencies,
  ) {
    const { env, clock } = dependencies;
    const variables = [env['AWS_ENDPOINT_URL_S3'], env['AWS_ENDPOINT_URL']];
    const endpoint = mount.endpoint ?? variables.find((text) => text !== undefined && text !== '');
    if (endpoint !== undefined) checkEndpointAddress(checkMount({ ...mount, endpoint }), endpoint);
    const secrets =
      mount.credentials && !isToken(mount.credentials) && new Secrets(mount, dependencies);
    // Each look-up in the AWS chain takes milliseconds, so the region is kept.
    let region: Promise<string> | undefined;
    /** For the clients of SSO, which take nothing else from this one. */
    const clientConfig = {};
    const config = {
      clientConfig,
      ...(endpoint !== undefined && { endpoint }),
      ...(secrets && { credentials: async () => Promise.resolve(keysIn(secrets)) }),
      region:
        mount.region ??
        (R2_ENDPOINT.test(endpoint ?? '') ? R2_REGION : () => (region ??= regionOfChain(env))),
      forcePathStyle: mount.forcePathStyle ?? false,
      maxAttempts: 1,
      logger: SILENCE,
      requestHandler: {
        httpAgent: sockets.http,
        httpsAgent: sockets.https,
        connectionTimeout: limits.connectTimeoutMs,
        // All clients of a process wait for the same renewal of an SSO login.
        socketTimeout: limits.requestTimeoutMs,
      },
      // Without this option the SDK reads the files of the AWS configuration once in the life of the
      // process, and keys that a tool writes there later are never used.
      ignoreCache: true,
    };
    this.mount = mount;
    this.sdk = new S3Client(config);
    this.#clock = clock;
    this.#env = env;
    this.#timeoutMs = limits.requestTimeoutMs / 2;
    // Otherwise finding the endpoint would wait for credentials, without a timeout.
    this.sdk.middlewareStack.remove('httpAuthSchemeMiddleware');
    treatCustomEndpoints(this.sdk, mount);
    sendThroughProxies(this.sdk, sockets.network);
    watchRenewals(this.sdk);
    Object.assign(clientConfig, { requestHandler: this.sdk.config.requestHandler });
  }

  region(): Promise<string> {
    return this.sdk.config.region();
  }

  endpoint(): Promise<BucketEndpoint> {
    return (this.#endpoint ??= endpointOf(this.sdk, this.mount).catch((thrown: unknown) => {
      this.#endpoint = undefined;
      throw thrown;
    }));
  }

  /** Undefined for an anonymous mount. The chain has no timeout, and its sources may never respond. */
  async credentials(): Promise<Credentials | undefined> {
    if (this.mount.credentials?.kind === 'anonymous') return undefined;
    return new Promise((resolve, reject) => {
      const timer = this.#clock.setTimer(this.#timeoutMs, () => {
        const { name, remedy } = sourceOfChain(this.#env);
        const message = `store ${this.mount.path}: the source of credentials did not answer within ${this.#timeoutMs} ms: it is ${name}`;
        reject(new RingloadError('ufs_credentials', message, { details: { remedy } }));
      });
      const found = this.sdk.config.credentials().finally(() => timer.cancel());
      found.then(
        (fresh) => resolve((this.#last = fresh)),
        (thrown: unknown) => {
          // The SDK also fails at an early renewal, which may come an hour before the end.
          if (Number(this.#last?.expiration) > this.#clock.wallMs()) resolve(this.#last);
          else reject(credentialsError(thrown, this.mount.path, this.#env, isRenewalDown));
        },
      );
    });
  }
}

function keysIn(secrets: Secrets): { accessKeyId: string; secretAccessKey: string } {
  const [accessKeyId = '', secretAccessKey = '', sessionToken] = secrets.values();
  return { accessKeyId, secretAccessKey, ...(sessionToken !== undefined && { sessionToken }) };
}

async function endpointOf(sdk: S3Client, { path }: S3Mount): Promise<BucketEndpoint> {
  let resolved: ResolvedEndpoint | undefined;
  const command = new GetObjectCommand({ Bucket: parsePath(path).authority, Key: 'key' });
  // Ends the command after its endpoint was resolved: nothing is sent.
  command.middlewareStack.addRelativeTo(
    (_next: unknown, context: object) => () => {
      if ('endpointV2' in context) resolved = context.endpointV2 as ResolvedEndpoint;
      return Promise.resolve({ response: undefined, output: { $metadata: {} } });
    },
    { name: 'ringloadEndpoint', relation: 'after', toMiddleware: 'endpointV2Middleware' },
  );
  await sdk.send(command);
  const scheme = resolved?.properties?.authSchemes?.find(({ name }) => name === 'sigv4');
  const { signingRegion: region, signingName: service = 's3' } = scheme ?? {};
  if (!resolved || region === undefined) {
    throw new RingloadError(
      'config_invalid',
      `store ${path}: its endpoint takes no Signature Version 4`,
    );
  }
  const { url } = resolved;
  return { url, prefix: url.pathname.replace(/\/$/, ''), region, service };
}

/**
 * Applies the rules for endpoints outside AWS to every endpoint that the SDK finds. Without an endpoint
 * in the mount or in the environment, the SDK looks for one in the profile of the AWS configuration.
 */
function treatCustomEndpoints({ config }: S3Client, mount: S3Mount): void {
  const { endpointProvider } = config;
  config.endpointProvider = (parameters, context) => {
    const { Endpoint: endpoint, ForcePathStyle: isPathStyle } = parameters;
    if (endpoint === undefined) return endpointProvider(parameters, context);
    checkEndpointAddress(mount, endpoint);
    // The SDK has set `ForcePathStyle` if the name of the bucket cannot be part of a host name.
    const ForcePathStyle = isPathStyle === true || (mount.forcePathStyle ?? true);
    return endpointProvider({ ...parameters, ForcePathStyle }, context);
  };
}

async function regionOfChain(env: UnderStoreDependencies['env']): Promise<string> {
  const named = env['AWS_REGION'] ?? env['AWS_DEFAULT_REGION'];
  if (named !== undefined && named !== '') return named;
  const probe = new S3Client({});
  try {
    return await probe.config.region();
  } catch {
    return DEFAULT_REGION;
  } finally {
    probe.destroy();
  }
}

interface SdkRequest {
  readonly protocol: string;
  readonly hostname: string;
  readonly port?: number;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
}

/** Writes the requests to STS and SSO in the form that a forwarding proxy needs, and makes errors name the proxy. */
function sendThroughProxies(
  { config: { requestHandler } }: S3Client,
  { proxies }: StoreNetwork,
): void {
  const send = requestHandler.handle.bind(requestHandler);
  requestHandler.handle = async (request, options) => {
    const { protocol, hostname, port, path, headers } = request as SdkRequest;
    const url = urlOf(protocol, hostname, port);
    const proxy = proxies.of(url);
    if (!proxy) return send(request, options);
    // The target has the absolute form (RFC 9112, section 3.2.2).
    const forwarded = { path: url.origin + path, headers: { ...headers, ...proxyHeaders(proxy) } };
    try {
      return await send(protocol === 'http:' ? { ...request, ...forwarded } : request, options);
    } catch (thrown) {
      throw Object.assign(thrown as Error, { proxy: proxy.name });
    }
  };
}

/** After any failed renewal the SDK only says that the login has expired, to all clients of the process. */
function watchRenewals({ config: { requestHandler } }: S3Client): void {
  const send = requestHandler.handle.bind(requestHandler);
  requestHandler.handle = async (request, options) => {
    if (!(request as SdkRequest).path.endsWith('/token')) return send(request, options);
    isRenewalDown = true;
    const result = await send(request, options);
    const { statusCode } = result.response as { statusCode: number };
    isRenewalDown = statusCode >= 500 || statusCode === 429;
    return result;
  };
}

function checkEndpointAddress(mount: S3Mount, endpoint: string): void {
  const host = hostOf(new URL(endpoint));
  if (isIP(host) === 0 || !isLinkLocal(host)) return;
  throw new RingloadError('config_invalid', `store ${mount.path}: its endpoint is link-local`);
}
