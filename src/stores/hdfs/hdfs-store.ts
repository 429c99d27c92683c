/**
 * HDFS as an under store, read only.
 *
 * Name nodes. A request goes to the one that responded last. If that is unreachable or a standby, the
 * others are tried at once.
 *
 * Versions. A version is the file's id, time and length. WebHDFS has no conditions, so each range first
 * compares the status of `/.reserved/.inodes/ID`, and then reads that path: a file that replaces the
 * one of the version has another id, and one that was appended to or truncated has another time.
 *
 * Listings. A directory is read in batches. Routers and name nodes before Hadoop 2.8 have none, and send
 * it whole.
 *
 * Data nodes. The name node redirects each range to a data node, from which a lane reads it. A data node
 * that has failed is excluded for a while, unless no other has the block.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { RingloadError } from '../../base/errors.ts';
import { MIB } from '../../base/units.ts';
import { Scope, throwIfCancelled } from '../cancel.ts';
import { parsePath } from '../path.ts';
import type { RangeRequest } from '../range-reads.ts';
import type { UfsObject } from '../under-store.ts';
import type { MountOf } from '../kind.ts';
import type { UnderStoreDependencies } from '../dependencies.ts';
import {
  badResponse,
  classifyFailure,
  statusOf,
  unusable,
  type ServiceError,
} from '../kit/failures.ts';
import { encodeKey, queryOf, type Query, type StoreRequest } from '../kit/protocol.ts';
import { bodyOf, isRedirectHead } from '../kit/requests/store-client.ts';
import { TreeStore } from '../kit/trees/tree-lister.ts';
import type { TreeBatch, TreeEntry } from '../kit/trees/tree-walk.ts';
import { hasPageType } from '../kit/web-pages.ts';
import { documentIn, type Documents, type FileStatus } from './documents.ts';
import { hdfsProtocol } from './hdfs-protocol.ts';
import type { HdfsSettings } from './kind.ts';

const REDIRECT_MAX_BYTES = MIB;
/** A directory of a million names, which is the default limit of HDFS. */
const DOCUMENT_MAX_BYTES = 384 * MIB;
const EXCLUDED_MS = 60_000;
const EXCLUDED_MAX_COUNT = 32;

export class HdfsStore extends TreeStore {
  readonly #basePath: string;
  #nameNode = 0;
  #hasBatches = true;
  /** The server sends the bytes itself, as HttpFS does. */
  #isGateway = false;
  /** The data node of a range's last attempt. The range is located again only if that has failed. */
  readonly #tried = new WeakMap<RangeRequest, string>();
  /** Until when, by the address that `excludedatanodes` takes. */
  readonly #excluded = new BoundedMap<string, number>(EXCLUDED_MAX_COUNT);

