/**
 * The requests to Google Cloud Storage, and what its responses mean.
 *
 * Listings and descriptions use the JSON API. Bytes come from the XML API, whose responses have the
 * object's metadata. A read names the generation in its address, so that Google's caches of public
 * objects cannot respond with another one.
 */
import { RingloadError } from '../../base/errors.ts';
import { fitInRecord } from '../../base/model/object-attributes.ts';
import type { Failure } from '../retry.ts';
import { lacksOldVersions, type RangeRequest } from '../range-reads.ts';
import type { ResponseHead } from '../../base/net/http-head.ts';
import { BearerTokens } from '../kit/bearer-tokens.ts';
import type { UnderStoreDependencies } from '../dependencies.ts';
import { badResponse, CHANGED, forbidden, INVALID, NO_BUCKET } from '../kit/failures.ts';
import { throttled, unauthorized, type StoreDialect } from '../kit/failures.ts';
import { namesOf } from '../kit/key-store.ts';
import { anonymous, checkExtent, isWhole, queryOf, rangeHeader, sumOf } from '../kit/protocol.ts';
import type { Query, RangeFacts, Refusal, Signer } from '../kit/protocol.ts';
import type { StoreProtocol, StoreRequest } from '../kit/protocol.ts';
import { googleTokens } from './identity.ts';
import { originOf, type GcsMount } from './kind.ts';
import { attributesOfHeaders, generationOf, versionOf } from './objects.ts';

const DIALECT: StoreDialect = {
  byCode: {
    NoSuchBucket: NO_BUCKET,
    UserProjectMissing: forbidden('the bucket has requester pays: set billingProject=PROJECT'),
    UserProjectInvalid: forbidden('the project in billingProject does not exist'),
    UserProjectAccessDenied: forbidden(
      'the identity needs serviceusage.services.use in the project of billingProject',
    ),
    AnonymousCaller: forbidden('the bucket is not public: the store needs credentials='),
    InsufficientScope: forbidden("the access scopes of the machine's service account forbid it"),
    CustomerKey: forbidden('objects with a customer-supplied encryption key are not supported'),
    BadDigest: { code: 'ufs_corrupt', again: 'never' },
    invalid: INVALID,
    InvalidArgument: INVALID,
  },
  byStatus: {
    // For `ifGenerationNotMatch`, also of a write.
    304: CHANGED,
    401: unauthorized('the access token is wrong or has expired: check credentials'),
    403: forbidden('the identity in credentials= of the store lacks a role on the bucket'),
    429: throttled('the bucket limits requests; load.throttlePatienceMs applies'),
  },
};

/** The JSON API has one code for many causes. Its messages tell them apart. */
const CAUSES = Object.entries({
  NoSuchBucket: /specified bucket does not exist/i,
  UserProjectMissing: /requester pays bucket but no user project/i,
  UserProjectInvalid: /project specified in the request is invalid/i,
  UserProjectAccessDenied: /serviceusage\.services\.use/,
  AnonymousCaller: /Anonymous caller/,
  InsufficientScope: /scope\(s\) are not authorized|insufficient authentication scopes/i,
  CustomerKey: /encrypted by a customer-supplied/i,
  BadDigest: /Provided (?:MD5|CRC32C)/,
});

function remedyIn(denial: string): string | undefined {
  if (denial.includes('vpcServiceControls'))
    return 'let the peer into the perimeter of VPC Service Controls';
  if (denial.includes('Cloud KMS key'))
    return "allow the project's service agent of Cloud Storage to use the Cloud KMS key";
  const permission = /does not have (storage\.[A-Za-z.]{1,64}) access/.exec(denial)?.[1];
  return permission && `give the identity in credentials= of the store a role with ${permission}`;
}

export class GcsProtocol implements StoreProtocol {
  readonly dialect = DIALECT;
  readonly origins: readonly [string];
  readonly readsByVersion = true;
  readonly credentialSource = {
    name: "Google's token service, or the metadata server",
    remedy:
      "check that the peer reaches the token service of its credentials file; without such a file, check the machine's service account or the pod's workload identity",
  };
  readonly #tokens: BearerTokens | undefined;
  readonly #project: string | undefined;
  readonly #mount: GcsMount;

