/** Connects a guest to its cluster. It gets the same parts as a member, with a follower of the log in place of Raft. */
import { callBinder } from '../../../base/calls/peer-call.ts';
import { within } from '../../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { raftId, type PeerId } from '../../../base/ids.ts';
import type { ClusterParts } from '../../../coordination/cluster-parts.ts';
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
import type { FormOptions } from './form-cluster.ts';
import { untilCaughtUp } from '../../../cluster/membership/guests/welcome.ts';
import { refusalOf } from '../../../cluster/refusal.ts';
import { openCalls } from './open-calls.ts';
import { nameOf } from '../../../cache/file-catalog.ts';
import { StateSaver, type SavedState, type StateFile } from '../../../guests/saved-state.ts';
import { recordsBelow } from '../../../read/snapshots/spaces.ts';
import { GuestMarks } from '../../../versions/loads/guest-marks.ts';
import {
  addressesToJoin,
  askForWelcome,
  untilWelcome,
} from '../../../cluster/membership/guests/welcome.ts';
import { linkLimitsOf, endpointsOf } from '../../../cluster/membership/link-rules.ts';

/** Resolves when the guest has a cluster state, from a member or from its disk. @throws peer_refused, data_dir_foreign */
export async function visitCluster(
  options: FormOptions,
  version: string,
  stateFile: StateFile,
): Promise<ClusterParts> {
  const { config, local, ground, state, closer, logger } = options;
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
  const { clusterId, members, saved } = await findCluster(options, stateFile, guestCalls);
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
  // The guest serves nothing before it has a saver.
  let saver: StateSaver | undefined = undefined;
  const follower = new LogFollower({
    voters: saved?.voters ?? [],
    calls: guestCalls,
    network,
    state,
    facts: { address, zone, labels, capacityBytes, version, startedAtMs: clock.wallMs() },
    usage: options.later.guest.usage,
    onLeave: options.later.order.onLeave,
    keep: async (advance) => saver?.saveNow(advance),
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
  const keeper = new LinkKeeper({
    self,
    network,
    consensus: follower,
    leader,
    clock,
    state,
    book,
    lastRaftMessageMs: () => follower.ledMs,
    onUnled: options.later.order.onUnled,
    limits: linkLimitsOf(config.liveness, config.tls),
  });
  closer.own('kept links', keeper).start();
  const readState = () => state.current;
  const proposer: Proposer = new Proposer({
    consensus: follower,
    calls,
    clock,
    leader,
    self,
    state: readState,
    limitsOf: (name) => options.access.list?.limitsOf(name),
    hasOldGuests: () => roll.hasOldGuests(),
  });
  const ring = new RingView(self, readState, linkView(network, config.liveness, clock), zone);
  const roll = new GuestRoll({ self, clock, calls: guestCalls, state, proposer });
  const storedMarks = saved && new GuestMarks(state, changes, saved.progress);
  follower.start(saved?.ahead);
  if (members.length > 0)
    await untilCaughtUp(options, follower, saved ? guestCalls.state.deadlineMs : Infinity);
  const marks = storedMarks ?? new GuestMarks(state, changes);
  saver = keepSaved(options, stateFile, { clusterId, follower, marks });
  await saver.saveNow();
  return {
    self,
    network,
    calls,
    consensus: follower,
    leader,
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
    endpointOf: endpointsOf({ self, state, network }, config.tls),
    duplicateId: { found: never(), left: never() },
    stopping: new StoppingPeers({
      calls,
      network,
      consensus: follower,
      leader,
      clock,
      state: readState,
      self: announcement,
      mayEnd: options.later.jobs.mayEnd,
    }),
    homes: new HomeListener(calls),
    guests: { calls: guestCalls, roll, follower, marks, newRing: newRing.found },
  };
}

/** A guest with a stored state waits for one attempt only. It keeps no record of another cluster. */
async function findCluster(
  options: FormOptions,
  stateFile: StateFile,
  calls: GuestCalls,
): Promise<Welcome & { readonly saved?: SavedState }> {
  const { clock, catalog, snapshotRecords } = options.local;
  const saved = await stateFile.read();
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
  await snapshotRecords.dropAll();
  for await (const page of recordsBelow((request) => catalog.scan(request), ''))
    await catalog.deleteAll(page.map(nameOf));
  return welcome;
}

function keepSaved(
  { state, local: { clock }, closer, logger }: FormOptions,
  file: StateFile,
  {
    clusterId,
    follower,
    marks,
  }: Pick<Welcome, 'clusterId'> & { follower: LogFollower; marks: GuestMarks },
): StateSaver {
  const current = (): SavedState => ({
    clusterId,
    index: state.lastEntry,
    voters: follower.status().voters,
    state: state.serialize(),
    progress: marks.progress,
  });
  const saver = closer.own('stored state', new StateSaver({ file, current, clock, logger }));
  const save = (): void => saver.request();
  marks.onProgress(save);
  state.onChange(save);
  follower.onStatusChange(save);
  return saver;
}

function never<T>(): Promise<T> {
  return new Promise(() => undefined);
}