  constructor(mount: MountOf<HdfsSettings>, dependencies: UnderStoreDependencies) {
    super(
      mount,
      dependencies,
      hdfsProtocol(mount, dependencies, (range, from) => this.#locate(range, from)),
    );
    this.#basePath = mount.basePath ?? '';
  }

  stat(path: string, signal: AbortSignal): Promise<UfsObject> {
    return this.calls.document(`stat ${path}`, signal, async (scope) => {
      const status = await this.#status(parsePath(path).key, scope);
      if (status && !path.endsWith('/')) return objectOf(path, status);
      throw noFile(path);
    });
  }

  batch(directory: string, token: string | undefined, signal: AbortSignal): Promise<TreeBatch> {
    return this.calls.document(`list ${directory}`, signal, async (scope) => {
      const listing = await this.#listing(parsePath(directory).key, token, scope);
      if (!listing && directory === `${this.mount.path}/`) {
        const message = `cannot ${scope.action}: the directory in the path of the store does not exist`;
        throw new RingloadError('ufs_not_found', message, { details: { bucket: true } });
      }
      if (!listing) throw new RingloadError('ufs_not_found', `${directory} does not exist`);
      const statuses = listing.partialListing.FileStatuses.FileStatus;
      const entries = statuses.flatMap((status): TreeEntry | [] => {
        const path = directory + status.pathSuffix;
        // A file lists itself, without a name.
        if (!/^(?!\.\.?$)[^/]+$/.test(status.pathSuffix)) return [];
        if (status.type === 'DIRECTORY') return { path: `${path}/` };
        if (status.type === 'FILE') return { path, object: objectOf(path, status) };
        return { path, exclusion: 'it is a symbolic link' };
      });
      const last = statuses.at(-1)?.pathSuffix;
      if (!listing.remainingEntries) return { entries };
      if (last === undefined) throw badResponse(scope.action, 'a batch is empty, and more remain');
      if (last === token) throw badResponse(scope.action, 'the server ignores startafter');
      // Names come in the order of signed bytes, in which all others precede ASCII.
      return {
        entries,
        next: { token: last, floor: directory + last.replace(/[\u0080-\uffff].*/s, '') },
      };
    });
  }

  async #listing(
    key: string,
    token: string | undefined,
    scope: Scope,
  ): Promise<Documents['DirectoryListing'] | undefined> {
    if (this.#hasBatches) {
      // A name node knows only the first spelling, and HttpFS only the second.
      const query = { op: 'LISTSTATUS_BATCH', startafter: token, startAfter: token };
      try {
        return await this.#get('DirectoryListing', key, query, scope);
      } catch (thrown) {
        // An operation that the server lacks is a bad request, whatever it calls the exception.
        if (statusOf(thrown) !== 400) throw thrown;
      }
    }
    const statusNow = (): Promise<FileStatus | undefined> =>
      this.#get('FileStatus', key, { op: 'GETFILESTATUS' }, scope);
    const before = await statusNow();
    const FileStatuses = await this.#get('FileStatuses', key, { op: 'LISTSTATUS' }, scope);
    if (!FileStatuses) return undefined;
    this.#hasBatches = false;
    const count = before?.childrenNum ?? 0;
    if (lacksNames(FileStatuses.FileStatus, count)) {
      const isUnchanged = (await statusNow())?.modificationTime === before?.modificationTime;
      const finding = `the server lists ${FileStatuses.FileStatus.length} of its ${count} names, as some routers do with names beyond ASCII: use the name nodes as the store`;
      if (isUnchanged) throw unusable(scope.action, finding);
    }
    return { partialListing: { FileStatuses }, remainingEntries: 0 };
  }

  async #locate(range: RangeRequest, from: number): Promise<StoreRequest> {
    const scope = new Scope(`read ${range.path}`, [this.closing]);
    try {
      const key = await this.#keyOfVersion(range, scope);
      const failed = this.#tried.get(range);
      this.#tried.delete(range);
      const extent = { offset: from, length: range.offset + range.length - from };
      if (failed !== undefined) await this.#exclude(failed, key, extent, scope);
      for (const [address, untilMs] of this.#excluded) {
        if (untilMs <= this.clock.nowMs()) this.#excluded.delete(address);
      }
      const excludedatanodes = [...this.#excluded.keys()].join(',');
      const open = (query: Query): Promise<StoreRequest> =>
        this.#open(key, { ...extent, ...query }, scope);
      const request = await (excludedatanodes
        ? open({ excludedatanodes }).catch(() => open({}))
        : open({}));
      this.#tried.set(range, request.origin);
      return request;
    } finally {
      scope.release();
    }
  }

