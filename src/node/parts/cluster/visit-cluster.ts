/** Connects a guest to its cluster. It gets the same parts as a member, with a follower of the log in place of Raft. */
import { callBinder } from '../../../base/calls/peer-call.ts';
import { backoff, sleep, within } from '../../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { raftId, type PeerId } from '../../../base/ids.ts';
import { jitter, randomInt } from '../../../base/random.ts';
import type { ClusterParts } from '../../../peers/cluster-parts.ts';
import { Proposer } from '../../../cluster/membership/consensus/proposer.ts';
import { HomeListener } from '../../../cluster/membership/entering/home-calls.ts';
import { isLastingRefusal } from '../../../cluster/membership/entering/prober.ts';
import {
  GUEST_CALLS,
  type GuestCalls,
  type Welcome,
} from '../../../cluster/membership/guests/guest-calls.ts';
import { GuestRoll } from '../../../cluster/membership/guests/guest-roll.ts';
import { LogFollower } from '../../../cluster/membership/guests/log-follower.ts';
import { NewRing } from '../../../cluster/membership/guests/new-ring.ts';
import { LinkKeeper } from '../../../cluster/membership/link-keeper.ts';
import { AddressBook } from '../../../cluster/membership/member-search.ts';
import { linkView, RingView } from '../../../cluster/membership/ring-view.ts';
import { StoppingPeers } from '../../../cluster/membership/stopping.ts';
import { endpointsOf, linkLimitsOf, type FormOptions } from './form-cluster.ts';
import { refusalOf } from '../../../cluster/refusal.ts';
import { openCalls } from './open-calls.ts';
import { nameOf } from '../../../cache/file-catalog.ts';
import { StateSaver, type SavedState, type StateFile } from '../../../guests/saved-state.ts';
import { recordsBelow } from '../../../read/snapshots/spaces.ts';
import { GuestMarks } from '../../../versions/loads/guest-marks.ts';

const RETRY_MIN_MS = 250;
const RETRY_MAX_MS = 4000;
const POLL_MS = 5;

interface VisitOptions extends FormOptions {
  readonly version: string;
  readonly stateFile: StateFile;
}

/** Resolves when the guest has a cluster state, from a member or from its disk. @throws peer_refused, data_dir_foreign */
export async function visitCluster(options: VisitOptions): Promise<ClusterParts> {
  const { config, local, ground, state, closer, logger, version } = options;
  const { clock } = local;
  const self = local.identity.peerId;
  const { network, announcement } = await ground.openLinks({
    clusterId: () => local.cluster.id,
    isMember: (id) => state.current.members.has(id),
    joinRequestTypes: [],
  });
  const bindCalls = callBinder(self, network, {
    clock,
    isReachable: (peer) => ring.readPlacement().isReachable(peer),
    isSlow: (peer) => ring.isSlow(peer),
  });
  const { calls, changes } = openCalls(self, state, bindCalls);
  const guestCalls = bindCalls(GUEST_CALLS);
  const { clusterId, members, saved } = await findCluster(options, guestCalls);
  if (saved) state.restore(saved.state, saved.index);
  local.cluster.id = clusterId;
  const book = new AddressBook(self);
  const note = (found: Welcome['members']): void => {
    for (const member of found) {
      book.note(member);
      book.noteLeader(member);
    }
  };
  book.tell(members);
  if (saved) note(members);
  const { address, zone, labels = [], capacityBytes } = announcement;
  const newRing = new NewRing({
    own: clusterId,
    join: guestCalls.join,
    addresses: () => addressesToJoin(options),
    reachesMember: () => network.links().some(({ connected }) => connected),
    logger,
  });
  const follower = new LogFollower({
    voters: saved?.voters ?? [],
    calls: guestCalls,
    network,
    state,
    facts: { address, zone, labels, capacityBytes, version, startedAtMs: clock.wallMs() },
    named: () => [...book.told, ...book.leadersBeyond(state.current.members)].map(({ id }) => id),
    search: async () => {
      const found = await askForWelcome(options, guestCalls).catch((thrown: unknown) => {
        if (refusalOf(toRingloadError(thrown)) === 'other_cluster') void newRing.check();
        return undefined;
      });
      note(found?.members ?? []);
      keeper.refresh();
    },
    clock,
    random: local.random(),
    logger,
  });
  closer.add('follower', () => follower.stop());
  const leader = (): PeerId | undefined => {
    const { leaderId } = follower.status();
    if (leaderId === undefined) return undefined;
    for (const member of state.current.members.values())
      if (member.raftId === leaderId) return member.id;
    return undefined;
  };
  const shared = { self, network, calls, consensus: follower, leader, clock };
  const keeper = new LinkKeeper({
    ...shared,
    state,
    book,
    lastRaftMessageMs: () => follower.ledMs,
    limits: linkLimitsOf(config),
  });
  closer.own('kept links', keeper).start();
  const readState = () => state.current;
  const proposer = new Proposer({
    ...shared,
    state: readState,
    limitsOf: (name) => options.access?.list?.limitsOf(name),
  });
  const ring = new RingView(self, readState, linkView(network, config.liveness, clock), zone);
  const roll = new GuestRoll({ ...shared, calls: guestCalls, state, proposer });
  closer.own('roll of guests', roll);
  const storedMarks = saved && new GuestMarks(state, changes, saved.progress);
  follower.start();
  if (members.length > 0)
    await untilCaughtUp(options, follower, saved ? guestCalls.state.deadlineMs : Infinity);
  const marks = storedMarks ?? new GuestMarks(state, changes);
  keepSaved(options, { clusterId, follower, marks });
  return {
    ...shared,
    membership: { clusterId, raftId: raftId(0) },
    announcement,
    bindCalls,
    state,
    proposer,
    recovery: {
      run: () =>
        Promise.reject(new RingloadError('conflict', 'recover at a member, not at a guest')),
    },
    changes,
    ring,
    endpointOf: endpointsOf({ self, state, network }, config),
    duplicateId: { found: never(), left: never() },
    stopping: new StoppingPeers({ ...shared, state: readState, self: announcement }),
    homes: new HomeListener(calls),
    guests: { calls: guestCalls, roll, follower, marks, newRing: newRing.found },
  };
}

