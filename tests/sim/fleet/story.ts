/**
 * The life of a fleet: it starts, responds to a status, loads while peers die, join
 * and restart and the leader is lost, frees the load, idles, and takes a write. Each step checks its result.
 */
import assert from 'node:assert/strict';
import { isActiveState } from '../../../src/cluster/state/records/job-record.ts';
import { JOB_DEFAULTS } from '../../../src/load/job/spec/spec.ts';
import { Ring, type RingSpec } from '../../../src/ring/ring.ts';
import { MOUNT } from '../cluster/sim-ufs.ts';
import { Fleet } from './fleet.ts';
import { CONFIG, type FleetPeer } from './fleet-peer.ts';

const ROOT = `${MOUNT}/data`;
const FILES_PER_PEER = 2;
const FILE_BYTES = 512;
const IDLE_MS = 5000;

export interface Cost {
  /** Sent and received, for each second of the step. */
  readonly packetsPerSecond: number;
  /** At the end of the step. */
  readonly openLinks: number;
}

export interface Step {
  readonly name: string;
  readonly virtualMs: number;
  /** Of the simulator, for all peers together. */
  readonly cpuMs: number;
  /** The median of the peers without a vote, and the most of any of them. */
  readonly nonVoter: Cost;
  readonly busiestNonVoter: Cost;
  /** The most of any voter that does not lead. */
  readonly voter: Cost;
  readonly leader: Cost;
}

export async function runStory(
  peerCount: number,
  seed: number,
  onStep: (step: Step) => void = () => undefined,
): Promise<readonly Step[]> {
  const fleet = new Fleet(seed);
  const steps: Step[] = [];
  const unshare = shareRings();
  try {
    for (const [name, run] of Object.entries(STEPS)) {
      steps.push(await measure(fleet, name, () => run(fleet, peerCount)));
      onStep(steps.at(-1)!);
    }
  } finally {
    unshare();
    fleet.close();
  }
  return steps;
}

const STEPS: Record<string, (fleet: Fleet, peerCount: number) => Promise<void>> = {
  start: async (fleet, peerCount) => {
    // The size counts those that join later: a cluster admits 1,000 members at most.
    await fleet.startFormed(peerCount - churnOf(peerCount));
    await fleet.pass(1000);
    await untilAgreed(fleet);
    await fleet.pass(2000);
  },
  status: async (fleet) => {
    const view = await fleet.settle('a status', client(fleet).admin.view());
    assert.equal(view.repair.length, fleet.running.length);
    assert(view.members.every(({ version, reachable }) => version !== undefined && reachable));
  },
  'load and churn': loadWithChurn,
  repair: async (fleet) => {
    await fleet.pass(100);
    await fleet.until('placement is in order', () => fleet.leader!.services!.isPlacementInOrder());
    const held = fleet.peers.reduce((sum, { cache }) => sum + cache.usage().segmentCount, 0);
    assert(held >= 2 * fleet.world.ufs.versions.size, `${held} copies`);
  },
  free: async (fleet) => {
    const { cache, cluster } = client(fleet);
    const firstIndex = cluster.consensus.status().appliedIndex;
    cache.submitFree({ path: ROOT, evenPinned: false });
    await fleet.until('all have freed', () => {
      const { lastFree, frees } = client(fleet).cluster.state.current;
      return lastFree > 0 && frees.every(({ waitsFor }) => waitsFor.length === 0);
    });
    await fleet.pass(500);
    const status = await fleet.settle('the status of the free', cache.freeStatus(ROOT));
    assert.equal(status?.state, 'SUCCEEDED');
    const entryCount = cluster.consensus.status().appliedIndex - firstIndex;
    assert(entryCount <= 51, `a free has taken ${entryCount} log entries`);
    assert(fleet.peers.every(({ cache: segmentCache }) => segmentCache.usage().usedBytes === 0));
  },
  rest: (fleet) => fleet.pass(REST_MS),
  idle: (fleet) => fleet.pass(IDLE_MS),
  write: async (fleet) => {
    const path = `${MOUNT}/written`;
    const peers = fleet.running.map(({ services }) => services!);
    await fleet.takeLeases();
    await fleet.settle('a write', client(fleet).order.writes.add([path], 'write'));
    assert(peers.every(({ cluster }) => cluster.changes.doubts({ path })));
  },
  'rest again': (fleet) => fleet.pass(REST_MS),
  'idle, leases': async (fleet) => {
    for (const { services } of fleet.running) services!.order.lease.want();
    await fleet.pass(IDLE_MS);
  },
};

/** Links that were opened on demand close within this time. */
const REST_MS = CONFIG.liveness.linkIdleMs + 7000;

const churnOf = (peerCount: number): number => Math.min(3, Math.ceil(peerCount / 100));

