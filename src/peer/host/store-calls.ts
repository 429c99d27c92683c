/** What a store thread is started with, and the calls that connect its stores with the peer. */
import type { TimedStores } from '../../stores/timed-versions.ts';
import type { NearestEntry } from '../../stores/dependencies.ts';
import type { WireError } from '../../base/errors.ts';
import type { Step } from '../../base/failpoint.ts';
import type { LogFields, Logger } from '../../base/logger.ts';
import type { MountRecord } from '../../cluster/state/records/mount-record.ts';
import type { UfsConfig } from '../../admin/config/schema/schema.ts';
import type { Environment } from '../../admin/config/sources/text-sources.ts';
import type { DirectIo } from '../../transfer/io/lanes/target-files.ts';
import type { FillParts } from '../../transfer/io/store-thread/thread-fills.ts';
import type { CallName, ThreadCalls } from '../../transfer/io/store-thread/thread-calls.ts';
import type { UfsRequest } from '../../admin/obs/metrics.ts';
import type { StoreMemory } from '../../stores/dependencies.ts';
import { IoSlots } from '../../base/io/io-slots.ts';
import { UFS_DEFAULT_LIMITS, type MountConfig } from '../../stores/mounts.ts';
import type { BrowseRequest, UfsObject } from '../../stores/under-store.ts';
import type { QueueMemory } from '../../base/limits/queue-memory.ts';

export interface StoreThreadData {
  readonly isFurther: boolean;
  readonly lentMaxCount: number;
  readonly ufs: UfsConfig;
  /** The mounts of the cluster. */
  readonly mounts: readonly MountRecord[];
  readonly timed: TimedStores;
  /** Most sockets of all mounts together. */
  readonly socketMaxCount: number;
  readonly peers: FillParts['peers'];
  readonly directIo: DirectIo;
  readonly segmentSizeBytes: number;
  readonly openFileMaxCount: number;
  readonly bandwidth: SharedArrayBuffer;
  readonly limitsUfs: boolean;
  readonly demands: SharedArrayBuffer;
  readonly hasFailpoints: boolean;
}

export const MOUNTS: CallName<Pick<StoreThreadData, 'mounts' | 'timed'>> = 'mounts';
/** Ends when the thread has opened its stores. */
export const OPEN: CallName<undefined> = 'open';
/** A page of names as JSON. */
export const BROWSE: CallName<{ mount: string; request: BrowseRequest }, string> = 'browse';
/** An error of the store is a result. The call fails only with its thread. */
export const STAT: CallName<{ path: string; timeoutMs: number }, UfsObject | { error: WireError }> =
  'stat';
export const ENV: CallName<MountConfig, Environment> = 'env';
export const QUEUE: CallName<string, QueueMemory> = 'queue';
/** The event has the memory. The call lasts as long as its thread, whose connections are then given back. */
export const MEMORY: CallName<{ mount: MountConfig; threadId: number }, void, StoreMemory> =
  'memory';
export const IS_CACHED: CallName<string, boolean> = 'is-cached';
export const UNMOUNTED_AT: CallName<NearestEntry, string | undefined> = 'unmounted-at';
export const SETBACK: CallName<{ mount: string; error: WireError }> = 'setback';
/** Bytes that a store has sent for a read past the caches. */
export const PAST_CACHES: CallName<number> = 'past-caches';
export const FAILPOINT: CallName<Step> = 'failpoint';
const LOG: CallName<{
  readonly level: 'debug' | 'info' | 'warn' | 'error';
  readonly message: string;
  readonly fields: LogFields;
}> = 'log';
/** A request to a store has ended. */
export const REQUEST: CallName<UfsRequest> = 'request';
export const HEALTH: CallName<{ readonly mount: string; readonly error: WireError | undefined }> =
  'health';

/** @param isShared whether there can be several store threads */
export function handleMemories(threads: ThreadCalls, isShared: boolean): void {
  const memories = new Map<string, StoreMemory>();
  threads.handle(MEMORY, async ({ mount, threadId }, { emit, reply }) => {
    const { connectionMaxCount } = { ...UFS_DEFAULT_LIMITS, ...mount.limits };
    const key = JSON.stringify(mount);
    const memory = memories.get(key) ?? {
      connections: isShared ? IoSlots.memoryFor(connectionMaxCount) : undefined,
      figures: new Float64Array(new SharedArrayBuffer(3 * Float64Array.BYTES_PER_ELEMENT)),
    };
    memories.set(key, memory);
    emit(memory);
    await reply;
    if (memory.connections) new IoSlots(memory.connections).releaseAllOf(threadId);
  });
}

/** The call of a function that the store of a mount keeps on the main thread. */
export function storeCall<Input, Result>(mount: string, name: string): CallName<Input, Result> {
  return `${name} ${mount}`;
}

/** A logger for another thread, whose lines the main thread writes. */
export function loggerOver(main: ThreadCalls, common: LogFields = {}): Logger {
  const at =
    (level: 'debug' | 'info' | 'warn' | 'error') =>
    (message: string, fields?: LogFields): void => {
      main.notify(LOG, { level, message, fields: { ...common, ...fields } });
    };
  const child = (more: LogFields): Logger => loggerOver(main, { ...common, ...more });
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error'), child };
}

/** The end of {@link loggerOver} in the main thread. */
export function handleLogs(thread: ThreadCalls, logger: Logger): void {
  thread.on(LOG, ({ level, message, fields }) => {
    logger[level](message, fields);
  });
}
