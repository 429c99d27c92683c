/**
 * Has short READs in no order answered by *reading threads*, while they queue up at the request thread.
 *
 * - The threads read the device, and also answer the lookups of known names.
 * - A mount that writes has no such threads. It lies in a live store, where each READ needs its version checked.
 * - A thread makes one attempt. What fails, or is slow, goes to the channel as if it had just been read there. So
 *   versions, deadlines, kills and the failover have one implementation. The kernel ignores a second response.
 * - The threads go off duty when they serve little, or less than they give back.
 *
 * A reading thread finds or fetches the bytes of each READ after it has arrived. It cannot reach bytes that were read
 * ahead, and gives their READs back, as it does long ones. So sequential readers are served by
 * `../sequential/lending.ts`, which also works on two cores.
 */
import { PRICE } from '../nodes/name-pager.ts';
import { hashOfText } from '../../base/collections/change-marks.ts';
import type { Logger } from '../../base/logger.ts';
import type { WaitMeter } from '../../base/waits/wait-meter.ts';
import type { Peer } from '../../client/peer-choice.ts';
import type { Peers } from '../../client/peers.ts';
import { CHECK_MS } from '../../client/retried.ts';
import type { Followers } from '../appends/followers.ts';
import type { Channel } from '../kernel/channel.ts';
import { IN_HEAD_BYTES, readU64, wantedBytesIn } from '../kernel/protocol.ts';
import type { ChangedPaths } from '../nodes/changed-paths.ts';
import type { Changes } from '../nodes/changes.ts';
import type { NodeTable } from '../nodes/node-table.ts';
import type { Tree } from '../nodes/tree.ts';
import { READ_REQUEST_BYTES } from '../places/copy-queue.ts';
import type { LocalPeers } from '../places/local-peers.ts';
import {
  Slips,
  SLIP,
  SLIP_COUNT,
  FACT,
  TERM,
  WORD,
  POOL_FORMAT,
  type FromReadThread,
} from './pool-memory.ts';
import { ReadThreads } from './read-threads.ts';
import type { Reader } from '../reading/reader.ts';
import type { FuseSettings, Counters } from '../settings.ts';

export interface ReadPoolOptions {
  readonly settings: FuseSettings;
  readonly threadMaxCount: number;
  readonly deviceFd: number;
  readonly token: () => string | undefined;
  readonly cluster: () => string | undefined;
  readonly ca: string | undefined;
  readonly channel: Channel;
  readonly table: NodeTable;
  readonly tree: Tree;
  readonly changes: Changes;
  readonly changed: ChangedPaths;
  readonly followers: Pick<Followers, 'plainFromId'>;
  readonly local: LocalPeers;
  readonly peers: Peers;
  readonly reader: Reader;
  readonly meter: WaitMeter;
  readonly counters: Counters;
  readonly logger: Logger;
}

/** Fewer requests between two checks need no pool. */
const BUSY_MIN_COUNT = 32;
/** Of the READs in one report, so many get the places that their threads lacked. */
const PLACED_MAX_COUNT = 16;

export class ReadPool {
  readonly #options: ReadPoolOptions;
  readonly #threads: ReadThreads;
  readonly #slips = new Slips();
  readonly #terms = new Float64Array(new SharedArrayBuffer(8 * Object.keys(TERM).length));
  /** The open slips that the channel has taken over, with their threads. */
  readonly #slow = new Map<number, number>();
  /** Since the last check: requests that call for the threads, and those that the request thread does better. */
  #votes = { for: 0, against: 0 };
  #timer: NodeJS.Timeout | undefined;