/** During the load up to three peers and the leader lose power and come back, and up to three join. */
async function loadWithChurn(fleet: Fleet, peerCount: number): Promise<void> {
  const fileCount = FILES_PER_PEER * peerCount;
  for (let at = 0; at < fileCount; at++) {
    fleet.world.ufs.put(`${ROOT}/${at}`, new Uint8Array(FILE_BYTES).fill(at));
  }
  const { jobs, cluster } = client(fleet);
  const spec = { ...JOB_DEFAULTS, path: ROOT, replicaCount: 2 };
  const { jobId } = await fleet.settle('a submit', jobs.submit(spec));
  const job = () => cluster.state.current.jobs.get(jobId);
  const churnCount = churnOf(peerCount);
  const lost = nonVoters(fleet).slice(0, churnCount);
  const seeds = [nonVoters(fleet).at(-1)!.address];
  for (const peer of lost) peer.powerOff();
  for (let count = 0; count < churnCount; count++) fleet.add().start(seeds);
  await fleet.until('the store is read', () => fleet.world.ufs.gets.length > 0);
  const leader = fleet.leader!;
  assert(isActiveState(job()!.state), 'the load has ended before the leader is lost');
  leader.powerOff();
  await fleet.until('a new leader', () => fleet.leader !== undefined);
  await fleet.pass(5000);
  for (const peer of [...lost, leader]) peer.start(seeds);
  await fleet.until('the load has ended', () => !isActiveState(job()!.state));
  assert.equal(job()!.state, 'SUCCEEDED');
  await untilAgreed(fleet);
}

/** Until all peers run, follow one leader, and count as up. */
function untilAgreed(fleet: Fleet): Promise<void> {
  return fleet.until('all peers are up under one leader', () => {
    const { leader } = fleet;
    const members = leader?.services?.cluster.state.current.members;
    return fleet.peers.every(({ id, identity, services }) => {
      const member = members?.get(id);
      const isUp = member?.state === 'up' && member.generation === identity.generation;
      return isUp && services?.cluster.leader() === leader?.id;
    });
  });
}

function nonVoters(fleet: Fleet): FleetPeer[] {
  const { voters } = fleet.leader!.services!.cluster.consensus.status();
  return fleet.running.filter(({ identity }) => !voters.includes(identity.membership!.raftId));
}

/** The peer that clients ask: one without a vote that stays. */
function client(fleet: Fleet): NonNullable<FleetPeer['services']> {
  return fleet.peers[Math.floor(0.8 * fleet.peers.length)]!.services!;
}

async function measure(fleet: Fleet, name: string, run: () => Promise<void>): Promise<Step> {
  fleet.packets.clear();
  const [startMs, cpu] = [fleet.world.time.nowMs, process.cpuUsage()];
  await run();
  const virtualMs = fleet.world.time.nowMs - startMs;
  const { user, system } = process.cpuUsage(cpu);
  const costOf = (peers: readonly FleetPeer[], quantile: number): Cost => {
    const at = (values: number[]) =>
      values.sort((a, b) => a - b)[Math.round(quantile * (values.length - 1))] ?? 0;
    const linksOf = ({ services }: FleetPeer) =>
      services!.cluster.network.links().filter(({ connected }) => connected).length;
    const packets = at(peers.map(({ address }) => fleet.packets.get(address) ?? 0));
    return { packetsPerSecond: (1000 * packets) / virtualMs, openLinks: at(peers.map(linksOf)) };
  };
  const [leader, others] = [fleet.leader!, new Set(nonVoters(fleet))];
  const voters = fleet.running.filter((peer) => peer !== leader && !others.has(peer));
  return {
    name,
    virtualMs,
    cpuMs: (user + system) / 1000,
    nonVoter: costOf([...others], 0.5),
    busiestNonVoter: costOf([...others], 1),
    voter: costOf(voters, 1),
    leader: costOf([leader], 1),
  };
}

/** A ring is immutable and the same on all peers, so the simulator builds that of each epoch once. */
function shareRings(): () => void {
  const { from } = Ring;
  const rings = new Map<number, Ring>();
  Ring.from = (spec: RingSpec, previous?: Ring): Ring => {
    const ring = rings.get(spec.epoch) ?? from(spec, previous);
    rings.set(spec.epoch, ring);
    return ring;
  };
  return () => {
    Ring.from = from;
  };
}

/** What has grown from the smaller fleet to the larger one, and must not. */
export function growthBetween(small: readonly Step[], large: readonly Step[]): string[] {
  return large.flatMap(({ name, nonVoter, busiestNonVoter }, at) => {
    if (!name.startsWith('idle')) return [];
    const before = small[at]!;
    const mostBefore = before.busiestNonVoter;
    // The margin is for pings that fall into the measured time or not.
    const grows = (what: string, was: number, is: number, usual = 0): string[] =>
      is > Math.max(1.15 * was, usual)
        ? [`${name}: ${what} of a non-voter grow from ${was} to ${is}`]
        : [];
    return [
      // The median of a few non-voters is chance: a rate that one of them has is no growth.
      ...grows(
        'packets',
        before.nonVoter.packetsPerSecond,
        nonVoter.packetsPerSecond,
        mostBefore.packetsPerSecond,
      ),
      ...grows('most packets', mostBefore.packetsPerSecond, busiestNonVoter.packetsPerSecond),
      ...grows('most links', mostBefore.openLinks, busiestNonVoter.openLinks),
    ];
  });
}
