/** S3 and S3-compatible stores as under stores: listings, and descriptions of objects. */
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { attributesIn } from '../../base/model/object-attributes.ts';
import { MIB } from '../../base/units.ts';
import type { Scope } from '../cancel.ts';
import { checkMount } from '../mount-table.ts';
import { parsePath } from '../path.ts';
import type { ObjectChecksum } from '../object-sums.ts';
import type { ObjectPart, UfsObject } from '../under-store.ts';
import type { UnderStoreDependencies } from '../dependencies.ts';
import { conditionHeader, versionFrom } from '../kit/etags.ts';
import { isDeclined, statusOf, unlessDeclined } from '../kit/failures.ts';
import type { StoreDocument, Upload } from '../kit/http-store.ts';
import { KeyStore, type KeyEntry, type KeyQuery } from '../kit/key-store.ts';
import type { StorePage } from '../kit/listing-order.ts';
import { factsIn, type Headers, type StoreRequest } from '../kit/protocol.ts';
import { hasPageType } from '../kit/web-pages.ts';
import { isAws, worthAt, WriteConditions } from '../kit/writing/conditions.ts';
import { textIn, xmlOf } from '../kit/xml.ts';
import { objectChecksumIn } from './checksum.ts';
import { CurrentClient } from './current-client.ts';
import { EmptyGroups, isMinio } from './empty-groups.ts';
import { taggingOf } from '../kit/tags.ts';
import type { DescribedObject } from '../under-store.ts';
import { propertiesIn } from './encryption.ts';
import { FIRST_BYTE } from './errors.ts';
import type { S3Mount } from './kind.ts';
import { objectIn, type LentHeads } from './lent-heads.ts';
import { listingQuery, pageIn, versionsIn, versionsQuery } from './listing.ts';
import { requestFor, S3Protocol, type ObjectQuestion } from './protocol.ts';
import { NO_VERSION_ID, VERSION_ID, Versioning } from './versioning.ts';
import { S3Writer } from './writer.ts';
import { isForbidden, versionIdFinder } from '../kit/version-ids.ts';
import { takesWrites } from '../mounts.ts';
import { lacksOldVersions } from '../range-reads.ts';
import type { UnderStore } from '../under-store.ts';

/** A listing of 1,000 percent-encoded keys is smaller. */
const PAGE_MAX_BYTES = 16 * MIB;
/** From this size on, the store may refuse a write before its body is sent. */
const EXPECT_MIN_BYTES = 2 * MIB;
/** Statuses that have many causes, and those of a request that the store has taken. */
const UNEXPLAINED = [301, 400, 403];
const ABOUT_OBJECT = [404, 412, 416];
const HEAD_MAX_COUNT = 4;
const VERSION_RIGHTS = { list: 's3:ListBucketVersions', read: 's3:GetObjectVersion' };

type Version = Pick<UfsObject, 'path' | 'version'>;

