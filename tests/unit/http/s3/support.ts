/** The S3 endpoint over real sockets, in front of a reader whose under store is in memory. */
import { createHash, createHmac } from 'node:crypto';
import { once } from 'node:events';
import { request as httpRequest } from 'node:http';
import { MessageChannel } from 'node:worker_threads';
import { linkResolver } from '../../../../src/read/rights/link-rights.ts';
import type { Principal } from '../../../../src/read/rights/principal.ts';
import type { Field } from '../../../../src/base/http/header-map.ts';
import { ManualClock } from '../../../support/memory/manual-clock.ts';
import { silentLogger } from '../../../../src/base/logger.ts';
import type { ObjectAttributes } from '../../../../src/base/model/object-attributes.ts';
import {
  type ClientServer,
  startClientServer,
} from '../../../../src/read/server/io/client-server.ts';
import { Authenticator, type S3Clients } from '../../../../src/http/s3/authenticator.ts';
import { unframeChunks } from '../../../../src/http/s3/writes/request-body.ts';
import { newRunningSum } from '../../../../src/write/objects/io/running-sums.ts';
import { handleWrites, writesOver } from '../../../../src/write/objects/io/thread-writes.ts';
import { PortCalls } from '../../../../src/transfer/io/store-thread/thread-calls.ts';
import { S3Service } from '../../../../src/http/s3/service.ts';
import { ObjectWrites, type WriteNotices } from '../../../../src/write/objects/object-writes.ts';
import type { Writes } from '../../../../src/write/objects/writes.ts';
import { MountTable } from '../../../../src/stores/mount-table.ts';
import type { ObjectPart, UfsObject, UnderStores } from '../../../../src/stores/under-store.ts';
import type { ClientThreadData } from '../../../support/client-thread.ts';
import { ReadWorld } from '../../read/engine/support.ts';
import { clientThread, filesForThread } from '../../../support/threads.ts';
import { CLIENT_SERVER_STAND_INS } from '../../../support/stand-ins/ports.ts';

export const KEY_ID = 'RINGLOADKEY';
export const SECRET = 'canary-secret/with+signs';
export const MTIME_MS = Date.UTC(2026, 0, 31, 12, 0, 0, 700);
export const LAST_MODIFIED = 'Sat, 31 Jan 2026 12:00:00 GMT';

export interface Reply {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly body: Buffer;
  /** `<Code>` of an error document. */
  readonly code: string | undefined;
}

export const PAYLOAD_TOOLS = { newSum: newRunningSum, unframe: unframeChunks };

/** Writes where nobody has to hear of them. */
export function unheardWrites(stores: UnderStores): ObjectWrites {
  const notices = {
    begin: async () => undefined,
    end: async () => undefined,
    requireWanted: async () => undefined,
  };
  return new ObjectWrites({ stores, notices, ...PAYLOAD_TOOLS, clock: new ManualClock() });
}

export interface S3WorldOptions {
  readonly mounts?: readonly string[];
  readonly anonymous?: boolean;
  /** False: the endpoint has no key pairs. Default true. */
  readonly hasKeys?: boolean;
  /** The owner of {@link KEY_ID}. Default: it may do everything. */
  readonly owner?: Principal;
  readonly region?: string;
  /** The mounts take writes. */
  readonly writable?: boolean;
  /** Writes go to these stores, and not to the one in memory. */
  readonly writtenStores?: UnderStores;
  /** How long a body may stand still. */
  readonly bodyStallMs?: number;
}

/** An S3 port on loopback that turns nobody away and waits for a minute. */
export const PATIENT_SERVER = {
  ...{ host: '127.0.0.1', port: 0, what: 'S3 endpoint', logger: silentLogger },
  tooMany: { status: 503, headers: [] },
  headTooLarge: { status: 400, headers: [] },
  notHttp: { status: 400, headers: [] },
  bounds: { limit: Infinity, refuseFrom: Infinity, dropFrom: Infinity },
  openFileMaxCount: 4,
  peers: {
    ...{ socketMaxCount: 1 },
    ...{ headTimeoutMs: 60_000, stallTimeoutMs: 60_000 },
  },
  ...{ headersTimeoutMs: 60_000, requestTimeoutMs: 60_000 },
  onRefused: () => undefined,
} as const;

