/**
 * How files are requested from a web server, and what its headers tell.
 *
 * The version of a file is its strong ETag. Without one it is made of the time, the size and the weak
 * ETag. Requests have no condition, because servers differ too much in how they treat one: the version
 * in each response is compared instead.
 *
 * Files are requested uncompressed. One that arrives compressed anyway is kept that way, with its
 * `Content-Encoding`. If the server reports no size, even for a range, the file is read once more to count
 * its bytes. The download of a file with neither an ETag nor a time is never resumed.
 */
import { RingloadError } from '../../base/errors.ts';
import { attributesIn, type ObjectAttributes } from '../../base/model/object-attributes.ts';
import { parsePath } from '../path.ts';
import { checkValidatorKept } from '../validators.ts';
import type { ResponseHead } from '../../base/net/http-head.ts';
import type { MountOf } from '../kind.ts';
import { versionFrom } from '../kit/etags.ts';
import { forbidden, NOT_FOUND, throttled, unauthorized } from '../kit/failures.ts';
import { anonymous, checkExtent, encodeKey, isWhole, mtimeMsIn } from '../kit/protocol.ts';
import {
  rangeHeader,
  withHeaders,
  withPassword,
  type StoreProtocol,
  type StoreRequest,
} from '../kit/protocol.ts';
import type { Secrets } from '../kit/secrets.ts';
import { plainKey, type HttpSettings } from './kind.ts';

export function requestFor(path: string): StoreRequest {
  const { scheme, authority, key } = parsePath(path);
  const target = `/${encodeKey(key).replace(/%25(?=[\dA-F]{2})/g, '%')}`;
  return { origin: `${scheme}://${authority}`, target };
}

/** The last name in the target of a request. */
export function nameIn(target: string): string {
  const path = target.replace(/\/?(?:\?.*)?$/s, '');
  return plainKey(path.slice(path.lastIndexOf('/') + 1));
}

export function webProtocol(mount: MountOf<HttpSettings>, secrets: Secrets): StoreProtocol {
  const { origin } = requestFor(mount.path);
  const hosts = mount.redirectHosts?.split('+') ?? [];
  const hasCredentials = (mount.credentials?.kind ?? 'anonymous') !== 'anonymous';
  const hint = hasCredentials
    ? 'the server refuses what credentials= of the store names: it is wrong or has expired'
    : 'the server asks for credentials: set credentials=env:TOKEN or credentials=env:USER:PASSWORD';
  const busy = throttled(
    'the server limits requests; load.throttlePatienceMs limits the wait of a load',
  );
  return {
    dialect: {
      byCode: {},
      byStatus: {
        401: unauthorized(hint),
        403: forbidden('the server denies it: check credentials= of the store'),
        410: NOT_FOUND,
        429: busy,
        503: busy,
      },
      redirectHint: 'redirectHosts= of the store does not name that host',
    },
    // A server may redirect from http to https.
    origins: [
      ...new Set([origin, /:\d+$/.test(origin) ? origin : origin.replace('http:', 'https:')]),
    ],
    mayFollow: ({ host, port, protocol }) => {
      const names = port === '' ? [host, `${host}:${protocol === 'https:' ? 443 : 80}`] : [host];
      return hosts.some((allowed) =>
        names.some((name) =>
          allowed.startsWith('*') ? name.endsWith(allowed.slice(1)) : name === allowed,
        ),
      );
    },
    signer() {
      const [first, password] = secrets.values();
      if (first === undefined) return anonymous;
      if (password === undefined) return withHeaders({ authorization: `Bearer ${first}` });
      return withPassword(first, password);
    },
    renew: ({ error: { code } }) =>
      (code === 'ufs_credentials' || code === 'ufs_forbidden') && secrets.renew(),
    request: (range, from) =>
      Object.assign(requestFor(range.path), { headers: rangeHeader(range, from) }),
    judge(head, range, from) {
      const sizeBytes = sizeIn(head) ?? range.sizeBytes;
      const version = versionOf(head.headers, sizeBytes);
      if (version !== range.version || sizeBytes !== range.sizeBytes) {
        checkValidatorKept(range.path, range.version, version);
        const message =
          version === range.version
            ? `the server reports two sizes for the version ${version} of ${range.path}: ${range.sizeBytes} and ${sizeBytes} bytes`
            : `${range.path} has the version ${version} with ${sizeBytes} bytes now, not ${range.version}`;
        throw new RingloadError('ufs_changed', message);
      }
      const attributes = range.offset === 0 ? attributesOf(head) : undefined;
      if (head.status === 200 && !isWhole(range, from)) return { attributes, isUnranged: true };
      checkExtent(head, range, from);
      return { attributes };
    },
  };
}

/** Of the whole file. Undefined if the response does not tell it. */
export function sizeIn({ status, headers }: ResponseHead): number | undefined {
  const text = status === 206 ? headers['content-range']?.split('/')[1] : headers['content-length'];
  return /^\d{1,15}$/.test(text ?? '') ? Number(text) : undefined;
}

export function versionOf(headers: ResponseHead['headers'], sizeBytes: number): string {
  const { etag = '' } = headers;
  if (!/^(?:W\/|""$|$)/.test(etag)) return versionFrom(etag, 0);
  const tag = etag.slice(2).replaceAll('"', '');
  return `${versionFrom(undefined, mtimeMsIn(headers))}-${sizeBytes}${tag && `-${tag}`}`;
}

/** The bytes are kept as the server sends them, so their encoding has to stay with them. */
export function attributesOf({ headers }: ResponseHead): ObjectAttributes {
  return attributesIn(headers).filter(
    ([name, value]) => name.startsWith('content-') && value.length < 1000,
  );
}
