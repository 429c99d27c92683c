/**
 * Who a mount is to Azure: an account key, a SAS, an identity of Microsoft Entra, or nobody.
 *
 * `credentials` and `identity` of the mount go first. Then come the variables: a connection string, a
 * key, a SAS, and those of Entra (`entra.ts`). A secret is recognised by its form, so a file may change
 * from a key to a SAS.
 */
import { createHmac } from 'node:crypto';
import { RingloadError } from '../../base/errors.ts';
import { BearerTokens } from '../kit/bearer-tokens.ts';
import type { UnderStoreDependencies } from '../dependencies.ts';
import { queryOf, type Headers, type Signer, type StoreRequest } from '../kit/protocol.ts';
import { Secrets } from '../kit/secrets.ts';
import { StoreTime } from '../kit/store-time.ts';
import { entraSource } from './entra.ts';
import type { AzureMount } from './kind.ts';

/** It has `startFrom`, and Azurite knows it. */
export const API_VERSION = '2023-11-03';
const SIGNED_HEADERS = (
  'content-encoding content-language content-length content-md5 content-type date ' +
  'if-modified-since if-match if-none-match if-unmodified-since range'
).split(' ');
const SOURCE_SAS_MS = 3_600_000;

interface ReadSecret {
  readonly secret: string;
  readonly sign: Signer;
  readonly key?: Buffer;
  /** The end of a SAS. */
  readonly untilMs?: number;
}

export class AzureIdentity {
  /** The address of the account, without a slash at its end. */
  readonly endpoint: string;
  /** For messages: what to look at if Azure refuses it. */
  readonly name: string;
  readonly time: StoreTime;
  readonly #mount: AzureMount;
  readonly #account: string;
  readonly #dependencies: UnderStoreDependencies;
  readonly #secrets: Secrets | undefined;
  readonly #tokens: BearerTokens | undefined;
  #last: ReadSecret | undefined;
  #date = { second: 0, text: '' };