  /** @throws config_invalid */
  constructor(mount: GcsMount, dependencies: UnderStoreDependencies) {
    const origin = originOf(mount, dependencies.env);
    if (origin === undefined) {
      throw new RingloadError('config_invalid', 'STORAGE_EMULATOR_HOST is not host:port or a URL');
    }
    this.origins = [origin];
    this.#mount = mount;
    this.#project = mount.billingProject;
    // An emulator does not get the identity of the host.
    const isEmulator = !mount.endpoint && !!dependencies.env['STORAGE_EMULATOR_HOST'];
    if (mount.credentials ? mount.credentials.kind === 'anonymous' : isEmulator) return;
    this.#tokens = new BearerTokens(googleTokens(mount, dependencies), dependencies);
  }

  /** @param resource the part of the address behind `/storage/v1` */
  json(resource: string, query: Query, root = ''): StoreRequest {
    const all = queryOf({ ...query, prettyPrint: 'false', userProject: this.#project });
    return { origin: this.origins[0], target: `${root}/storage/v1${resource}${all}` };
  }

  xml(path: string, query: string, headers: StoreRequest['headers']): StoreRequest {
    const { bucket, key } = namesOf(path);
    return {
      origin: this.origins[0],
      target: `/${bucket}/${encodeURIComponent(key)}${query}`,
      headers: { ...headers, ...(this.#project && { 'x-goog-user-project': this.#project }) },
    };
  }

  signer(): Signer | Promise<Signer> {
    return this.#tokens?.signer() ?? anonymous;
  }

  renew({ error }: Failure, request: StoreRequest): boolean {
    return error.code === 'ufs_credentials' && this.#tokens?.renew(request) === true;
  }

  refusalOf({ status, headers }: ResponseHead, body: string, { target }: StoreRequest): Refusal {
    const isListing = status === 404 && /^\/storage\/v1\/b\/[^/]+\/o\?/.test(target);
    // The body of a 404 may repeat the name of the object.
    const said = status === 404 ? body.replace(/No such object: .*/s, '') : body;
    const cause = isListing ? 'NoSuchBucket' : CAUSES.find(([, text]) => text.test(said))?.[0];
    const code = cause ?? /(?:<Code>|"reason":\s*")(\w+)/.exec(body)?.[1];
    const remedy = status === 403 && cause === undefined ? remedyIn(body) : undefined;
    return { code, requestId: headers['x-guploader-uploadid'], remedy };
  }

  /** Without `Accept-Encoding`, an object that is stored with gzip comes unpacked and whole. */
  readonly latest = {
    request: (path: string): StoreRequest => this.xml(path, '', { 'accept-encoding': 'gzip' }),
    versionIn: (headers: ResponseHead['headers']): string =>
      versionOf(headers['x-goog-generation'] ?? ''),
  };

  request(range: RangeRequest, from: number): StoreRequest {
    const generation = lacksOldVersions(range, this.#mount) ? '' : generationOf(range.version);
    const headers = { 'accept-encoding': 'gzip', ...rangeHeader(range, from) };
    return this.xml(range.path, generation ? `?generation=${generation}` : '', headers);
  }

  judge(head: ResponseHead, range: RangeRequest, from: number): RangeFacts {
    const { status, headers } = head;
    const generation = headers['x-goog-generation'];
    if (generation === undefined) {
      throw badResponse(`read ${range.path}`, 'the response has no x-goog-generation');
    }
    if (versionOf(generation) !== range.version) {
      throw new RingloadError('ufs_changed', `${range.path} has the generation ${generation} now`);
    }
    // Google ignores the range for some objects that are stored with gzip.
    const isUnranged = status === 200 && !isWhole(range, from) && 'content-encoding' in headers;
    if (isUnranged) checkExtent(head, { ...range, offset: 0, length: range.sizeBytes }, 0);
    else checkExtent(head, range, from);
    const attributes = attributesOfHeaders(headers);
    return {
      sum: sumOf('crc32c', /crc32c=([^,\s]+)/.exec(headers['x-goog-hash'] ?? '')?.[1]),
      attributes: fitInRecord(attributes) ? attributes : undefined,
      isUnranged,
    };
  }
}

/** The address of an object in the JSON API. */
export function resourceAt(path: string): string {
  const { bucket, key } = namesOf(path);
  return `/b/${bucket}/o/${encodeURIComponent(key)}`;
}
