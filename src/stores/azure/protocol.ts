/**
 * The requests for blobs, and what Azure's responses mean.
 *
 * S3 clients see the tiers Cool, Cold and Archive as storage classes. A metadata name that is no valid
 * identifier, such as `s3cmd-attrs`, is stored as `s3_` followed by its hex digits, and clients see the
 * original name. A blob name with `.` or `..` as a part is refused, because a server could resolve it to
 * another blob.
 */
import { RingloadError } from '../../base/errors.ts';
import type { WriteField } from '../store-writer.ts';
import { attributesIn, type ObjectAttributes } from '../../base/model/object-attributes.ts';
import type { RangeRequest } from '../range-reads.ts';
import type { ResponseHead } from '../../base/net/http-head.ts';
import { badResponse, CHANGED, FORBIDDEN, forbidden, INVALID, NO_BUCKET } from '../kit/failures.ts';
import { throttled, unauthorized, type StoreDialect } from '../kit/failures.ts';
import { checkExtent, encodeKey, queryOf, rangeHeader, sumOf } from '../kit/protocol.ts';
import type {
  CredentialSource,
  Headers,
  RangeFacts,
  StoreProtocol,
  StoreRequest,
} from '../kit/protocol.ts';
import { API_VERSION, type AzureIdentity } from './identity.ts';

/** Names that begin so belong to uploads in parts. */
export const UNFINISHED = '/.ringload-unfinished-';
/** Azure resolves such segments, and takes a backslash for a slash: it would reach another blob. */
const DOT_SEGMENT = /[/\\]\.\.?(?:[/\\]|$)/;
/** The codes by which the S3 port tells a client that its own request is at fault. */
const S3_CODES = new Map([
  ['Md5Mismatch', 'BadDigest'],
  ['InvalidBlockList', 'InvalidPart'],
  ['RequestBodyTooLarge', 'EntityTooLarge'],
]);
/** S3's storage classes by Azure's access tiers. */
export const STORAGE_CLASSES = new Map([
  ['Cool', 'STANDARD_IA'],
  ['Cold', 'GLACIER_IR'],
  ['Archive', 'GLACIER'],
]);

export class BlobProtocol implements StoreProtocol {
  readonly identity: AzureIdentity;
  readonly dialect: StoreDialect;
  readonly credentialSource: CredentialSource;
  readonly origins: readonly [string, string];
  /** The origin of the Data Lake API. */
  readonly dataLake: string;
  readonly sumHeaders = { 'content-md5': 'md5' } as const;
  readonly isDeletedAsChanged = true;
  readonly #basePath: string;

  constructor(identity: AzureIdentity) {
    const { origin, pathname } = new URL(identity.endpoint);
    this.identity = identity;
    this.credentialSource = {
      name: `Microsoft Entra, for ${identity.name}`,
      remedy:
        "check that the peer reaches Entra, or for a managed identity the host's endpoint of tokens",
    };
    this.dialect = dialectOf(identity.name, pathname === '/' && !origin.includes('.blob.'));
    this.dataLake = origin.replace('.blob.', '.dfs.');
    this.origins = [origin, this.dataLake];
    this.#basePath = pathname.replace(/\/$/, '');
  }

  signer: StoreProtocol['signer'] = () => this.identity.signer();

  renew: NonNullable<StoreProtocol['renew']> = ({ error }, request) =>
    error.code === 'ufs_credentials' && this.identity.renew(request);

  refusalOf: NonNullable<StoreProtocol['refusalOf']> = ({ headers }) => {
    this.identity.time.observe(headers);
    const { 'x-ms-error-code': code, 'x-ms-retry-after-ms': waitMs } = headers;
    return {
      code: S3_CODES.get(code ?? '') ?? code,
      requestId: headers['x-ms-request-id'],
      waitMs: Number(waitMs) || undefined,
    };
  };

  /** The request for a blob or container. @throws invalid_argument for a name that Azure would change */
  to(path: string, method: string, headers?: Headers, query = ''): StoreRequest {
    const fault = nameFault(path);
    if (fault) throw fault;
    const target = `${this.#basePath}/${encodeKey(nameOf(path))}${query}`;
    const all = { 'x-ms-version': API_VERSION, ...headers };
    return { method, origin: this.origins[0], target, headers: all };
  }

  readonly latest = {
    request: (path: string): StoreRequest => this.to(path, 'GET'),
    versionIn: (headers: Headers, path: string): string => versionOf(headers['etag'], path),
  };

  request(range: RangeRequest, from: number): StoreRequest {
    const headers = { 'if-match': etagOf(range.version), ...rangeHeader(range, from) };
    return this.to(
      range.path,
      'GET',
      headers,
      range.versionId && queryOf({ versionid: range.versionId }),
    );
  }

  judge(head: ResponseHead, range: RangeRequest, from: number): RangeFacts {
    const { status, headers } = head;
    const version = versionOf(headers['etag'], range.path);
    if (version !== range.version) {
      const message = `${range.path} has the version ${version} now, not ${range.version}`;
      throw new RingloadError('ufs_changed', message);
    }
    checkExtent(head, range, from);
    const sum = status === 200 ? sumOf('md5', headers['content-md5']) : undefined;
    return { sum, attributes: attributesOf(headers) };
  }
}

/** `container/key`. */
export function nameOf(path: string): string {
  return path.slice(path.indexOf('/', 'az://'.length) + 1);
}

