/**
 * Repositories of the Hugging Face hub as an under store: what `hf://org/name` contains at one commit.
 * The version of a file is its ETag on the hub, so that a new commit changes only the files that differ.
 */
import { readFileSync } from 'node:fs';
import { RingloadError } from '../../base/errors.ts';
import {
  checkRange,
  type ListPage,
  type ListRequest,
  type RangeRequest,
  type UfsObject,
  type UnderStore,
} from '../../ufs/under-store.ts';
import { parseHubPath } from './hub-path.ts';
import { checkMount, UFS_DEFAULT_LIMITS, type MountConfig } from '../../ufs/mounts.ts';
import { comparePaths, isAtOrBelow } from '../../ufs/path.ts';
import { RetryBudget, RetryLoop } from '../../ufs/retry.ts';
import {
  onMainThread,
  type StoreFunction,
  type UnderStoreDependencies,
} from '../kit/dependencies.ts';
import { badResponse, classifyFailure, type StoreDialect } from '../kit/failures.ts';
import { StoreCalls } from '../kit/store-calls.ts';
import { HubClient, Snapshots, type Snapshot, type SnapshotEntry } from './hub-client.ts';

/** Its statuses say enough. */
const HUB: StoreDialect = { byCode: {}, byStatus: {} };

export const HUB_ENDPOINT = 'https://huggingface.co';

type FileVersion = Pick<RangeRequest, 'path' | 'version' | 'sizeBytes'>;

interface FoundFile {
  readonly commit: string;
  readonly entry: SnapshotEntry;
}

export class HubUnderStore implements UnderStore {
  /** Runs on the main thread, so that a peer lists a repository only once. */
  readonly #find: StoreFunction<FileVersion, FoundFile>;
  readonly #client: HubClient;
  readonly #snapshots: Snapshots;
  readonly #calls: StoreCalls<HubClient>;
  readonly #closing = new AbortController();

