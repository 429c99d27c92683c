/**
 * Creates the AWS SDK client of one mount: endpoint, region, credentials and sockets.
 *
 * `s3-under-store.ts` does retries, checks of answers and deadlines, because those of the SDK do not
 * cover bodies. So the client is configured for one attempt, without redirects, checksums and idle
 * timers.
 */
import { readFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { pipeline, Readable, Transform } from 'node:stream';

import { S3Client, type S3ClientConfig } from '@aws-sdk/client-s3';

import type { Clock, Timer } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import { checkMount, type CredentialSource, isToken, type UfsLimits } from '../../ufs/mounts.ts';
import type { UnderStoreDependencies } from '../kit/dependencies.ts';
import { isLinkLocal, type StoreSockets } from '../kit/sockets.ts';
import { noticeWrongScheme, sendThroughProxies, askForStoredEncoding } from './middleware.ts';
import type { S3Mount } from './kind.ts';

const DEFAULT_REGION = 'us-east-1';

/** With this header the account that sends a request agrees to pay for it. */
export const REQUEST_PAYER = 'x-amz-request-payer';

/** Largest answer that is read into memory. A listing of 1,000 percent-encoded keys is smaller. */
const DOCUMENT_MAX_BYTES = 16 * 1024 * 1024;

const ignore = (): void => undefined;
/** Without a logger the SDK prints warnings about problems that Ringload reports as errors anyway. */
const SILENCE = { trace: ignore, debug: ignore, info: ignore, warn: ignore, error: ignore };

/** @throws config_invalid */
export function createS3Client(
  mount: S3Mount,
  limits: UfsLimits,
  sockets: StoreSockets,
  { env, clock }: UnderStoreDependencies,
): S3Client {
  const variables = [env['AWS_ENDPOINT_URL_S3'], env['AWS_ENDPOINT_URL']];
  const endpoint = mount.endpoint ?? variables.find((text) => text !== undefined && text !== '');
  if (endpoint !== undefined) checkEndpointAddress(checkMount({ ...mount, endpoint }), endpoint);
  // The region is looked up once and then kept. The SDK asks for it with every request, and each
  // look-up in the AWS chain takes milliseconds of the main thread: with many requests the event loop
  // stops for seconds, peers lose their links, and segments are fetched twice.
  let region: Promise<string> | undefined;
  const config: S3ClientConfig = {
    region: mount.region ?? (() => (region ??= regionOfChain(env))),
    forcePathStyle: mount.forcePathStyle ?? false,
    maxAttempts: 1,
    followRegionRedirects: false,
    logger: SILENCE,
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    requestHandler: {
      httpAgent: sockets.http,
      httpsAgent: sockets.https,
      connectionTimeout: limits.connectTimeoutMs,
      // No idle timer: it would also fire while a slow consumer pauses the body.
      socketTimeout: 0,
      // The SDK prints its warning about queued requests to the console. This delay disables it.
      socketAcquisitionWarningTimeout: 2 ** 31 - 1,
    },
  };
  if (endpoint !== undefined) config.endpoint = endpoint;
  Object.assign(config, credentialConfig(mount.path, mount.credentials, env));
  // Without this option the SDK reads the files of the AWS configuration once in the life of the process,
  // and keys that a tool writes there later are never used.
  const client = new S3Client(Object.assign(config, { ignoreCache: true }));
  treatCustomEndpoints(client, mount);
  boundDocuments(client);
  const { network } = sockets;
  sendThroughProxies(client, network);
  noticeWrongScheme(client, network, limits.connectTimeoutMs);
  askForStoredEncoding(client);
  if (mount.credentials === undefined) {
    boundCredentials(client, { clock, path: mount.path, timeoutMs: limits.requestTimeoutMs / 2 });
  }
  if (mount.responseChecksums !== 'ignore') askForChecksums(client);
  if (mount.requestPayer !== undefined) agreeToPay(client, mount.requestPayer);
  return client;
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

function credentialConfig(
  path: string,
  source: CredentialSource | undefined,
  env: UnderStoreDependencies['env'],
): Pick<S3ClientConfig, 'credentials' | 'signer'> {
  if (source === undefined || isToken(source)) return {};
  if (source.kind === 'anonymous') {
    return {
      credentials: () => Promise.resolve({ accessKeyId: '', secretAccessKey: '' }),
      signer: { sign: (request) => Promise.resolve(request) },
    };
  }
  return {
    credentials: async () => {
      const [accessKeyId, secretAccessKey, sessionToken] = await readCredentials(path, source, env);
      return sessionToken === undefined
        ? { accessKeyId, secretAccessKey }
        : { accessKeyId, secretAccessKey, sessionToken };
    },
  };
}

async function readCredentials(
  path: string,
  source: Extract<CredentialSource, { kind: 'env' | 'file' }>,
  env: UnderStoreDependencies['env'],
): Promise<[string, string, string | undefined]> {
  const [read, names]: [typeof fromFile, [string, string, string | undefined]] =
    source.kind === 'file'
      ? [fromFile, [source.accessKeyIdPath, source.secretAccessKeyPath, source.sessionTokenPath]]
      : [
          (name) => Promise.resolve(env[name]?.trim()),
          [source.accessKeyIdName, source.secretAccessKeyName, source.sessionTokenName],
        ];
  const required = async (name: string): Promise<string> => {
    const value = await read(name);
    if (value !== undefined && value !== '') return value;
    const where = source.kind === 'file' ? 'file' : 'environment variable';
    throw new RingloadError(
      'ufs_credentials',
      `mount ${path}: ${where} ${name} is missing or empty`,
    );
  };
  const [accessKeyName, secretName, tokenName] = names;
  return [
    await required(accessKeyName),
    await required(secretName),
    tokenName === undefined ? undefined : await required(tokenName),
  ];
}

async function fromFile(path: string): Promise<string | undefined> {
  try {
    return (await readFile(path, 'utf8')).trim();
  } catch {
    return undefined;
  }
}

/**
 * Sets a deadline for the AWS credential chain. The chain has none, and it may ask endpoints that
 * never answer. The deadline is half of that of a request, so that the error names the credentials and
 * not the store.
 */
function boundCredentials(
  client: S3Client,
  { clock, path, timeoutMs }: { clock: Clock; path: string; timeoutMs: number },
): void {
  client.middlewareStack.add(
    (next) => async (args) => {
      let timer: Timer | undefined;
      const late = new Promise<never>((_resolve, reject) => {
        timer = clock.setTimer(timeoutMs, () => {
          const message = `mount ${path}: the source of credentials did not answer within ${timeoutMs} ms`;
          reject(new RingloadError('ufs_credentials', message));
        });
      });
      try {
        await Promise.race([client.config.credentials(), late]);
      } finally {
        timer?.cancel();
      }
      return next(args);
    },
    { name: 'ringloadBoundCredentials', step: 'initialize' },
  );
}

/**
 * Asks the store to send the stored checksum with each whole object. This sets the header directly:
 * with the option `ChecksumMode` the SDK would check the body itself, behind another stream.
 */
function askForChecksums(client: S3Client): void {
  client.middlewareStack.add(
    (next, context) => (args) => {
      const { headers } = args.request as { headers: Record<string, string> };
      const isWhole = (args.input as { Range?: string }).Range === undefined;
      if (context.commandName === 'GetObjectCommand' && isWhole) {
        headers['x-amz-checksum-mode'] = 'ENABLED';
      }
      return next(args);
    },
    { name: 'ringloadAskForChecksums', step: 'build' },
  );
}

/** Sends the consent with every request: listings of such a bucket need it, too. */
function agreeToPay(client: S3Client, payer: 'requester'): void {
  client.middlewareStack.add(
    (next) => (args) => {
      const { headers } = args.request as { headers: Record<string, string> };
      headers[REQUEST_PAYER] = payer;
      return next(args);
    },
    { name: 'ringloadAgreeToPay', step: 'build' },
  );
}

/**
 * Name of the middleware that is nearest to the socket. Middleware that reads answers before the SDK
 * does is placed before this one.
 */
export const BOUND_DOCUMENTS = 'ringloadBoundDocuments';

/**
 * Limits every answer to `DOCUMENT_MAX_BYTES`, because the SDK reads answers into memory. Only the
 * body of a successful GetObject is streamed and has no limit.
 */
function boundDocuments(client: S3Client): void {
  client.middlewareStack.add(
    (next, context) => async (args) => {
      const result = await next(args);
      const response = result.response as { statusCode?: number; body?: unknown };
      const isObject = context.commandName === 'GetObjectCommand';
      if (isObject && (response.statusCode ?? 0) < 300) return result;
      if (response.body instanceof Readable) response.body = bounded(response.body);
      return result;
    },
    { name: BOUND_DOCUMENTS, step: 'deserialize', priority: 'low' },
  );
}

function bounded(body: Readable): Readable {
  let receivedBytes = 0;
  const counter = new Transform({
    transform(chunk: Uint8Array, _encoding, callback) {
      receivedBytes += chunk.length;
      if (receivedBytes <= DOCUMENT_MAX_BYTES) callback(null, chunk);
      else callback(tooLarge());
    },
  });
  // Errors are ignored here, because the reader of `counter` gets them.
  pipeline(body, counter, () => undefined);
  return counter;
}

function tooLarge(): RingloadError {
  return new RingloadError(
    'ufs_bad_response',
    `the under store sent a document of more than ${DOCUMENT_MAX_BYTES} bytes`,
  );
}

function checkEndpointAddress(mount: S3Mount, endpoint: string): void {
  const host = new URL(endpoint).hostname.replace(/^\[|\]$/g, '');
  if (isIP(host) === 0 || !isLinkLocal(host)) return;
  throw new RingloadError('config_invalid', `mount ${mount.path}: its endpoint is link-local`);
}
