/** Every door through which the bytes of a file leave a peer, as its clients use it. */
import { createHash } from 'node:crypto';
import { hashOf } from '../../../src/auth/access-list.ts';
import { RingloadError, type WireError } from '../../../src/base/errors.ts';
import { formatSegmentRequest } from '../../../src/transfer/peers/segment-request.ts';
import { signed } from '../../unit/http/s3/support.ts';
import type { Peer } from '../../support/peer-process.ts';

/** Who asks where. */
export interface Client {
  readonly peer: Peer;
  readonly workerUrl: string;
  /** Also the principal's token, and the id and secret of its S3 key: see {@link keyOf}. */
  readonly principal: string;
  readonly dataToken: string;
}

export interface WantedFile {
  readonly path: string;
  readonly sizeBytes: number;
}

export interface Range {
  readonly offset: number;
  readonly length: number;
}

/** What a client got, or the status of the refusal. A response that was cut rejects. */
export type Result<Value> = { readonly value: Value } | { readonly status: number };

export interface Door {
  readonly store: 's3' | 'hub';
  /** @param range absent: the whole file */
  read(client: Client, file: WantedFile, range?: Range): Promise<Result<Buffer>>;
  /** The size of a file. */
  stat?(client: Client, path: string): Promise<Result<number>>;
  /** The names of the files in a directory. */
  list?(client: Client, path: string): Promise<Result<string[]>>;
}

export const SEGMENT_BYTES = 512 * 1024;

export const keyOf = (principal: string): { keyId: string; secret: string } => ({
  keyId: `${principal.toUpperCase()}KEY`,
  secret: `the-secret-of-the-${principal}`,
});

/** Its entry in an access file. Its token is its name. */
export function principalOf(name: string, role: string, paths?: readonly string[]): object {
  const { keyId, secret } = keyOf(name);
  return { name, role, paths, tokens: [`sha256:${hashOf(name)}`], keys: [`${keyId}:${secret}`] };
}

const bearer = (token: string): Record<string, string> => ({ authorization: `Bearer ${token}` });
const rangeHeader = (range?: Range): Record<string, string> =>
  range ? { range: `bytes=${range.offset}-${range.offset + range.length - 1}` } : {};
const nameOf = (path: string): string => path.slice(path.lastIndexOf('/') + 1);

async function resultOf<Value>(
  pending: Promise<Response>,
  parse: (body: Buffer, headers: Headers) => Value,
): Promise<Result<Value>> {
  const response = await pending;
  const body = Buffer.from(await response.arrayBuffer());
  return response.ok ? { value: parse(body, response.headers) } : { status: response.status };
}

const bytesOf = (pending: Promise<Response>): Promise<Result<Buffer>> =>
  resultOf(pending, (body) => body);
const lengthOf = (pending: Promise<Response>): Promise<Result<number>> =>
  resultOf(pending, (_body, headers) => Number(headers.get('content-length')));
const jsonOf = (body: Buffer): unknown => JSON.parse(body.toString());

/** A request to the S3 port, signed with the key of the principal. */
export function s3(
  { peer, principal }: Pick<Client, 'peer' | 'principal'>,
  method: string,
  target: string,
  range?: Range,
): Promise<Response> {
  const headers = signed({ method, target, host: new URL(peer.s3Url).host, ...keyOf(principal) });
  return fetch(peer.s3Url + target, { method, headers: { ...headers, ...rangeHeader(range) } });
}

function rest({ peer, principal }: Client, method: string, target: string, range?: Range) {
  const headers = { ...bearer(principal), ...rangeHeader(range) };
  return fetch(peer.restUrl + target, { method, headers });
}

const worker = ({ workerUrl, principal }: Client, target: string) =>
  fetch(workerUrl + target, { headers: bearer(principal) });

const s3Target = (path: string): string => path.slice('s3:/'.length);
const hubTarget = (path: string): string =>
  path.replace(
    /^hf:\/\/([^/]+\/[^/@]+)(?:@(\w+))?/,
    (_, id: string, revision = 'main') => `/hf/${id}/resolve/${revision}`,
  );