export function nameFault(path: string): RingloadError | undefined {
  if (!DOT_SEGMENT.test(path)) return undefined;
  const message = `${path} has a segment . or .., by which Azure would reach another blob`;
  return new RingloadError('invalid_argument', message);
}

/**
 * Listings have ETags without quotes, and headers with them. The suffix is that of an S3 object in
 * parts: without it some S3 clients take the ETag for an MD5. @throws ufs_bad_response
 */
export function versionOf(etag: string | undefined, path: string): string {
  const bare = etag?.startsWith('"') ? etag.slice(1, -1) : etag;
  if (bare !== undefined && /^[\w.-]{1,128}$/.test(bare)) return `${bare}-1`;
  throw badResponse(`use the response for ${path}`, 'it has no strong ETag');
}

/** The inverse of {@link versionOf}, also for the quoted version that an S3 client names. */
export function etagOf(version: string): string {
  return version === '*' ? version : `"${version.replaceAll('"', '').replace(/-1$/, '')}"`;
}

const ESCAPED_NAME = /^s3_((?:[0-9a-f]{2})+)$/;

/** Azure's names of metadata are identifiers. Others, such as `s3cmd-attrs`, are stored in hex. */
export function metadataName(name: string): string {
  const isKept = /^[a-z_]\w*$/.test(name) && !ESCAPED_NAME.test(name);
  return isKept ? name : `s3_${Buffer.from(name).toString('hex')}`;
}

/** The field of a write that names its encryption scope, and with it its key. */
export const SCOPE = 'x-ms-encryption-scope';
export const TIER = 'x-ms-access-tier';

/** A blob whose tier is inferred follows its account, and so does a copy that names none. An archived copy could not be read. */
export function propertiesIn(headers: Headers): WriteField[] {
  const hasTier = headers[`${TIER}-inferred`] !== 'true' && headers[TIER] !== 'Archive';
  return Object.entries(headers).filter(
    ([name, value]) =>
      name === SCOPE ||
      (name === TIER && hasTier && (value === 'Hot' || STORAGE_CLASSES.has(value))),
  );
}

export function attributesOf(headers: Headers): ObjectAttributes {
  const attributes = [...attributesIn(headers)];
  for (const header in headers) {
    if (!header.startsWith('x-ms-meta-')) continue;
    const stored = header.slice('x-ms-meta-'.length);
    const name = Buffer.from(ESCAPED_NAME.exec(stored)?.[1] ?? '', 'hex').toString();
    const shown = /^[a-z0-9!#$%&'*+.^_`|~-]+$/.test(name) ? name : stored;
    attributes.push(...attributesIn({ [`x-amz-meta-${shown}`]: headers[header] ?? '' }));
  }
  return attributes;
}

/** @param mayLackAccount neither the host nor the path of the endpoint seems to name the account */
function dialectOf(identity: string, mayLackAccount: boolean): StoreDialect {
  const refused = unauthorized(
    `Azure refuses ${identity}: it is wrong or has expired, or the clock is wrong`,
  );
  const orEndpoint = mayLackAccount
    ? ', or end endpoint= with /ACCOUNT, as an emulator needs it'
    : '';
  const isPrivate = unauthorized(
    `${identity} does not open this container, or it does not exist: set credentials${orEndpoint}`,
  );
  const noRole = forbidden(
    `${identity} lacks a right: it needs the role Storage Blob Data Reader (Contributor for writes), or as a SAS the permissions rl (rlcwd)`,
  );
  const firewall = forbidden(`the account's firewall, or the limits of ${identity}, keep it out`);
  return {
    byCode: {
      AuthenticationFailed: refused,
      InvalidAuthenticationInfo: refused,
      NoAuthenticationInformation: isPrivate,
      PublicAccessNotPermitted: isPrivate,
      // It has the status 404, and proves no deletion.
      ResourceNotFound: isPrivate,
      KeyBasedAuthenticationNotPermitted: unauthorized(
        'the account takes no keys: set identity=managed, or use a service principal',
      ),
      AuthorizationPermissionMismatch: noRole,
      AuthorizationResourceTypeMismatch: noRole,
      AuthorizationFailure: unauthorized(
        `${identity} is refused: the key or SAS is wrong or missing, or the account's firewall keeps this peer out`,
      ),
      AuthorizationSourceIPMismatch: firewall,
      ContainerNotFound: {
        ...NO_BUCKET,
        hint: "the account has no such container: check the store's path",
      },
      BlobArchived: forbidden('the blob is archived and must be rehydrated first'),
      BlobBeingRehydrated: forbidden('the blob is archived, and its rehydration has not ended'),
      LeaseIdMissing: forbidden('another client has a lease on the blob'),
      SnapshotsPresent: forbidden(
        'the blob has snapshots, which Ringload never deletes: delete them in Azure first',
      ),
      InvalidBlobOrBlock: forbidden(
        "another program's unfinished upload may have left blocks under this name, which Azure keeps for a week: write a small blob of that name to drop them",
      ),
      BlobAlreadyExists: CHANGED,
      PathAlreadyExists: CHANGED,
      InvalidMetadata: INVALID,
      InvalidUri: INVALID,
      OutOfRangeInput: INVALID,
      PathConflict: { ...INVALID, hint: 'a file and a directory cannot have the same name' },
      OperationTimedOut: throttled('the account may be at its limit of requests or bandwidth'),
      ServerBusy: throttled(
        'the account is at its limit of requests or bandwidth; a load waits for load.throttlePatienceMs',
      ),
    },
    // Azure's conflicts are states of a blob or container that a retry does not change.
    byStatus: { 409: FORBIDDEN },
  };
}
