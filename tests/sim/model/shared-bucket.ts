/** The simulated store as an S3 bucket: it takes all writes, its ETags follow from the bytes, and it may keep versions. */
import { sleep } from '../../../src/base/clock.ts';
import { RingloadError, toRingloadError } from '../../../src/base/errors.ts';
import type { PeerId } from '../../../src/base/ids.ts';
import type { StoreNeeds } from '../../../src/peer/platform.ts';
import { browseByList } from '../../../src/stores/browse.ts';
import { versionIdFinder } from '../../../src/stores/kit/version-ids.ts';
import { lacksOldVersions, type RangeRequest } from '../../../src/stores/range-reads.ts';
import type { CopyRequest } from '../../../src/stores/store-writer.ts';
import type { UnderStore } from '../../../src/stores/under-store.ts';
import { MemoryWriter } from '../../support/memory/memory-writer.ts';
import type { Life } from '../cluster/life.ts';
import { SimUfs } from '../cluster/sim-ufs.ts';
import { ABSENT, sizeOf, type Content } from './manual/steps.ts';

export const bytesOf = (content: Content): Buffer => Buffer.alloc(sizeOf(content), `${content};`);
export const etagOf = (content: Content): string => `c${content}`;
export const contentOfEtag = (etag: string): Content => Number(etag.slice(1));

/** NaN unless they are all bytes of one version. */
export function contentOf(bytes: Uint8Array): Content {
  const content = Number.parseInt(Buffer.from(bytes).toString('latin1', 0, 10), 10);
  return content > ABSENT && bytesOf(content).equals(bytes) ? content : Number.NaN;
}

export class SharedBucket extends SimUfs {
  isVersioned = false;
  clockMs = (): number => 0;
  /** How long a page is on its way back. */
  pageDelayMs = (): number => 0;
  /** Has to make the change. */
  onPeerWrite: (path: string, content: Content) => void = () => undefined;

  override storeFor(peer: PeerId, life: Life, needs: StoreNeeds, isLive = false): UnderStore {
    const plain = super.storeFor(peer, life, needs);
    const findId = versionIdFinder({ ...needs, onMainThread: (_name, work) => work }, (path) => {
      const kept = this.isVersioned ? (this.versions.get(path) ?? []) : [];
      return Promise.resolve({
        entries: kept.map(({ version }) => ({ path, version, id: version })),
        isLast: true,
        token: undefined,
      });
    });
    const versionOf = this.versionOf.bind(this);
    return {
      ...plain,
      browse: async (request, signal) => {
        const page = await browseByList((list) => plain.list(list, signal), request);
        await sleep(life.clock, this.pageDelayMs(), signal);
        return page;
      },
      timeMs: () => Promise.resolve(Math.floor(this.clockMs() / 1000) * 1000),
      ...(isLive && { writer: this.#writerFor(life) }),
      async *readRange(range: RangeRequest, signal: AbortSignal) {
        try {
          yield* plain.readRange(range, signal);
        } catch (thrown) {
          const { code } = toRingloadError(thrown);
          if (code !== 'ufs_changed' && code !== 'ufs_not_found') throw thrown;
          const { path, version, offset, length, isLoaded } = range;
          const mayBeLoaded = range.mayBeReplaced === true && code === 'ufs_changed';
          const isImported = range.importer !== undefined && !lacksOldVersions(range, {});
          if ((await findId({ path, version, mayBeLoaded, isLoaded, isImported })).id === undefined)
            throw thrown;
          yield Uint8Array.from(versionOf(path, version)!.bytes.subarray(offset, offset + length));
        }
      },
    };
  }

  #writerFor(life: Life): NonNullable<UnderStore['writer']> {
    const writer = new MemoryWriter({
      find: (path) => this.current(path)?.version,
      put: (path, bytes) => {
        this.onPeerWrite(path, contentOf(bytes));
        return this.current(path)!.version;
      },
      delete: (path) => this.current(path) && this.onPeerWrite(path, ABSENT),
      called: async (_operation, path, signal) => {
        await sleep(life.clock, 5, signal);
        if (this.isDead) throw new RingloadError('ufs_unavailable', `cannot write ${path}`);
      },
    });
    const copy = async ({ path, source, fields }: CopyRequest, signal: AbortSignal) => {
      const found = this.current(source.path);
      if (found?.version !== source.version)
        throw new RingloadError(
          found ? 'ufs_changed' : 'ufs_not_found',
          `${source.path} is not as expected`,
          { details: { status: found ? 412 : 404 } },
        );
      return writer.put({ path, fields, body: found.bytes, sizeBytes: found.sizeBytes }, signal);
    };
    return Object.assign(writer, { copy });
  }
}