  /** Snapshots and routers have no paths of inodes. @throws ufs_changed, ufs_not_found */
  async #keyOfVersion({ path, version, sizeBytes }: RangeRequest, scope: Scope): Promise<string> {
    const [fileId] = version.split('-');
    let status: FileStatus | undefined;
    const ofInode = `.reserved/.inodes/${fileId ?? ''}`;
    for (const key of [ofInode, parsePath(path).key]) {
      status = await this.#status(key, scope).catch((thrown: unknown) => {
        // A router without a default name service refuses a path outside its mount table.
        if (key === ofInode && (isOfFile(thrown) || this.#codeOf(thrown) === 'ufs_forbidden'))
          return undefined;
        throw thrown;
      });
      // A file that is still being written grows, and keeps its time.
      const isLong = status !== undefined && status.length >= sizeBytes;
      if (status && isLong && versionOf({ ...status, length: sizeBytes }) === version) return key;
    }
    if (!status) throw noFile(path);
    throw new RingloadError(
      'ufs_changed',
      `${path} has the version ${versionOf(status)} now, not ${version}`,
    );
  }

  /** The name node knows a data node by its IP address and its port for transfers, not by its URL. */
  async #exclude(origin: string, key: string, extent: Query, scope: Scope): Promise<void> {
    const { hostname, port } = new URL(origin);
    const query = { op: 'GET_BLOCK_LOCATIONS', ...extent };
    const blocks = await this.#get('LocatedBlocks', key, query, scope).catch(() => undefined);
    for (const node of blocks?.locatedBlocks[0]?.locations ?? []) {
      const hasPort = [node.infoPort, node.infoSecurePort].includes(Number(port));
      if (!hasPort || ![node.hostName.toLowerCase(), node.ipAddr].includes(hostname)) continue;
      this.#excluded.set(`${node.ipAddr}:${node.xferPort}`, this.clock.nowMs() + EXCLUDED_MS);
    }
  }

  #open(key: string, query: Query, outer: Scope): Promise<StoreRequest> {
    return this.#atNameNode(key, { op: 'OPEN', ...query }, outer, async (request, scope) => {
      if (this.#isGateway) return request;
      const response = await this.client.send(request, scope, { keepsRedirect: true });
      if (!isRedirectHead(response)) {
        this.#isGateway = !hasPageType(response.headers);
        response.body.destroy();
        return request;
      }
      await bodyOf(response, REDIRECT_MAX_BYTES, scope);
      return this.client.follow(request, response.headers['location'] ?? '', scope.action);
    });
  }

  /** Undefined unless it is a file. */
  async #status(key: string, scope: Scope): Promise<FileStatus | undefined> {
    const status = await this.#get('FileStatus', key, { op: 'GETFILESTATUS' }, scope);
    return status?.type === 'FILE' ? status : undefined;
  }

  /** Undefined if nothing exists at the key. */
  async #get<Name extends keyof Documents>(
    name: Name,
    key: string,
    query: Query,
    outer: Scope,
  ): Promise<Documents[Name] | undefined> {
    try {
      return await this.#atNameNode(key, query, outer, async (request, scope) => {
        const limited = { ...request, maxBytes: DOCUMENT_MAX_BYTES };
        const document = await this.attempt(limited, scope, ({ text }) => documentIn(text, name));
        if (document) return document;
        throw badResponse(
          scope.action,
          `the response has no ${name}: is this the HTTP port of a name node?`,
        );
      });
    } catch (thrown) {
      if (this.#codeOf(thrown) === 'ufs_not_found') return undefined;
      throw thrown;
    }
  }

  /** One attempt at each name node, until one is active. */
  async #atNameNode<T>(
    key: string,
    query: Query,
    outer: Scope,
    ask: (request: StoreRequest, scope: Scope) => Promise<T>,
  ): Promise<T> {
    const { origins } = this.client.protocol;
    const target = `${this.#basePath}/webhdfs/v1/${encodeKey(key)}${queryOf(query)}`;
    const first = this.#nameNode;
    for (let count = 0; ; count++) {
      const at = (first + count) % origins.length;
      const scope = new Scope(outer.action, [outer.signal]);
      scope.limit(this.clock, this.limits.requestTimeoutMs);
      try {
        return await ask({ origin: origins[at] ?? '', target }, scope);
      } catch (thrown) {
        if (this.#codeOf(thrown) !== 'ufs_unavailable' || isOfFile(thrown)) throw thrown;
        if (this.#nameNode === at) this.#nameNode = (at + 1) % origins.length;
        throwIfCancelled(outer.signal);
        if (count + 1 === origins.length) throw thrown;
      } finally {
        scope.release();
      }
    }
  }

  #codeOf(thrown: unknown): string {
    return classifyFailure(thrown, '', this.client.protocol.dialect).error.code;
  }
}

/** @param count of the names in the directory. A router counts a directory in each cluster that has it */
function lacksNames(listed: readonly FileStatus[], count: number): boolean {
  const missingCount = count - listed.length;
  const directoryCount = listed.filter(({ type }) => type === 'DIRECTORY').length;
  return missingCount > 0 && (directoryCount === 0 || missingCount < directoryCount);
}

/** Whether an active name node has responded, and cannot serve this file. */
function isOfFile(thrown: unknown): boolean {
  return /^(?:IO|BlockMissing)Exception$/.test(String((thrown as ServiceError).Code));
}

function versionOf({ fileId = 0, modificationTime, length }: FileStatus): string {
  return `${fileId}-${modificationTime}-${length}`;
}

function objectOf(path: string, status: FileStatus): UfsObject {
  return {
    path,
    sizeBytes: status.length,
    version: versionOf(status),
    mtimeMs: status.modificationTime,
  };
}

function noFile(path: string): RingloadError {
  return new RingloadError('ufs_not_found', `${path} does not exist, or is no file`);
}