export class S3World implements AsyncDisposable {
  readonly reads = new ReadWorld();
  readonly attributes = new Map<string, ObjectAttributes>();
  readonly parts = new Map<string, readonly ObjectPart[]>();
  /** Questions about objects that the under store got. */
  statCount = 0;
  /** Set: stats of the under store fail with it. */
  fault: Error | undefined;
  /** Has the timers of the endpoint. */
  readonly clock = new ManualClock();
  readonly #authenticator: Authenticator;
  readonly #stores: UnderStores;
  readonly #door: NonNullable<ClientThreadData['s3']>;
  readonly service: S3Service;
  readonly #channel = new MessageChannel();
  #server: ClientServer | undefined;

  /** What was said about writes, in order: `begin path`, `end path changed`. */
  readonly notices: string[] = [];
  openWriteCount = 0;

  private constructor(options: S3WorldOptions) {
    const {
      mounts = ['s3://b'],
      anonymous = true,
      region,
      writable = false,
      hasKeys = true,
      owner,
    } = options;
    const { reader, under } = this.reads;
    if (writable) under.takeWrites();
    const stat = under.stat.bind(under);
    Object.assign(under, {
      hasAttributes: true,
      stat: async (path: string, signal: AbortSignal): Promise<UfsObject> => {
        this.statCount++;
        if (this.fault) throw this.fault;
        const object = await stat(path, signal);
        const attributes = this.attributes.get(path);
        return attributes ? { ...object, attributes } : object;
      },
      part: async ({ path, partNumber }: { path: string; partNumber: number }) =>
        this.parts.get(path)?.[partNumber - 1],
    });
    const table = new MountTable(mounts.map((path) => ({ path, store: under })));
    const stores: UnderStores = { mounts, storeOf: (path) => table.storeOf(path) };
    this.#stores = stores;
    const clients = {
      accessKeys: new Map(hasKeys ? [[KEY_ID, SECRET]] : []),
      owners: new Map(owner && [[KEY_ID, owner]]),
      unsigned: anonymous ? ({ others: hasKeys ? 'read' : 'admin' } as const) : {},
      ...(region !== undefined && { region }),
    };
    this.#authenticator = new Authenticator({ ...clients, wallMs: () => Date.now() });
    this.#door = { mounts, domain: 's3.example', clients };
    this.service = new S3Service({
      stores: options.writtenStores ?? stores,
      files: reader,
      writes: this.#writes(options.writtenStores ?? stores),
      authenticator: this.#authenticator,
      region: region ?? 'us-east-1',
      domain: this.#door.domain,
      newRequestId: () => 'REQUEST',
      clock: this.clock,
      logger: silentLogger,
    });
  }

