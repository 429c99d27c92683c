/**
 * Finds out who sent a request: a client that signed it with one of the cluster's key pairs (in the
 * Authorization header or in a presigned URL), or an anonymous client if those are allowed. A job signs with a
 * key pair that is made from such a pair (`job-credentials.ts`).
 */
import { foreignNameIn, isFromForeignPage, unknownNameMessage } from '../../auth/foreign-page.ts';
import { type JobCredential, jobKeyOf, KEY_MARK, splitJobKey } from '../../auth/job-credentials.ts';
import { ONLY_OWN_USER, type Tokenless, tokenlessPrincipal } from '../../auth/tokenless.ts';
import type { UserMark } from '../../base/net/own-user.ts';
import {
  ANYONE,
  includesRole,
  type Principal,
  withSnapshots,
} from '../../read/rights/principal.ts';
import type { HeaderMap } from '../../base/http/header-map.ts';
import { S3Error } from './s3-error.ts';
import {
  SignatureVerifier,
  type ChunkSigning,
  type ParsedRequest,
  type SignedParts,
} from './sigv4.ts';
import { queryValue, type Target } from './target.ts';

export type Caller =
  | { readonly kind: 'anonymous'; readonly principal: Principal }
  /** Signed with a key pair of the client's, while no key pairs are configured to compare it with. */
  | { readonly kind: 'unverified'; readonly principal: Principal }
  | {
      readonly kind: 'signed';
      readonly accessKeyId: string;
      /** The owner of the key pair. */
      readonly principal: Principal;
      readonly chunks: ChunkSigning;
    };

/** Who may ask. It can change while the peer runs. */
export interface S3Clients {
  /** Secrets by access key id. */
  readonly accessKeys: ReadonlyMap<string, string>;
  /** Owners by access key id. A key pair without one may read and write everywhere. */
  readonly owners?: ReadonlyMap<string, Principal>;
  /** Who is served without a signature. */
  readonly unsigned: Tokenless;
  /** The region that signatures must contain. Absent: any region. */
  readonly region?: string;
  /** Names of this peer. Requests without a checked signature must use one. Absent: any name. */
  readonly names?: readonly string[];
}

export interface AuthenticatorOptions extends S3Clients {
  readonly wallMs: () => number;
}

/** A request after its caller was authenticated. */
export interface Call extends ParsedRequest {
  readonly caller: Caller;
  readonly body: Uint8Array | AsyncIterable<Uint8Array> | undefined;
}

const ALGORITHM = 'AWS4-HMAC-SHA256';
const KEY_ID = /^(?:AWS |AWS4-.*?Credential=)?(.*?)(?:\/\d{8}\/|:[^:]*$|$)/;
const NESTED_JOB_MAX_COUNT = 8;

export class Authenticator {
  readonly #wallMs: () => number;
  #clients: S3Clients;
  #verifier: SignatureVerifier;
  /** The last `Host` that names this peer. Most requests have the same. */
  #ownHost: string | undefined;

  constructor({ wallMs, ...clients }: AuthenticatorOptions) {
    this.#wallMs = wallMs;
    this.#clients = clients;
    this.#verifier = this.#verifierOf(clients);
  }

  /** From now on, only these clients are served. */
  replace(clients: S3Clients): void {
    this.#clients = clients;
    this.#ownHost = undefined;
    // The old verifier keeps signing keys of secrets that may have changed.
    this.#verifier = this.#verifierOf(clients);
  }