  constructor(mount: AzureMount, dependencies: UnderStoreDependencies) {
    this.#mount = mount;
    this.#account = mount.path.split('/')[2] ?? '';
    this.#dependencies = dependencies;
    this.time = new StoreTime(dependencies.clock);
    const tokenName = mount.identity ? undefined : variableOf(this.#account, dependencies.env);
    const credentials =
      mount.credentials ??
      (tokenName === undefined ? undefined : ({ kind: 'env-token', tokenName } as const));
    const secrets = new Secrets({ ...mount, ...(credentials && { credentials }) }, dependencies);
    const { kind, ...places } = credentials ?? {};
    const [place, ...more] = Object.values<string>(places);
    let named: Headers = {};
    if (kind === 'anonymous') {
      this.name = 'credentials=anonymous';
    } else if (place !== undefined && more.length === 0) {
      this.name = `the key or SAS in ${place}`;
      this.#secrets = secrets;
      try {
        named = fieldsOf(secrets.values()[0]);
      } catch {
        // The first request reports it.
      }
    } else {
      const { name, source } = entraSource(mount, secrets, dependencies);
      this.name = name;
      this.#tokens = new BearerTokens(source, dependencies);
    }
    const usual = `https://${this.#account}.blob.${named['endpointsuffix'] ?? 'core.windows.net'}`;
    this.endpoint = (mount.endpoint ?? named['blobendpoint'] ?? usual).replace(/\/$/, '');
    if (!URL.canParse(this.endpoint)) {
      const message = `store ${mount.path}: the connection string has a malformed endpoint`;
      throw new RingloadError('config_invalid', message);
    }
  }

  /** @throws ufs_credentials */
  signer(): Signer | Promise<Signer> {
    if (this.#tokens) {
      if (
        /^(?:https:|http:\/\/(?:127(?:\.\d+){3}|localhost|\[::1\])(?:[:/]|$))/.test(this.endpoint)
      ) {
        return this.#tokens.signer();
      }
      throw this.#unusable('is sent only over TLS: set endpoint=https://…');
    }
    const [secret] = this.#secrets?.values() ?? [];
    if (secret === undefined) return (request) => request;
    if (this.#last?.secret !== secret) this.#last = this.#read(secret);
    const { sign, untilMs = Infinity } = this.#last;
    if (untilMs < this.#dependencies.clock.wallMs()) {
      throw this.#unusable(`has expired at ${new Date(untilMs).toISOString()}`);
    }
    return sign;
  }

  /** After Azure has refused the request's credentials. @returns whether another attempt may pass */
  renew(request: StoreRequest): boolean {
    if (this.#tokens?.renew(request) ?? this.#secrets?.renew()) return true;
    return this.#last?.key !== undefined && this.time.wasJustCorrected();
  }

  /** The headers that let Azure read a blob as the source of a copy. @param name `container/key` */
  async sourceHeaders(source: StoreRequest, name: string): Promise<Headers> {
    const signed = (await this.signer())(source);
    const { key } = this.#last ?? {};
    if (!key) {
      const token = signed.headers?.['authorization'];
      const url = signed.origin + signed.target;
      return { 'x-ms-copy-source': url, ...(token && { 'x-ms-copy-source-authorization': token }) };
    }
    // A key cannot sign for the source, so it makes a SAS that reads this blob.
    const until = new Date(this.time.wallMs() + SOURCE_SAS_MS);
    const se = until.toISOString().replace(/\.\d+Z$/, 'Z');
    const text = `r\n\n${se}\n/blob/${this.#account}/${name}\n\n\n\n${API_VERSION}\nb\n\n\n\n\n\n\n`;
    const sas = queryOf({ sp: 'r', se, sv: API_VERSION, sr: 'b', sig: hmac(key, text) });
    return { 'x-ms-copy-source': source.origin + source.target + sas };
  }

  #read(secret: string): ReadSecret {
    const named = fieldsOf(secret);
    if ((named['accountname'] ?? this.#account) !== this.#account) {
      throw this.#unusable('is a connection string of another account');
    }
    const text = named['sharedaccesssignature'] ?? named['accountkey'] ?? secret;
    if (/^[A-Za-z0-9+/]+={0,2}$/.test(text)) {
      const key = Buffer.from(text, 'base64');
      return { secret, key, sign: (request) => this.#withKey(request, key) };
    }
    const query = new URLSearchParams(text.slice(text.indexOf('?') + 1));
    if (!query.has('sig')) throw this.#unusable('is no account key, SAS or connection string');
    // Without `api-version` a request runs in the version that the SAS was made for.
    query.set('api-version', API_VERSION);
    const sas = query.toString();
    const sign: Signer = (request) => {
      const { target } = request;
      return { ...request, target: `${target}${target.includes('?') ? '&' : '?'}${sas}` };
    };
    return { secret, sign, untilMs: Date.parse(query.get('se') ?? '') };
  }

  /** "Authorize with Shared Key" of Azure's REST reference. */
  #withKey(request: StoreRequest, key: Buffer): StoreRequest {
    const second = Math.floor(this.time.wallMs() / 1000);
    if (second !== this.#date.second) {
      this.#date = { second, text: new Date(second * 1000).toUTCString() };
    }
    const headers: Record<string, string> = { 'x-ms-date': this.#date.text, ...request.headers };
    let text = request.method ?? 'GET';
    for (const name of SIGNED_HEADERS) {
      text +=
        name === 'content-length' && headers[name] === '0' ? '\n' : `\n${headers[name] ?? ''}`;
    }
    const own = Object.keys(headers).filter((name) => name.startsWith('x-ms-'));
    for (const name of own.sort(compareNames)) text += `\n${name}:${headers[name]?.trim() ?? ''}`;
    const [path = '', query] = request.target.split('?');
    text += `\n/${this.#account}${path}`;
    if (query !== undefined) {
      const pairs = [...new URLSearchParams(query)].map(([n, v]) => `\n${n.toLowerCase()}:${v}`);
      text += pairs.sort().join('');
    }
    headers['authorization'] = `SharedKey ${this.#account}:${hmac(key, text)}`;
    return { ...request, headers };
  }

  #unusable(why: string): RingloadError {
    return new RingloadError('ufs_credentials', `store ${this.#mount.path}: ${this.name} ${why}`);
  }
}

/** The first variable with a secret of this account. */
function variableOf(account: string, env: UnderStoreDependencies['env']): string | undefined {
  const isOurs = (name: string | undefined): boolean => !name || name === account;
  const connection = env['AZURE_STORAGE_CONNECTION_STRING'];
  if (connection && isOurs(fieldsOf(connection)['accountname'])) {
    return 'AZURE_STORAGE_CONNECTION_STRING';
  }
  if (!isOurs(env['AZURE_STORAGE_ACCOUNT'] ?? env['AZURE_STORAGE_ACCOUNT_NAME'])) return undefined;
  const names = ['AZURE_STORAGE_KEY', 'AZURE_STORAGE_ACCOUNT_KEY', 'AZURE_STORAGE_SAS_TOKEN'];
  return names.find((name) => env[name]);
}

/** The fields of a connection string, by their names in lower case. */
function fieldsOf(text = ''): Headers {
  const fields = [...text.matchAll(/(?:^|;)\s*(\w+)=([^;]+)/g)];
  return Object.fromEntries(fields.map(([, name = '', value = '']) => [name.toLowerCase(), value]));
}

/** Azure sorts `_` before digits, and `/` stands there in ASCII. */
function compareNames(left: string, right: string): number {
  return left.replaceAll('_', '/') < right.replaceAll('_', '/') ? -1 : 1;
}

function hmac(key: Buffer, text: string): string {
  return createHmac('sha256', key).update(text).digest('base64');
}
