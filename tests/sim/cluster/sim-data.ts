/** The ways of file data at a simulated peer. Everything runs in its one thread, over streams. */
import { snapshotPlaceOf } from '../../../src/base/model/snapshots/snapshot-path.ts';
import { Checksummer } from '../../../src/cache/io/checksums/checksummer.ts';
import { unframeChunks } from '../../../src/http/s3/writes/request-body.ts';
import { rangesOf } from '../../../src/transfer/pieces.ts';
import { planeOf } from '../../../src/transfer/data-plane.ts';
import { StreamDataPlane } from '../../../src/transfer/io/stream-data-plane.ts';
import { openSegment } from '../../../src/transfer/peers/open-segment.ts';
import type { DataPaths, WriteParts } from '../../../src/peer/platform.ts';
import type { SnapshotReader } from '../../../src/read/snapshots/snapshot-reader.ts';
import type { UnderStores } from '../../../src/stores/under-store.ts';
import { wrapStores, overriding } from '../../../src/stores/wrap-stores.ts';
import { newRunningSum } from '../../../src/write/objects/io/running-sums.ts';
import { ObjectWrites } from '../../../src/write/objects/object-writes.ts';
import type { Writes } from '../../../src/write/objects/writes.ts';
import { byteWorkIn } from '../../../src/write/renames/byte-work.ts';
import { type DataEndpoint, SimDataClient } from './data-network.ts';
import { tellingOfFills, whenStored } from './followed-fills.ts';
import type { Life } from './life.ts';
import type { World } from './world.ts';
import { NO_SCAN } from '../../support/stand-ins/cache.ts';

export interface SimDataOptions {
  readonly world: World;
  readonly life: Life;
  readonly address: string;
  readonly headTimeoutMs: number;
  readonly segmentSizeBytes: number;
  /** Who listens at an address now. */
  readonly endpointAt: (address: string) => DataEndpoint | undefined;
  readonly onListening: (endpoint: DataEndpoint) => void;
}

const SCHEME = 'http://';
const STALL_TIMEOUT_MS = 3000;

export const dataEndpointOf = (address: string): string => SCHEME + address;

export function simData(options: SimDataOptions): DataPaths {
  const { world, life, address, endpointAt, onListening } = options;
  const { clock } = life;
  return {
    open: ({ cache, stores }) => {
      const client = new SimDataClient({
        ...options,
        endpointAt: (endpoint) => endpointAt(endpoint.slice(SCHEME.length)),
        stallTimeoutMs: STALL_TIMEOUT_MS,
      });
      const streams = tellingOfFills(
        client,
        (peers) => new StreamDataPlane({ stores, peers, writer: cache }),
      );
      return {
        plane: planeOf(streams),
        client,
        expectLoad: () => undefined,
        expectFetches: () => undefined,
        openStoreRange: rangesOf(stores),
        hashSegment: () => Promise.reject(new Error('no object here has a hash')),
        hashThreadCount: 1,
        scan: NO_SCAN,
        browse: () => undefined,
        stat: (_path, statHere) => statHere(),
        byteWork: byteWorkIn(stores, options.life.clock),
        openWrites: (parts) => writesOf(parts, options),
      };
    },
    serve: async ({ cache, loader }) => {
      onListening({
        address,
        life,
        open: async (request, signal) => {
          const following = request.follows ? loader.follow(request.key) : undefined;
          if (following) {
            world.count('fills.followed');
            await whenStored(following, () => loader.isLoading(request.key), { clock, signal });
          }
          return openSegment(cache, loader, request, signal);
        },
      });
      return dataEndpointOf(address);
    },
  };
}

/** As a store thread has them. */
function writesOf(
  { stores, notices, kept, files }: WriteParts,
  { life: { clock }, segmentSizeBytes }: SimDataOptions,
): Writes {
  return new ObjectWrites({
    stores: withOwnPaths(stores, files),
    snapshotPathOfCopy: (path) => files.snapshotPathOfCopy(path),
    versionOfCopy: (path) => files.versionOfCopy(path),
    notices,
    keeper: {
      segmentSizeBytes,
      hold: (bytes) => {
        const sums = new Checksummer(bytes.length);
        sums.update(bytes);
        return kept.hold(bytes, sums.result());
      },
      stored: (write) => kept.stored([write]),
    },
    newSum: newRunningSum,
    unframe: unframeChunks,
    clock,
  });
}

/** The engine stands in for the store in the own paths of snapshots. */
function withOwnPaths(stores: UnderStores, files: SnapshotReader): UnderStores {
  const ofSnapshots = wrapStores(stores, (store) =>
    overriding(store, () => ({
      writer: undefined,
      propertiesOf: undefined,
      stat: (path) => files.find(path),
      async *readRange({ path, offset, length }) {
        const { body } = await files.open(await files.find(path), { offset, length });
        for await (const chunk of body) yield chunk.slice();
      },
    })),
  );
  return {
    get mounts() {
      return stores.mounts;
    },
    storeOf: (path) => (snapshotPlaceOf(path) ? ofSnapshots : stores).storeOf(path),
  };
}
