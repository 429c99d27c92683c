/**
 * Starts a member: with a new log, with an empty log that waits for a snapshot of the leader, or
 * with the log on its own disk.
 *
 * All initial members start with the same snapshot at index 1, term 1, which contains the voters. A
 * configuration at index 0 would be lost together with the first entries.
 */
import { RingloadError } from '../base/errors.ts';
import { logIndex, term } from '../base/ids.ts';
import { invariant } from '../base/invariant.ts';
import type { Consensus } from './consensus.ts';
import { RaftDriver } from './driver.ts';
import type { StoredLog } from './forced-snapshot.ts';
import { RaftCore, type RaftCoreOptions } from './raft-core.ts';
import {
  EMPTY_CONFIGURATION,
  isMember,
  type LogImage,
  type LogStorage,
} from './log/log-storage.ts';
import { LogTail } from './log/log-tail.ts';
import { type ConsensusOptions, tuningOf } from './options.ts';

/**
 * Resolves when every entry that is known to be committed is applied and the member takes part.
 * Errors while it applies them are reported by `failed`.
 * @param createCore only tests replace it, to plant defects.
 * @throws data_corrupt, config_invalid; conflict when a bootstrap finds the log of another cluster;
 *   not_found when a restart finds no log
 */
export async function createConsensus(
  options: ConsensusOptions,
  createCore: (options: RaftCoreOptions) => RaftCore = (given) => new RaftCore(given),
): Promise<Consensus & { readonly log: StoredLog }> {
  const tuning = tuningOf(options);
  const image = (await loadImage(options)) ?? (await startImage(options));
  if (image.snapshot.index > 0)
    options.stateMachine.restore(image.snapshot.data, logIndex(image.snapshot.index));
  const tail = new LogTail(image);
  const core = createCore({
    ...options,
    ...tuning,
    tail,
    hardState: image.hardState,
  });
  const driver = new RaftDriver({ options, tuning, core, tail, hardState: image.hardState });
  await driver.start();
  return Object.assign(driver, { log: tail });
}

async function loadImage({ id, start, storage }: ConsensusOptions): Promise<LogImage | undefined> {
  const image = await storage.load();
  if (!image && start.kind === 'restart') {
    throw new RingloadError('not_found', `restart member ${id}: its raft log is missing`);
  }
  if (image && start.kind === 'bootstrap' && !isMember(image.snapshot.configuration, id)) {
    throw new RingloadError(
      'conflict',
      `bootstrap member ${id}: the raft log belongs to another member`,
    );
  }
  return image;
}

async function startImage(options: ConsensusOptions): Promise<LogImage> {
  const { id, start, storage, stateMachine } = options;
  invariant(start.kind !== 'restart', 'a restart without a log');
  if (start.kind === 'join') return store(storage, emptyImage());
  if (!start.voters.includes(id)) {
    throw new RingloadError('config_invalid', `bootstrap member ${id}: it is not among the voters`);
  }
  return store(storage, {
    snapshot: {
      index: logIndex(1),
      term: term(1),
      configuration: {
        ...EMPTY_CONFIGURATION,
        voters: [...start.voters].sort((a, b) => a - b),
      },
      data: stateMachine.serialize(),
    },
    hardState: { term: term(1), vote: undefined, commit: logIndex(1) },
    entries: [],
  });
}

function emptyImage(): LogImage {
  return {
    snapshot: {
      index: logIndex(0),
      term: term(0),
      configuration: EMPTY_CONFIGURATION,
      data: '',
    },
    hardState: { term: term(0), vote: undefined, commit: logIndex(0) },
    entries: [],
  };
}

async function store(storage: LogStorage, image: LogImage): Promise<LogImage> {
  await storage.replaceWith(image);
  return image;
}