/** A guest with a stored state waits for one attempt only. It keeps no record of another cluster. */
async function findCluster(
  options: VisitOptions,
  calls: GuestCalls,
): Promise<Welcome & { readonly saved?: SavedState }> {
  const { clock, catalog, snapshotRecords } = options.local;
  const saved = await options.stateFile.read();
  const askOnce = () =>
    askForWelcome(options, calls).catch((thrown: unknown) => {
      if (isLastingRefusal(toRingloadError(thrown))) throw thrown;
      return undefined;
    });
  const welcome = saved
    ? ((await within(clock, calls.join.deadlineMs, askOnce())) ?? {
        clusterId: saved.clusterId,
        members: [],
      })
    : await untilWelcome(options, calls);
  if (welcome.clusterId === saved?.clusterId) return { ...welcome, saved };
  if (snapshotRecords) snapshotRecords.isDead = () => true;
  await snapshotRecords?.sweep('', () => Promise.resolve());
  for await (const page of recordsBelow((request) => catalog.scan(request), ''))
    await catalog.deleteAll(page.map(nameOf));
  return welcome;
}

function keepSaved(
  { stateFile: file, state, local: { clock }, closer, logger }: VisitOptions,
  {
    clusterId,
    follower,
    marks,
  }: Pick<Welcome, 'clusterId'> & { follower: LogFollower; marks: GuestMarks },
): void {
  const current = (): SavedState => ({
    clusterId,
    index: state.lastEntry,
    voters: follower.status().voters,
    state: state.serialize(),
    progress: marks.progress,
  });
  const saver = closer.own('stored state', new StateSaver({ file, current, clock, logger }));
  const save = (marks.onProgress = () => saver.request());
  state.onChange(save);
  follower.onStatusChange(save);
  save();
}

async function untilWelcome(options: FormOptions, calls: GuestCalls): Promise<Welcome> {
  const { local, giveUp, onWait, logger } = options;
  const random = local.random();
  for (let count = 1, said = ''; ; count++) {
    try {
      return await askForWelcome(options, calls);
    } catch (thrown) {
      const error = toRingloadError(thrown);
      if (isLastingRefusal(error)) throw error;
      const reason = `no address of peer.join leads to a member that takes this guest: ${error.message}`;
      if (reason !== said) logger.info('waiting for a cluster', { reason });
      onWait?.((said = reason));
    }
    await sleep(local.clock, jitter(random, backoff(count, RETRY_MIN_MS, RETRY_MAX_MS)), giveUp);
  }
}

async function addressesToJoin({ joinAddresses, addressesBehind }: FormOptions): Promise<string[]> {
  return [...joinAddresses, ...((await addressesBehind?.(joinAddresses)) ?? [])];
}

/** Asks the addresses in turn, from any of them on. @throws the last error, or a lasting refusal */
async function askForWelcome(options: FormOptions, calls: GuestCalls): Promise<Welcome> {
  const { local, giveUp } = options;
  const all = await addressesToJoin(options);
  const start = randomInt(local.random(), all.length);
  const errors: RingloadError[] = [];
  for (const address of [...all.slice(start), ...all.slice(0, start)]) {
    giveUp.throwIfAborted();
    try {
      return await calls.join.askAt(address, null);
    } catch (thrown) {
      errors.push(explainedRefusal(toRingloadError(thrown), address));
    }
  }
  throw errors.find(isLastingRefusal) ?? errors.at(-1) ?? new Error('peer.join is empty');
}

export function explainedRefusal(error: RingloadError, address: string): RingloadError {
  if (refusalOf(error) === 'own_id')
    return new RingloadError('peer_unreachable', `${address} is this guest`);
  if (error.code === 'method_not_allowed')
    return new RingloadError('peer_unreachable', `the peer at ${address} is still starting`);
  if (error.code !== 'forbidden') return error;
  const message = `join as a guest: the peer at ${address} is a guest itself, or runs a version without guests; name members of version 0.4.0 or newer in peer.join`;
  return new RingloadError('conflict', message);
}

async function untilCaughtUp(
  { local, giveUp, onWait }: FormOptions,
  follower: LogFollower,
  maxMs: number,
): Promise<void> {
  let failure: Error | undefined;
  void follower.failed.then((error) => (failure = error));
  onWait?.('this guest is getting the cluster state from a member');
  const untilMs = local.clock.nowMs() + maxMs;
  while (!follower.hasCaughtUp && local.clock.nowMs() < untilMs) {
    if (failure) throw failure;
    await sleep(local.clock, POLL_MS, giveUp);
  }
}

function never<T>(): Promise<T> {
  return new Promise(() => undefined);
}