  constructor(options: ReadPoolOptions) {
    const { settings, ca, deviceFd, changed, local, reader, channel, changes } = options;
    this.#options = options;
    this.#threads = new ReadThreads({
      maxCount: options.threadMaxCount,
      logger: options.logger,
      data: () => ({
        format: POOL_FORMAT,
        settings,
        ca,
        deviceFd,
        timeOrigin: performance.timeOrigin,
        terms: this.#terms,
        slips: this.#slips.memory,
        changed: changed.words,
        places: local.places.words,
        blockCounts: reader.blockCounts,
      }),
      onMessage: (message) => this.#hear(message),
      onEnded: (number, request) => this.#ended(number, request),
    });
    changes.onHeard = () => this.#setTerms();
    reader.onUnforeseen = () => {
      if (!channel.isBehind || this.#threads.onDuty.length > 0) return;
      this.#votes.for++;
      this.#timer ??= setInterval(() => this.#check(), CHECK_MS).unref();
    };
  }

  /** Takes over what the threads have done or left. */
  collect(slowBeforeMs = -Infinity): void {
    const { counters, channel, peers } = this.#options;
    const slips = this.#slips;
    const { control, states } = slips.memory;
    Atomics.store(control, WORD.isMainWoken, 0);
    const requestCount = Atomics.exchange(control, WORD.requests, 0);
    counters.requests += requestCount;
    counters.batchRequests += Atomics.exchange(control, WORD.fetches, 0);
    this.#votes.for += requestCount;
    const report: Report = { placedCount: 0 };
    const returned: [request: Buffer, arrivedAtMs: number][] = [];
    const oldest = Atomics.load(control, WORD.nextSlip);
    for (let count = 0; count < SLIP_COUNT; count++) {
      const slip = (oldest + count) & (SLIP_COUNT - 1);
      if ((states[slip] ?? 0) < SLIP.served) continue;
      const state = Atomics.load(states, slip);
      const [at, arrivedAtMs] = [slips.placeOf(slip), slips.factOf(slip, FACT.arrivedAtMs)];
      if (state >= SLIP.open && (arrivedAtMs > slowBeforeMs || this.#slow.has(slip))) continue;
      const isNews = !this.#slow.delete(slip);
      if (isNews && state === SLIP.served) {
        report.peers ??= new Map(peers.choice.all.map((peer) => [hashOfText(peer.origin), peer]));
        this.#count(slip, report);
      } else if (isNews)
        returned.push([
          Buffer.from(slips.reads.subarray(at, at + READ_REQUEST_BYTES)),
          arrivedAtMs,
        ]);
      if (state >= SLIP.open) this.#slow.set(slip, state - SLIP.open);
      else Atomics.store(states, slip, SLIP.free);
    }
    this.#votes.against += returned.length;
    for (const each of returned) channel.accept(...each);
  }

  /** Further requests wait in the kernel. */
  stop(): void {
    Atomics.store(this.#slips.memory.control, WORD.isStopped, 1);
  }

  /** @returns false if a thread hangs on a disk */
  close(): Promise<boolean> {
    this.collect();
    return this.#threads.close();
  }

  #hear({ request, changedPath, duePath }: FromReadThread): void {
    const { channel, changes, tree } = this.#options;
    if (duePath !== undefined) tree.names.due(duePath, PRICE);
    if (changedPath !== undefined) changes.report(changedPath);
    if (request) {
      this.#votes.against++;
      channel.accept(Buffer.from(request.buffer), performance.now());
    } else this.collect();
  }

  #ended(number: number, request: Buffer): void {
    const { states } = this.#slips.memory;
    for (let slip = 0; slip < SLIP_COUNT; slip++)
      Atomics.compareExchange(states, slip, SLIP.open + number, SLIP.returned);
    this.collect();
    if (request.length > 0) this.#options.channel.accept(request, performance.now());
  }

  #check(): void {
    const { channel, token, cluster, peers, tree } = this.#options;
    const [threads, { control, states }] = [this.#threads, this.#slips.memory];
    const wasOnDuty = threads.onDuty.length > 0;
    this.#setTerms();
    this.collect(performance.now() - CHECK_MS);
    const isWanted = this.#votes.for >= Math.max(BUSY_MIN_COUNT, this.#votes.against);
    this.#votes = { for: 0, against: 0 };
    const count = threads.neededCount(
      Atomics.exchange(control, WORD.diskWaits, 0) >= BUSY_MIN_COUNT,
    );
    threads.tell(
      { token: token(), cluster: cluster(), peers: peers.choice.known },
      tree.names.index.slots,
    );
    threads.choose(isWanted ? count : 0, new Set(this.#slow.values()));
    if (threads.onDuty.length > 0) channel.pause(this);
    else channel.resume(this);
    if (isWanted || wasOnDuty || states.some((state) => state >= SLIP.served)) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #setTerms(): void {
    const { changes, tree, table, local, followers } = this.#options;
    const terms = this.#terms;
    const plainFromId = Math.max(tree.refetched.unmixedFromId, followers.plainFromId);
    terms[TERM.plainFromId] = changes.hasBounds ? Infinity : plainFromId;
    terms[TERM.tableFd] = table.fd;
    terms[TERM.usesPlaces] = Number(local.usesPlaces);
    terms[TERM.untilMs] = changes.currentUntilMs;
  }

  #count(slip: number, report: Report): void {
    const { table, counters, meter, local, peers, reader } = this.#options;
    const [slips, at] = [this.#slips, this.#slips.placeOf(slip)];
    const node = table.get(readU64(slips.reads, at + 16));
    const wanted = wantedBytesIn(slips.reads, at + IN_HEAD_BYTES);
    const length = Math.min(wanted.length, node.sizeBytes - wanted.offset);
    const [arrivedAtMs, endedAtMs] = [
      slips.factOf(slip, FACT.arrivedAtMs),
      slips.factOf(slip, FACT.endedAtMs),
    ];
    counters.requests++;
    counters.reads++;
    counters.readBytes += length;
    counters.pooledBytes += length;
    const wait = meter.begin('read', node.path, '', arrivedAtMs);
    if (wanted.offset === 0) wait.amount = 1;
    wait.end(endedAtMs);
    const region = slips.factOf(slip, FACT.region);
    const peer = region === 0 && report.peers?.get(slips.factOf(slip, FACT.peer));
    if (peer) {
      meter.begin('peer', node.path, peer.host, arrivedAtMs).end(endedAtMs);
      peers.choice.count(peer, length);
      if (peer.isLocal && local.usesPlaces && report.placedCount++ < PLACED_MAX_COUNT)
        void local.locator.find(node, wanted.offset, length);
    } else local.countIn(region, node.path, slips.factOf(slip, FACT.entry), length);
    if (reader.noteServed(node, wanted, length)) this.#votes.for++;
    // With its lookup and its IOCTL.
    else this.#votes.against += 3;
  }
}

interface Report {
  /** By the hashes of their origins. */
  peers?: ReadonlyMap<number, Peer>;
  placedCount: number;
}