export const DOORS = {
  s3: {
    store: 's3',
    read: (client, { path }, range) => bytesOf(s3(client, 'GET', s3Target(path), range)),
    stat: (client, path) => lengthOf(s3(client, 'HEAD', s3Target(path))),
    list: (client, path) => {
      const prefix = encodeURIComponent(`${path.slice('s3://origin/'.length)}/`);
      return resultOf(s3(client, 'GET', `/origin?list-type=2&prefix=${prefix}`), (body) =>
        (body.toString().match(/(?<=<Key>)[^<]+/g) ?? []).map(nameOf),
      );
    },
  },
  rest: {
    store: 's3',
    read: (client, { path }, range) =>
      bytesOf(rest(client, 'GET', `/v1/files/content?path=${path}`, range)),
    stat: (client, path) => lengthOf(rest(client, 'HEAD', `/v1/files/content?path=${path}`)),
    list: (client, path) =>
      resultOf(rest(client, 'GET', `/v1/files/children?path=${path}`), (body) =>
        (jsonOf(body) as { files: { path: string }[] }).files.map((file) => nameOf(file.path)),
      ),
  },
  hub: {
    store: 'hub',
    read: (client, { path }, range) => bytesOf(rest(client, 'GET', hubTarget(path), range)),
    stat: (client, path) => lengthOf(rest(client, 'HEAD', hubTarget(path))),
    list: (client, path) =>
      resultOf(
        rest(client, 'GET', `/hf/api/models/${path.slice('hf://'.length)}/tree/main`),
        (body) => (jsonOf(body) as { path: string }[]).map((file) => file.path),
      ),
  },
  batch: {
    store: 's3',
    read: async ({ peer, principal }, { path }, range) => {
      const result = await bytesOf(
        fetch(`${peer.restUrl}/v1/files/batch`, {
          method: 'POST',
          headers: { ...bearer(principal), 'content-type': 'application/json' },
          body: JSON.stringify({ format: 'frames', files: [{ path, ...range }] }),
        }),
      );
      if ('status' in result) return result;
      const frames = result.value;
      const start = 12 + frames.readUInt32BE(0);
      const { error } = jsonOf(frames.subarray(12, start)) as { error?: WireError };
      if (error) return { status: new RingloadError(error.code, error.message).httpStatus };
      return { value: frames.subarray(start, start + Number(frames.readBigUInt64BE(4))) };
    },
  },
  alluxio: {
    store: 's3',
    // The page size of the stage is larger than its files.
    read: (client, { path }, range) => {
      const id = createHash('sha256').update(path).digest('hex');
      const part = range ? `offset=${range.offset}&length=${range.length}&` : '';
      return bytesOf(worker(client, `/v1/file/${id}/page/0?${part}ufsFullPath=${path}`));
    },
    stat: (client, path) =>
      resultOf(
        worker(client, `/v1/info?path=${path}`),
        (body) => (jsonOf(body) as [{ mLength: number }])[0].mLength,
      ),
    list: (client, path) =>
      resultOf(worker(client, `/v1/files?path=${path}`), (body) =>
        (jsonOf(body) as { mName: string }[]).map(({ mName }) => mName),
      ),
  },
  // As another peer reads: it knows the version, and has missing segments filled.
  peer: {
    store: 's3',
    read: async (
      client,
      { path, sizeBytes },
      { offset, length } = { offset: 0, length: sizeBytes },
    ) => {
      const known = await resultOf(
        rest({ ...client, principal: 'admin' }, 'GET', `/v1/files?path=${path}`),
        (body) => (jsonOf(body) as { version: string }).version,
      );
      const version = 'value' in known ? known.value : 'unknown';
      const parts: Buffer[] = [];
      for (let at = offset; at < offset + length;) {
        const index = Math.floor(at / SEGMENT_BYTES);
        const start = index * SEGMENT_BYTES;
        const lengthBytes = Math.min(SEGMENT_BYTES, sizeBytes - start);
        const end = Math.min(start + lengthBytes, offset + length);
        const target = formatSegmentRequest({
          key: { path, version, segmentSizeBytes: SEGMENT_BYTES, index },
          ...{ offset: at - start, length: end - at },
          fill: { lengthBytes, fileSizeBytes: sizeBytes },
        });
        const url = `http://${client.peer.host}:${client.peer.dataPort}${target}`;
        const part = await bytesOf(fetch(url, { headers: bearer(client.dataToken) }));
        if ('status' in part) return part;
        parts.push(part.value);
        at = end;
      }
      return { value: Buffer.concat(parts) };
    },
  },
} as const satisfies Record<string, Door>;

export type DoorName = keyof typeof DOORS;