  /** @throws config_invalid */
  constructor(given: MountConfig, dependencies: UnderStoreDependencies) {
    const mount = checkMount(given);
    const { env, clock, random, onThrottled } = dependencies;
    const limits = { ...UFS_DEFAULT_LIMITS, ...mount.limits };
    this.#client = new HubClient({
      endpoint: (mount.endpoint ?? HUB_ENDPOINT).replace(/\/$/, ''),
      token: () => hubToken(mount, env),
      limits,
      dependencies,
    });
    this.#snapshots = new Snapshots(this.#client, clock);
    this.#find = onMainThread(dependencies, 'find', (file, signal = this.#closing.signal) =>
      this.#entryOf(file, signal),
    );
    const budget = new RetryBudget();
    this.#calls = new StoreCalls(
      {
        client: this.#client,
        retriesFor: () => new RetryLoop({ ...limits, clock, random, onThrottled, budget }),
        succeeded: () => {
          budget.succeeded();
        },
        failureOf: (thrown, action) => classifyFailure(thrown, action, HUB),
      },
      { clock, limits, closing: this.#closing.signal },
    );
  }

  async list({ root, after, limit }: ListRequest, signal: AbortSignal): Promise<ListPage> {
    const { repository, file } = parseHubPath(root);
    // Why not for a part of the repository: a load of many paths would ask the hub once for each.
    const isFresh = after === undefined && file === '';
    const { entries } = await this.#snapshot(`list ${root}`, root, signal, isFresh);
    const pathOf = (entry: SnapshotEntry): string => `${repository.root}/${entry.path}`;
    const rest = entries.filter((entry) => {
      const path = pathOf(entry);
      return isAtOrBelow(root, path) && (after === undefined || comparePaths(path, after) > 0);
    });
    const objects = rest.slice(0, limit).map((entry) => objectOf(pathOf(entry), entry));
    const cursor = objects.at(-1)?.path ?? after;
    return { objects, done: rest.length <= limit, ...(cursor !== undefined && { cursor }) };
  }

  async stat(path: string, signal: AbortSignal): Promise<UfsObject> {
    const { byPath } = await this.#snapshot(`stat ${path}`, path, signal);
    const entry = byPath.get(parseHubPath(path).file);
    if (entry) return objectOf(path, entry);
    throw new RingloadError(
      'ufs_not_found',
      `cannot stat ${path}: the repository has no such file`,
    );
  }

  /** The hub has SHA-256 and git ids: neither can be computed from the sums of ranges. */
  checksum(): Promise<undefined> {
    return Promise.resolve(undefined);
  }

  async *readRange(request: RangeRequest, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    checkRange(request);
    const { path, version, sizeBytes, offset, length } = request;
    const { commit, entry } = await this.#find({ path, version, sizeBytes }, signal);
    if (entry.content) {
      yield entry.content.subarray(offset, offset + length);
      return;
    }
    const { repository, file } = parseHubPath(path);
    const kind = repository.kind === 'datasets' ? '/datasets' : '';
    const name = file.split('/').map(encodeURIComponent).join('/');
    const target = `${kind}/${repository.id}/resolve/${commit}/${name}`;
    yield* this.#calls.range(request, signal, async (client, start, scope) => {
      const end = offset + length;
      const body = await client.open(target, { range: `bytes=${start}-${end - 1}` }, scope);
      const expected = `bytes ${start}-${end - 1}/${request.sizeBytes}`;
      const isWhole = start === 0 && end === request.sizeBytes;
      const hasRange = body.headers['content-range'] === expected;
      const hasWhole = Number(body.headers['content-length']) === request.sizeBytes;
      if (body.statusCode === 206 ? hasRange : isWhole && hasWhole) return { body };
      body.destroy();
      throw badResponse(scope.action, `the answer does not contain ${expected}`);
    });
  }

  close(): Promise<void> {
    this.#closing.abort(new RingloadError('cancelled', 'the under store is closed'));
    this.#client.close();
    return Promise.resolve();
  }

  /** The file in the commit that has this version of it. @throws ufs_changed, ufs_not_found */
  async #entryOf(
    { path, version, sizeBytes }: FileVersion,
    signal: AbortSignal,
  ): Promise<FoundFile> {
    const { file } = parseHubPath(path);
    for (const isFresh of [false, true]) {
      const snapshot = await this.#snapshot(`read ${path}`, path, signal, isFresh);
      const entry = snapshot.byPath.get(file);
      if (entry?.version === version && entry.size === sizeBytes)
        return { commit: snapshot.commit, entry };
    }
    throw new RingloadError('ufs_changed', `${path} has no longer the version ${version}`);
  }

  #snapshot(action: string, path: string, signal: AbortSignal, isFresh = false): Promise<Snapshot> {
    return this.#calls.document(action, signal, (_client, scope) =>
      this.#snapshots.of(parseHubPath(path).repository, scope, isFresh),
    );
  }
}

function objectOf(path: string, { size, version }: SnapshotEntry): UfsObject {
  return { path, sizeBytes: size, version, mtimeMs: 0 };
}

/** What the hub's own clients read. */
const DEFAULT_VARIABLE = 'HF_TOKEN';

/**
 * The token that the mount names, or that of HF_TOKEN. Undefined: public repositories only.
 * @throws ufs_credentials if the named variable is not set or the file cannot be read
 */
function hubToken(
  { path, credentials }: Pick<MountConfig, 'path' | 'credentials'>,
  env: UnderStoreDependencies['env'],
): string | undefined {
  switch (credentials?.kind) {
    case undefined:
      return env[DEFAULT_VARIABLE]?.trim() || undefined;
    case 'env-token': {
      const token = env[credentials.tokenName]?.trim();
      if (token) return token;
      throw missing(path, `the variable ${credentials.tokenName} is not set`);
    }
    case 'file-token':
      try {
        return readFileSync(credentials.tokenPath, 'utf8').trim();
      } catch {
        throw missing(path, `the file ${credentials.tokenPath} cannot be read`);
      }
    default:
      return undefined;
  }
}

function missing(path: string, why: string): RingloadError {
  return new RingloadError('ufs_credentials', `mount ${path} has no token: ${why}`);
}