  #verifierOf({ accessKeys, ...clients }: S3Clients): SignatureVerifier {
    const get = (id: string): string | undefined =>
      accessKeys.get(id) ?? derivedKeyOf(accessKeys, id)?.secret;
    return new SignatureVerifier({ ...clients, accessKeys: { get }, wallMs: this.#wallMs });
  }

  /** Whether any client without a key pair may write. */
  get allowsUnsignedWrites(): boolean {
    return includesRole(this.#clients.unsigned.ownUser ?? 'read', 'load');
  }

  /** @throws S3Error */
  authenticate(request: ParsedRequest, { isOwnUser }: UserMark = {}): Caller {
    const { accessKeys, owners, unsigned } = this.#clients;
    const anonymous = tokenlessPrincipal(unsigned, isOwnUser);
    if (!anonymous && unsigned.ownUser) throw new S3Error('AccessDenied', ONLY_OWN_USER);
    // Most S3 clients sign with whatever key pair they find.
    const job = jobKeyIn(request);
    const snapshots = job?.snapshots ?? '';
    if (accessKeys.size === 0 && anonymous && isSigned(request)) {
      this.#refuseForeignPage(request);
      return { kind: 'unverified', principal: withSnapshots(anonymous, snapshots) };
    }
    // A job whose user has no key pair signs only to name its snapshots.
    const parts = job?.own === '' ? undefined : signedPartsOf(request);
    if (parts) {
      const verified = this.#verifier.verify(request, parts);
      const id = verified.accessKeyId;
      const derived = accessKeys.has(id) ? undefined : derivedKeyOf(accessKeys, id);
      const owner = owners?.get(derived?.ownId ?? id) ?? ANYONE;
      return {
        kind: 'signed',
        ...verified,
        principal: withSnapshots(owner, derived?.snapshots ?? ''),
      };
    }
    if (!anonymous) throw new S3Error('AccessDenied');
    this.#refuseForeignPage(request);
    return {
      kind: job ? 'unverified' : 'anonymous',
      principal: withSnapshots(anonymous, snapshots),
    };
  }

  /**
   * Pages of other sites may show objects, as images for example: their browser does not let them read
   * the bytes. They may change nothing.
   */
  #refuseForeignPage({ method, headers }: ParsedRequest): void {
    const host = headers.find('host');
    if (method !== 'GET' && method !== 'HEAD') {
      const page = { host, origin: headers.find('origin'), site: headers.find('sec-fetch-site') };
      if (isFromForeignPage(page)) {
        throw new S3Error('AccessDenied', 'A page of another web site caused this request.');
      }
    }
    const { names } = this.#clients;
    if (!names || host === this.#ownHost) return;
    const name = foreignNameIn(host, names);
    if (name !== undefined) throw new S3Error('AccessDenied', unknownNameMessage(name));
    this.#ownHost = host;
  }
}

/** The key pair of a job, if it is made from one of these. */
function derivedKeyOf(
  accessKeys: S3Clients['accessKeys'],
  id: string,
  depth = 1,
): { readonly ownId: string; readonly secret: string; readonly snapshots: string } | undefined {
  const job = depth <= NESTED_JOB_MAX_COUNT ? splitJobKey(id) : undefined;
  if (!job) return undefined;
  const secret = accessKeys.get(job.own);
  const outer =
    secret === undefined
      ? derivedKeyOf(accessKeys, job.own, depth + 1)
      : { ownId: job.own, secret };
  if (!outer) return undefined;
  const derived = jobKeyOf({ id: job.own, secret: outer.secret }, job.snapshots);
  return { ownId: outer.ownId, secret: derived.secret, snapshots: job.snapshots };
}

/** Of the key that the request names in a signature of version 2 or 4. Nothing is verified. */
function jobKeyIn({ target, headers }: ParsedRequest): JobCredential | undefined {
  const text =
    headers.find('authorization') ??
    queryValue(target, 'X-Amz-Credential') ??
    queryValue(target, 'AWSAccessKeyId');
  return text?.includes(KEY_MARK) ? splitJobKey(KEY_ID.exec(text)?.[1] ?? '') : undefined;
}

/** Whether the request has a signature of any kind. */
function isSigned({ target, headers }: ParsedRequest): boolean {
  return (
    headers.find('authorization') !== undefined ||
    target.query.some(([name]) => name === 'X-Amz-Signature' || name === 'Signature')
  );
}

/** Undefined if the request is not signed. @throws S3Error */
function signedPartsOf({ target, headers }: ParsedRequest): SignedParts | undefined {
  const header = headers.find('authorization');
  if (header === undefined && target.query.length === 0) return undefined;
  const names = new Set(target.query.map(([name]) => name));
  const isPresigned = names.has('X-Amz-Algorithm') || names.has('X-Amz-Signature');
  if (header !== undefined && isPresigned) {
    const message =
      'Only one auth mechanism allowed; only the X-Amz-Algorithm query parameter, Signature query string parameter or the Authorization header should be specified';
    throw new S3Error('InvalidArgument', message);
  }
  if (header !== undefined) return fromHeader(header, headers);
  if (isPresigned) return fromQuery(target);
  if (names.has('AWSAccessKeyId') || names.has('Signature')) throw unsupported();
  return undefined;
}

function fromHeader(header: string, headers: HeaderMap): SignedParts {
  const space = header.indexOf(' ');
  if (header.slice(0, space) !== ALGORITHM) throw unsupported();
  const fields = new Map<string, string>();
  for (const part of header.slice(space + 1).split(',')) {
    const equals = part.indexOf('=');
    fields.set(part.slice(0, equals).trim(), part.slice(equals + 1).trim());
  }
  const [credential, signedHeaders, signature] = ['Credential', 'SignedHeaders', 'Signature'].map(
    (name) => fields.get(name),
  );
  if (!credential || !signedHeaders || !signature || fields.size !== 3) {
    throw new S3Error(
      'AuthorizationHeaderMalformed',
      'The authorization header is malformed; it needs Credential, SignedHeaders and Signature.',
    );
  }
  const date = headers.find('x-amz-date') ?? headers.find('date');
  return { form: 'header', credential, signedHeaders, signature, date };
}

function fromQuery({ query }: Target): SignedParts {
  const once = (name: string): string => {
    const values = query.filter(([known]) => known === name);
    const [first] = values;
    if (values.length !== 1 || !first) {
      const message = `Query-string authentication version 4 requires ${name} exactly once.`;
      throw new S3Error('AuthorizationQueryParametersError', message);
    }
    return first[1];
  };
  if (once('X-Amz-Algorithm') !== ALGORITHM) throw unsupported();
  return {
    form: 'query',
    credential: once('X-Amz-Credential'),
    signedHeaders: once('X-Amz-SignedHeaders'),
    signature: once('X-Amz-Signature'),
    date: once('X-Amz-Date'),
    expires: once('X-Amz-Expires'),
  };
}

/** For Signature Version 2 and 4A, Basic, Bearer and all other mechanisms. */
function unsupported(): S3Error {
  return new S3Error(
    'InvalidRequest',
    `The authorization mechanism you have provided is not supported. Please use ${ALGORITHM}. In boto3, that is Config(signature_version="s3v4").`,
  );
}
