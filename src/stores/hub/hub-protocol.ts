/** How the hub is asked for bytes, who asks, and what its refusals mean. */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { SumAlgorithm } from '../../base/checksums/crc-combine.ts';
import type { MountConfig } from '../mounts.ts';
import type { Failure } from '../retry.ts';
import type { RangeRequest } from '../range-reads.ts';
import type { UfsObject } from '../under-store.ts';
import type { ResponseHead } from '../../base/net/http-head.ts';
import type { StoreFunction, UnderStoreDependencies } from '../dependencies.ts';
import { CREDENTIALS, FORBIDDEN, NOT_FOUND, type StoreDialect } from '../kit/failures.ts';
import { anonymous, checkExtent, isWhole, rangeHeader, withHeaders } from '../kit/protocol.ts';
import type { RangeFacts, Refusal, Signer, StoreProtocol, StoreRequest } from '../kit/protocol.ts';
import { Secrets } from '../kit/secrets.ts';
import { OVERVIEW, PREFIXED_TYPES } from './kind.ts';

const HUB_ENDPOINT = 'https://huggingface.co';
/** What the hub's own clients read. */
const DEFAULT_VARIABLE = 'HF_TOKEN';
const REFUSED_MAX_COUNT = 4_096;

export type FileVersion = Pick<RangeRequest, 'path' | 'version' | 'sizeBytes'>;

export interface Wanted extends FileVersion {
  /** True: the address of the bytes themselves is wanted, because it serves several requests. */
  readonly isInParts: boolean;
  /** The target that was last given for the file, if it no longer works. */
  readonly refused?: string | undefined;
}

/** Finds the request for a version of a file. */
export interface VersionLocator {
  /** At the hub, if no listing is needed for that. */
  atHand(file: FileVersion): StoreRequest | undefined;
  readonly locate: StoreFunction<Wanted, StoreRequest>;
}

export class HubProtocol implements StoreProtocol {
  readonly dialect: StoreDialect;
  readonly origins: readonly [string];
  /** Says which token needs access. */
  readonly gatedHint: string;
  readonly hasToken: boolean;
  readonly #base: string;
  readonly #places: VersionLocator;
  readonly #secrets: Secrets;
  readonly #usualToken: string | undefined;
  /** Targets that no longer work. */
  readonly #refused = new BoundedMap<string, true>(REFUSED_MAX_COUNT);

  constructor(mount: MountConfig, dependencies: UnderStoreDependencies, places: VersionLocator) {
    const { origin, pathname } = new URL(mount.endpoint ?? HUB_ENDPOINT);
    this.origins = [origin];
    this.#base = pathname.replace(/\/$/, '');
    this.#places = places;
    this.#secrets = new Secrets(mount, dependencies);
    const { kind, ...named } = mount.credentials ?? { kind: undefined };
    const usual = kind ? undefined : dependencies.env[DEFAULT_VARIABLE]?.trim();
    this.#usualToken = usual === '' ? undefined : usual;
    const [place = this.#usualToken && DEFAULT_VARIABLE] = Object.values<string>(named);
    this.hasToken = place !== undefined;
    const token = `the token in ${place ?? ''}`;
    const none = `no token is set: give the peers one in ${kind ? '' : `${DEFAULT_VARIABLE} or `}credentials=env:NAME`;
    const barred = place ? `${token} has no access` : none;
    this.gatedHint = `${barred}; its user has to accept the repository's terms on the hub`;
    const refused = place ? `the hub does not accept ${token}` : none;
    const unknown = `the repository does not exist, or it is private and ${barred}`;
    const byCode = {
      GatedRepo: { ...FORBIDDEN, hint: `the repository is gated, and ${this.gatedHint}` },
      RepoNotFound: { ...NOT_FOUND, hint: unknown },
      RevisionNotFound: {
        ...NOT_FOUND,
        hint: 'the repository has no such branch, tag or commit; a slash in its name is written %2F',
      },
    };
    this.dialect = { byCode, byStatus: { 401: { ...CREDENTIALS, hint: refused } } };
  }

  /** @param target from the endpoint on */
  at(target: string): StoreRequest {
    return { origin: this.origins[0], target: this.#base + target };
  }

  /** @param rest what follows the name of the repository in the hub's API, such as `/refs` */
  api(name: string, rest: string): StoreRequest {
    if (rest === OVERVIEW) return this.at(`/api/organizations/${name}${rest}`);
    return this.at(
      `/api/${PREFIXED_TYPES.includes(name.split('/')[0] ?? '') ? '' : 'models/'}${name}${rest}`,
    );
  }

  /** The hub's large files are on servers of other names. */
  mayFollow(): boolean {
    return true;
  }

  signer(): Signer {
    const [token = this.#usualToken] = this.#secrets.values();
    return token === undefined ? anonymous : withHeaders({ authorization: `Bearer ${token}` });
  }

  renew({ error, again }: Failure, { method, origin, target }: StoreRequest): boolean {
    if (again !== 'never') return false;
    const isHub = origin === this.origins[0];
    if (isHub && error.code !== 'ufs_not_found') return this.#secrets.renew();
    // A signed address has expired, or the hub has lost a commit.
    const isOfFile = !isHub || (method !== 'HEAD' && !target.startsWith(`${this.#base}/api/`));
    if (isOfFile) this.#refused.set(target, true);
    return isOfFile;
  }

  refusalOf({ status, headers }: ResponseHead): Refusal {
    const code = headers['x-error-code'];
    // With 401 the hub hides from strangers whether a repository exists. A good token gets 404.
    const isBadToken = status === 401 && this.hasToken && code !== 'GatedRepo';
    const seconds = /;\s*r=0\s*;\s*t=(\d+)/.exec(headers['ratelimit'] ?? '')?.[1];
    return {
      code: isBadToken ? 'Unauthorized' : (code ?? (status === 401 ? 'RepoNotFound' : undefined)),
      requestId: headers['x-request-id'],
      waitMs: seconds === undefined ? undefined : Math.max(1, Number(seconds)) * 1000,
    };
  }

  request(range: RangeRequest, from: number): StoreRequest | undefined {
    const request = isWhole(range, from) ? this.#places.atHand(range) : undefined;
    return request && this.#refused.has(request.target) ? undefined : request;
  }

  async locate(range: RangeRequest, from: number): Promise<StoreRequest> {
    const { path, version, sizeBytes } = range;
    const ask = (refused?: string): Promise<StoreRequest> =>
      this.#places.locate({ path, version, sizeBytes, isInParts: !isWhole(range, from), refused });
    let request = await ask();
    if (this.#refused.has(request.target)) {
      const { target } = request;
      request = await ask(target);
      // The hub stands by it.
      if (request.target === target) this.#refused.delete(target);
    }
    return { ...request, headers: rangeHeader(range, from) };
  }

  /** The request names a commit, so the response cannot be of another version. */
  judge(head: ResponseHead, range: RangeRequest, from: number): RangeFacts {
    checkExtent(head, range, from);
    return { sum: hashOf(range.version) };
  }

  sumFor({ version }: RangeRequest): SumAlgorithm | undefined {
    return hashOf(version)?.algorithm;
  }
}

/** The hash that a version of a file is. */
export function hashOf(version: string): UfsObject['hash'] {
  if (version.length === 64) return { algorithm: 'sha256', value: version };
  return version.length === 40 ? { algorithm: 'git-sha1', value: version } : undefined;
}