export class S3UnderStore extends KeyStore {
  readonly writer?: S3Writer;
  protected readonly includesStart = false;
  readonly #protocol: S3Protocol;
  readonly #emptyGroups = new EmptyGroups({
    page: (query, signal) => this.#sentPage(query, signal),
    mayHaveVersions: () => this.#versioning.mayHaveVersions(),
  });
  readonly #versioning = new Versioning(this.clock, {
    hasStatus: () => this.#hasVersioningStatus(),
    idOf: async (path) => (await this.#describe('stat', path, {}, this.closing))[VERSION_ID],
  });

  /** @throws config_invalid */
  constructor(config: S3Mount, dependencies: UnderStoreDependencies) {
    const mount = checkMount(config);
    const current = new CurrentClient(mount, dependencies, (request, scope) =>
      this.#sendHead(request, scope),
    );
    const protocol = new S3Protocol(mount, current);
    super(config, dependencies, protocol);
    this.#protocol = protocol;
    this.versionRights = VERSION_RIGHTS;
    this.findVersionId = versionIdFinder(dependencies, (path, token) =>
      this.#versions(path, token, this.closing),
    );
    if (!takesWrites(config)) return;
    const worth = async () => worthAt(await current.origin());
    this.writer = new S3Writer(
      this,
      new WriteConditions(this, worth, dependencies),
      this.#versioning,
      async () => isAws(await current.origin()),
    );
  }

  async stat(path: string, signal: AbortSignal): Promise<UfsObject> {
    // The checksum costs no extra request, and S3 clients may ask for it.
    const asked = { wantsChecksum: this.mount.responseChecksums !== 'ignore' };
    const headers = await this.#describe('stat', path, asked, signal);
    if (hasPageType(headers) && !('x-amz-request-id' in headers))
      await this.#checkSender(path, signal);
    const object = objectIn(headers, path);
    return objectChecksumIn(headers) ? { ...object, mayHaveChecksum: true } : object;
  }

  async lendHeads(path: string): Promise<LentHeads | undefined> {
    const { client, mount } = this;
    if (client.waitMsOf('documents') > 0) return undefined;
    const sign = await client.signers.next();
    const signing = this.#protocol.current.signingOf(sign);
    const way = await client.wayTo(signing.origin);
    const wantsChecksum = mount.responseChecksums !== 'ignore';
    const request = this.#protocol.toObject(path, { wantsChecksum });
    // Refuses credentials that would add lines to a head.
    client.headFor(request, sign, way);
    return { way, signing, headers: request.headers ?? {} };
  }

  async propertiesOf(path: string, signal: AbortSignal): Promise<DescribedObject> {
    const headers = await this.#describe('stat', path, {}, signal);
    const request = requestFor(path, {}, '?tagging');
    const count = headers['x-amz-tagging-count'];
    const tagging = await taggingOf(this, { path, count, request }, signal);
    const { sizeBytes, mtimeMs } = factsIn(headers, path);
    return {
      ...propertiesIn(this.mount, headers),
      tagging,
      version: versionFrom(headers['etag'], mtimeMs),
      sizeBytes,
      attributes: attributesIn(headers),
    };
  }

  async lackingVersionRight(path: string, signal: AbortSignal): Promise<string | undefined> {
    const { [VERSION_ID]: id = NO_VERSION_ID } = await this.#describe('stat', path, {}, signal);
    if (id === NO_VERSION_ID) return undefined;
    const isRefused = (request: Promise<unknown>): Promise<boolean> =>
      request.then(
        () => false,
        (thrown: unknown) => isForbidden(thrown),
      );
    const query = `?versionId=${encodeURIComponent(id)}`;
    const lacking = [
      (await isRefused(this.#versions(path, undefined, signal))) && VERSION_RIGHTS.list,
      (await isRefused(
        this.calls.document(`stat ${path}`, signal, (scope) =>
          this.#sendHead(this.#protocol.toObject(path, { query }), scope),
        ),
      )) && VERSION_RIGHTS.read,
    ];
    return lacking.filter(Boolean).join(' and ') || undefined;
  }

  async part(
    { path, version, partNumber }: Version & { readonly partNumber: number },
    signal: AbortSignal,
  ): Promise<ObjectPart | 'whole' | undefined> {
    const asked = { headers: conditionHeader(version), query: `?partNumber=${partNumber}` };
    const headers = await this.#describe('part of', path, asked, signal).catch(
      (thrown: unknown) => {
        if (toRingloadError(thrown).details['status'] === 416)
          throw new RingloadError('range_not_satisfiable', `${path} has no part ${partNumber}`);
        unlessDeclined(thrown);
      },
    );
    if (!headers) return 'whole';
    const [, first, last] = /^bytes (\d+)-(\d+)\//.exec(headers['content-range'] ?? '') ?? [];
    const partCount = Number(headers['x-amz-mp-parts-count']);
    if (first === undefined || last === undefined || Number.isNaN(partCount)) return undefined;
    return { offset: Number(first), length: Number(last) - Number(first) + 1, partCount };
  }

  override async checksum(
    object: Parameters<UnderStore['checksum']>[0],
    signal: AbortSignal,
  ): Promise<ObjectChecksum | undefined> {
    if (this.mount.responseChecksums === 'ignore') return undefined;
    const { path, version } = object;
    const asked = { headers: conditionHeader(version), wantsChecksum: true };
    const headers = await this.#describe('checksum of', path, asked, signal).catch(
      async (thrown: unknown) => {
        const isOld = ['ufs_changed', 'ufs_not_found'].includes(toRingloadError(thrown).code);
        const isImported = object.importer !== undefined && !lacksOldVersions(object, this.mount);
        const wanted = { path, version, mayBeLoaded: false, isImported };
        const { id } = (isOld && isImported && (await this.findVersionId?.(wanted))) || {};
        if (id === undefined) throw thrown;
        const query = `?versionId=${encodeURIComponent(id)}`;
        return this.#describe('checksum of', path, { ...asked, query }, signal);
      },
    );
    return objectChecksumIn(headers);
  }

  /** A long stream cannot be sent again, so the region has to be right before. */
  override async upload<T = StoreDocument>(
    action: string,
    request: Upload,
    signal: AbortSignal,
    read?: (document: StoreDocument) => T,
  ): Promise<T> {
    const { body, timeoutMs = this.limits.listTimeoutMs } = request;
    if (body && !(body instanceof Uint8Array)) await this.#protocol.current.learnRegion();
    return super.upload(action, { ...request, timeoutMs }, signal, read);
  }

  protected override shaped(request: Upload): Upload {
    const { headers = {}, ...sent } = this.#protocol.writeSums.shaped(request);
    // Node writes a head with `Expect` as UTF-8, and not with one byte for each character.
    const isAscii = !/[\x80-\xff]/.test(Object.values(headers).join());
    const isAsked = isAscii && Number(headers['content-length']) >= EXPECT_MIN_BYTES;
    return { ...sent, headers: { ...headers, ...(isAsked && { expect: '100-continue' }) } };
  }

  override close(): Promise<void> {
    this.#protocol.current.close();
    return super.close();
  }

  protected async page(query: KeyQuery, signal: AbortSignal): Promise<StorePage<KeyEntry>> {
    const { isOfMinio, ...page } = await this.#sentPage(query, signal).catch((thrown: unknown) => {
      const { level } = query;
      if (level?.withOwner !== true || !isDeclined(thrown)) throw thrown;
      return this.#sentPage({ ...query, level: { ...level, withOwner: false } }, signal);
    });
    return isOfMinio && query.delimiter ? this.#emptyGroups.leaveOut(page, query, signal) : page;
  }

  /**
   * Where a policy allows listings only for some prefixes, Ceph denies a request for a missing key, and AWS
   * responds with 404. So a listing of that name decides.
   */
  protected override async explained(
    thrown: unknown,
    path: string,
    signal: AbortSignal,
  ): Promise<unknown> {
    if (!(thrown instanceof RingloadError) || thrown.details['s3Code'] !== 'AccessDenied')
      return thrown;
    const isMissing = await this.isLeftOutOfListing(path, signal).catch(unlessDeclined);
    if (isMissing !== true) return thrown;
    return new RingloadError('ufs_not_found', `the store has no object ${path}`);
  }

  #sentPage(
    query: KeyQuery,
    signal: AbortSignal,
  ): Promise<StorePage<KeyEntry> & { readonly isOfMinio: boolean }> {
    const { prefix, level } = query;
    const origin = `s3://${parsePath(prefix).authority}`;
    const request = { origin, target: `/${listingQuery(query)}`, maxBytes: PAGE_MAX_BYTES };
    return this.document(`${level ? 'browse' : 'list'} ${prefix}`, request, signal, (document) => ({
      ...pageIn(xmlOf(document, 'Contents'), query, this.mount.responseChecksums === 'thorough'),
      isOfMinio: isMinio(document.headers),
    }));
  }

  #hasVersioningStatus(): Promise<boolean> {
    const [origin] = this.#protocol.origins;
    const request = { origin, target: '/?versioning' };
    return this.optionalDocument(
      `ask for the versioning of ${origin}`,
      request,
      this.closing,
      (document) => Boolean(textIn(xmlOf(document), 'Status')),
    );
  }

  #versions(path: string, token: string | undefined, signal: AbortSignal) {
    const target = `/${versionsQuery(path, token)}`;
    const request = { origin: this.#protocol.origins[0], target, maxBytes: PAGE_MAX_BYTES };
    return this.document(`list the versions of ${path}`, request, signal, (document) =>
      versionsIn(xmlOf(document), path),
    );
  }

  /** An object may be a page too. But a proxy that sends its own page sends it for a listing as well. */
  async #checkSender(path: string, signal: AbortSignal): Promise<void> {
    await this.page({ prefix: path, limit: 1 }, signal).catch(unlessDeclined);
  }

  async #describe(
    verb: string,
    path: string,
    asked: ObjectQuestion,
    signal: AbortSignal,
  ): Promise<Headers> {
    try {
      return await this.calls.document(`${verb} ${path}`, signal, async (scope) => {
        const response = await this.#explainedHead(this.#protocol.toObject(path, asked), scope);
        this.#protocol.judgeDescription(path, response, asked);
        return response.headers;
      });
    } catch (thrown) {
      throw await this.explained(thrown, path, signal);
    }
  }

  /**
   * Responses to HEAD have no error code. If the status alone does not explain the refusal, a GET of one
   * byte gets the error code. If the store takes the GET, whether or not it has such a byte, the cause has
   * passed: a refusal corrects the clock offset, and KMS throttles only some requests. So the HEAD is sent
   * again.
   */
  async #explainedHead(request: StoreRequest, scope: Scope): Promise<StoreDocument> {
    const target = request.target.replace(/\?.*/, '');
    const get = { ...request, target, headers: { ...request.headers, range: FIRST_BYTE } };
    for (let round = 1; ; round++) {
      try {
        return await this.#sendHead(request, scope);
      } catch (refusal) {
        if (!UNEXPLAINED.includes(statusOf(refusal)) || round >= HEAD_MAX_COUNT) throw refusal;
      }
      try {
        (await this.client.send(get, scope)).body.destroy();
      } catch (explained) {
        if (!ABOUT_OBJECT.includes(statusOf(explained))) throw explained;
      }
    }
  }

  #sendHead(request: StoreRequest, scope: Scope): Promise<StoreDocument> {
    return this.attempt({ ...request, method: 'HEAD' }, scope);
  }
}