  static async open(options: S3WorldOptions = {}): Promise<S3World> {
    const world = new S3World(options);
    const { service, reads, clock } = world;
    world.#server = await startClientServer({
      ...CLIENT_SERVER_STAND_INS,
      thread: clientThread({ s3: world.#door }),
      ...PATIENT_SERVER,
      respond: (request) => service.respond(request),
      handleCalls: filesForThread(reads.reader, linkResolver(world.#stores, clock)),
      ...(options.bodyStallMs !== undefined && { requestTimeoutMs: options.bodyStallMs }),
    });
    return world;
  }

  get endpoint(): string {
    return `http://127.0.0.1:${this.#server?.port ?? 0}`;
  }

  replaceClients(clients: S3Clients): void {
    this.#authenticator.replace(clients);
    this.#server?.notify(clients);
  }

  put(key: string, text = key, bucket = 's3://b'): UfsObject {
    return this.reads.under.put(`${bucket}/${key}`, Buffer.from(text), MTIME_MS);
  }

  /** Both halves of the writes, as in a peer, but on one thread. */
  #writes(stores: UnderStores): Writes {
    const { port1, port2 } = this.#channel;
    const parts = { stores, ...PAYLOAD_TOOLS, clock: this.clock };
    handleWrites(new PortCalls(port2), async (notices) => new ObjectWrites({ ...parts, notices }));
    const writes = writesOver(new PortCalls(port1), { ...parts, notices: this.#notices() });
    return {
      ...writes,
      write: (...given) => {
        this.openWriteCount++;
        return writes.write(...given).finally(() => this.openWriteCount--);
      },
    };
  }

  #notices(): WriteNotices {
    return {
      requireWanted: async () => undefined,
      begin: async (paths) => {
        this.notices.push(...paths.map((path) => `begin ${path}`));
      },
      end: async (paths) => {
        for (const path of paths) {
          this.notices.push(`end ${path} changed`);
          this.reads.reader.forget(path);
        }
      },
    };
  }

  /** Sends exactly this target. */
  async send(
    method: string,
    target: string,
    headers: Readonly<Record<string, string | readonly string[]>> = {},
    sent?: Uint8Array | string,
  ): Promise<Reply> {
    const { hostname, port } = new URL(this.endpoint);
    const outgoing = httpRequest({
      ...{ method, hostname, port, path: target, agent: false },
      headers: headers as Record<string, string | string[]>,
    });
    outgoing.end(sent);
    // An answer may come while the body is still being sent: the server reads the rest.
    const closed = once(outgoing, 'close');
    closed.catch(() => undefined);
    const [incoming] = (await once(outgoing, 'response')) as [
      AsyncIterable<Buffer> & { statusCode: number; headers: Reply['headers'] },
    ];
    const chunks: Buffer[] = [];
    for await (const chunk of incoming) chunks.push(chunk);
    await closed;
    const body = Buffer.concat(chunks);
    const code = /<Error><Code>(\w+)</.exec(body.toString())?.[1];
    return { status: incoming.statusCode, headers: incoming.headers, body, code };
  }

  get(target: string, headers: Readonly<Record<string, string>> = {}): Promise<Reply> {
    return this.send('GET', target, headers);
  }

  /** The keys and groups of a listing, in the order of the document. */
  async list(query: string, bucket = 'b'): Promise<Listing> {
    const { status, body, code } = await this.get(`/${bucket}?${query}`);
    const xml = body.toString();
    const all = (pattern: RegExp): string[] =>
      [...xml.matchAll(pattern)].map(([, text = '']) => text);
    const one = (name: string): string | undefined =>
      new RegExp(`<${name}>([^<]*)</${name}>`).exec(xml)?.[1];
    return {
      ...{ status, code, xml, one },
      keys: all(/<Key>([^<]*)<\/Key>/g),
      groups: all(/<CommonPrefixes><Prefix>([^<]*)<\/Prefix>/g),
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#server?.close();
    this.#channel.port1.close();
  }
}

export interface Listing {
  readonly status: number;
  readonly code: string | undefined;
  readonly xml: string;
  readonly keys: readonly string[];
  readonly groups: readonly string[];
  one(name: string): string | undefined;
}

/** Written from the specification, apart from the product: headers of a signed request. */
export function signed(request: {
  readonly method: string;
  readonly target: string;
  readonly host: string;
  readonly headers?: readonly Field[];
  readonly at?: Date;
  readonly secret?: string;
  readonly keyId?: string;
  readonly scope?: string;
  readonly payload?: string;
  readonly signedHeaders?: string;
}): Record<string, string> {
  const at = request.at ?? new Date();
  const time = at.toISOString().replace(/[-:]|\.\d{3}/g, '');
  const scope = request.scope ?? `${time.slice(0, 8)}/us-east-1/s3/aws4_request`;
  const payload = request.payload ?? createHash('sha256').digest('hex');
  const all: Field[] = [
    ['host', request.host],
    ['x-amz-content-sha256', payload],
    ['x-amz-date', time],
    ...(request.headers ?? []),
  ];
  const names = request.signedHeaders?.split(';') ?? all.map(([name]) => name).sort();
  const lines = names
    .map((name) => `${name}:${all.find(([n]) => n === name)?.[1] ?? ''}\n`)
    .join('');
  const [path = '', query = ''] = request.target.split('?', 2);
  const canonical = `${request.method}\n${path}\n${query}\n${lines}\n${names.join(';')}\n${payload}`;
  const hash = createHash('sha256').update(canonical).digest('hex');
  let key: Buffer = Buffer.from(`AWS4${request.secret ?? SECRET}`);
  for (const part of scope.split('/')) key = createHmac('sha256', key).update(part).digest();
  const signature = createHmac('sha256', key)
    .update(`AWS4-HMAC-SHA256\n${time}\n${scope}\n${hash}`)
    .digest('hex');
  const credential = `${request.keyId ?? KEY_ID}/${scope}`;
  return {
    ...Object.fromEntries(all.filter(([name]) => name !== 'host')),
    authorization: `AWS4-HMAC-SHA256 Credential=${credential}, SignedHeaders=${names.join(';')}, Signature=${signature}`,
  };
}
