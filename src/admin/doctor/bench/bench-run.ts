/**
 * The steps of one run of `ringload bench`. Peers work at the same time, or a few of them in turn, so the
 * duration does not grow with the cluster. A peer that does not respond is left out of the later steps.
 *
 * Three peers download alone: the fastest, a middle one and the slowest of the step in which all do. Each
 * member copies from up to three others in turn, and its best rate counts as that of its link. Directories
 * on one disk are measured once. Only one run is allowed at a time, and it obeys the limits on bandwidth.
 *
 * The first byte is timed on an open connection. The listing takes one page after the other, so a load can
 * be faster.
 */
import type { Call } from '../../../base/calls/peer-call.ts';
import { errorText, RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import { unlessAborted } from '../../../base/stop-signal.ts';
import { formatSize, MIB } from '../../../base/units.ts';
import {
  BENCH_STEP_COUNT,
  isFromMemory,
  type BenchEvent,
  type BenchFigure,
  type BenchPlan,
  type BenchReport,
  type BenchRequest,
  type BenchRow,
  type BenchUse,
} from '../../../contract/schemas/bench.ts';
import { kindOf } from '../../../stores/table.ts';
import {
  FIRST_BYTE_COUNT,
  STEP_GRACE_MS,
  type BenchCalls,
  type HostFacts,
  type Received,
  type Step,
} from './bench-calls.ts';
import { findLoaded, type LoadedParts } from './loaded-pieces.ts';

export interface BenchPeer {
  readonly id: PeerId;
  readonly address: string;
  readonly isGuest?: boolean;
}

export interface RunParts extends LoadedParts {
  readonly calls: BenchCalls;
}

/** Peers that are measured one after the other. */
const TURN_COUNT = 3;
/** What each of them caches of a path that is not loaded. */
const KEPT_MAX_BYTES = 64 * MIB;
const NAMED_MAX_COUNT = 3;

export class BenchRun {
  readonly #parts: RunParts;
  readonly #request: BenchRequest;
  readonly #id: string;
  readonly #gone: AbortSignal;
  readonly #peers = new Set<BenchPeer>();
  readonly #rows: BenchRow[] = [];
  readonly #notes = new Remarks();
  readonly #failures = new Remarks();
  #firstError: RingloadError | undefined;
  #step = 'listing';
  #fetchedBytes = 0;

  constructor(parts: RunParts, request: BenchRequest, id: string, gone: AbortSignal) {
    this.#parts = parts;
    this.#request = request;
    this.#id = id;
    this.#gone = gone;
  }

  /** No byte of a file is fetched before the plan. @param join holds a peer for the run */
  async *events(
    peers: readonly BenchPeer[],
    join: (peer: BenchPeer) => Promise<HostFacts | RingloadError>,
  ): AsyncGenerator<BenchEvent> {
    const joining = Promise.all(peers.map(async (peer) => [peer, await join(peer)] as const));
    const hosts = (await unlessAborted(joining, this.#gone)).flatMap(([peer, facts]) => {
      if (!(facts instanceof RingloadError)) {
        this.#peers.add(peer);
        return { address: peer.address, ...facts };
      }
      const isStarting = facts.code === 'method_not_allowed';
      this.#failures.add(isStarting ? 'it is starting' : 'it does not respond', peer);
      return [];
    });
    const { plan, listers } = await this.#list(hosts);
    yield { plan };
    yield { step: (this.#step = 'store') };
    await this.#store(listers);
    yield { step: (this.#step = 'disks') };
    await this.#disks();
    yield { step: (this.#step = 'links') };
    await this.#links();
    this.#step = 'reads';
    const reads = this.#request.holds
      ? await this.#prepareReads(listers)
      : { cached: [], loaded: [] };
    const remarks = { notes: this.#notes.lines(), failures: this.#failures.lines() };
    yield {
      report: { plan, fetchedBytes: this.#fetchedBytes, rows: this.#rows, ...remarks, ...reads },
    };
  }

  async #list(hosts: BenchPlan['hosts']): Promise<{ plan: BenchPlan; listers: BenchPeer[] }> {
    const { path, sizeBytes } = this.#request;
    const listed = await this.#ask(this.#parts.calls.list, this.#peers, 1, () => ({ path }));
    const found = listed.filter(({ files }) => files > 0);
    const [largest] = found.toSorted((a, b) => b.bytes - a.bytes);
    if (!largest)
      throw (
        this.#firstError ??
        new RingloadError('ufs_not_found', `${path} does not exist, or has no file with bytes`)
      );
    for (const { peer, files } of listed)
      if (files === 0) this.#failures.add('listing: no files', peer);
    this.#rows.push({
      part: 'listing',
      figures: found.map((it) => figureOf(it, it.filesPerSecond)),
    });
    const rowBytes = Math.min(sizeBytes, largest.bytes);
    const turnBytes = rowBytes + Math.min(rowBytes, KEPT_MAX_BYTES);
    const fetchMaxBytes =
      found.length * (rowBytes + FIRST_BYTE_COUNT) + Math.min(TURN_COUNT, found.length) * turnBytes;
    return {
      plan: { hosts, sampleFiles: largest.files, sampleBytes: largest.bytes, fetchMaxBytes },
      listers: found.map(({ peer }) => peer),
    };
  }

  /**
   * All fetch together. Then the fastest, a middle one and the slowest fetch alone. The slowest is last, so
   * that it is not blamed for the queues that all have left behind.
   */
  async #store(listers: readonly BenchPeer[]): Promise<void> {
    const { calls } = this.#parts;
    const { path, sizeBytes: maxBytes, timeMs } = this.#request;
    const first = await this.#ask(calls.firstByte, listers, 0.5, () => ({}));
    this.#rows.unshift({
      part: 'firstByte',
      figures: first.map((it) => figureOf(it, it.medianMs)),
    });
    const peers = first.map(({ peer }) => peer);
    const orderOf = (peer: BenchPeer) => ({ from: peers.indexOf(peer) / peers.length, maxBytes });
    const all = await this.#ask(calls.fetch, peers, 2, orderOf);
    const alone: typeof all = [];
    for (const { peer } of spread(all.toSorted((a, b) => b.bytesPerSecond - a.bytesPerSecond)))
      alone.push(...(await this.#ask(calls.fetch, [peer], 1, orderOf)));
    const isBrief = ({ failure, elapsedMs }: Received): boolean =>
      failure === undefined && elapsedMs < timeMs / BENCH_STEP_COUNT / 3;
    const figuresOf = (results: typeof all): BenchFigure[] =>
      results
        .filter((it) => this.#counts(it))
        .map((it) => ({
          ...figureOf(it, it.bytesPerSecond),
          ...(kindOf(path)?.isDirectory && isFromMemory(it, it.bytes) && { isFromMemory: true }),
          ...(isBrief(it) && { isBrief: true }),
          ...(it.setting !== undefined && { setting: it.setting }),
          ...(it.setback !== undefined && { setback: it.setback }),
        }));
    const longestMs = Math.max(...all.map(({ elapsedMs }) => elapsedMs));
    const total = all.reduce((sum, it) => sum + (it.bytesPerSecond * it.elapsedMs) / longestMs, 0);
    this.#rows.push(
      { part: 'onePeer', figures: figuresOf(alone) },
      { part: 'allPeers', figures: figuresOf(all), total },
    );
    for (const result of [...all, ...alone]) {
      const { peer, bytes, setback } = result;
      this.#fetchedBytes += bytes;
      if (setback !== undefined) this.#notes.add(`the store ${setback}`, peer);
      if (!isBrief(result)) continue;
      const remedy = bytes < maxBytes ? 'take a path with more data' : 'raise --size';
      this.#notes.add(
        `the sample was fetched too soon to show the store's full rate: ${remedy}`,
        peer,
      );
    }
  }

  async #disks(): Promise<void> {
    const [writes, reads]: [BenchFigure[], BenchFigure[]] = [[], []];
    for (const result of await this.#ask(this.#parts.calls.disks, this.#peers, 2, () => ({}))) {
      for (const disk of result.disks) {
        const { directory } = disk;
        if ('failure' in disk)
          this.#failures.add(`disk ${directory}: ${disk.failure}`, result.peer);
        else {
          writes.push({ directory, isFromMemory: disk.isMemory, ...figureOf(result, disk.write) });
          reads.push({
            directory,
            isFromMemory: disk.isMemory || !disk.isDirect,
            ...figureOf(result, disk.read),
          });
        }
      }
    }
    this.#rows.push({ part: 'diskWrite', figures: writes }, { part: 'diskRead', figures: reads });
  }

  /**
   * In each round, every member copies from one other and sends to one other. A slow host slows its partners,
   * so each host has the figure of its best round. A guest only receives, in a round of its own.
   */
  async #links(): Promise<void> {
    if (this.#peers.size < 2) return;
    const { calls } = this.#parts;
    const members = [...this.#peers].filter(({ isGuest }) => !isGuest);
    const offers = await this.#ask(calls.offer, members, 1, () => ({}));
    for (const { peer, offer } of offers)
      if (!offer)
        this.#failures.add('links: its cache has neither room nor a large segment to send', peer);
    const pairs: (Received & { peer: BenchPeer; sender: BenchPeer; senderUse: BenchUse })[] = [];
    const copy = async (
      peer: BenchPeer,
      sender: BenchPeer | undefined,
      isCounted = true,
    ): Promise<void> => {
      const offer = offers.find((it) => it.peer === sender)?.offer;
      if (!offer || !sender || sender === peer || !this.#peers.has(sender)) return;
      const [[copied], [senderUse]] = await Promise.all([
        this.#ask(calls.copy, [peer], 1, () => ({ offer })),
        this.#ask(calls.watch, [sender], 1, () => ({})),
      ]);
      if (isCounted && copied && senderUse && this.#counts(copied))
        pairs.push({ sender, senderUse, ...copied });
    };
    const { length } = members;
    // Threads start and pools grow in a round that does not count.
    await Promise.all(
      [...this.#peers].map((peer) =>
        copy(peer, members[(members.indexOf(peer) + 1) % length], false),
      ),
    );
    for (const shift of new Set(length > 1 ? [1, Math.floor(length / 2), length - 1] : []))
      await Promise.all(members.map((peer, at) => copy(peer, members[(at + shift) % length])));
    const byRate = () => pairs.sort((a, b) => a.bytesPerSecond - b.bytesPerSecond);
    for (const peer of this.#peers)
      if (peer.isGuest) await copy(peer, byRate().at(-1)?.sender ?? members[0]);
    const sent = new Map(
      byRate().map((it) => [
        it.sender,
        figureOf({ peer: it.sender, ...it.senderUse }, it.bytesPerSecond),
      ]),
    );
    const received = new Map(pairs.map((it) => [it.peer, figureOf(it, it.bytesPerSecond)]));
    this.#rows.push(
      { part: 'linkSend', figures: [...sent.values()] },
      { part: 'linkReceive', figures: [...received.values()] },
    );
    const odd = pairs.filter(({ peer, sender, bytesPerSecond }) =>
      [sent.get(sender), received.get(peer)].every(
        (best) => bytesPerSecond < (best?.value ?? 0) / 3,
      ),
    );
    for (const { peer, sender, bytesPerSecond } of odd.slice(0, NAMED_MAX_COUNT))
      this.#notes.add(
        `only ${formatSize(bytesPerSecond)}/s from ${sender.address}, though both are faster with others`,
        peer,
      );
  }

  async #prepareReads(
    listers: readonly BenchPeer[],
  ): Promise<Pick<BenchReport, 'cached' | 'loaded' | 'guest'>> {
    const { path, sizeBytes } = this.#request;
    const guest = [...this.#peers].find(({ isGuest }) => isGuest);
    const found = await findLoaded(this.#parts, path, [...this.#peers], guest).catch(
      (thrown: unknown) => {
        this.#failures.add(`reads: ${errorText(thrown)}`);
      },
    );
    let holders = spread(found?.holders ?? []);
    if (found?.hasFiles === false) {
      const maxBytes = Math.min(sizeBytes, KEPT_MAX_BYTES);
      const kept = await this.#ask(this.#parts.calls.keep, spread(listers), 1, () => ({
        maxBytes,
      }));
      for (const { bytes } of kept) this.#fetchedBytes += bytes;
      holders = kept.filter(({ pieces }) => pieces.length > 0);
      if (holders.length > 0)
        this.#notes.add(
          `${path} is not loaded, so its cached reads also ask the store for versions`,
        );
    }
    return {
      cached: holders.map(({ peer, pieces }) => ({
        peerId: peer.id,
        address: peer.address,
        pieces,
      })),
      loaded: found?.whole ?? [],
      ...(guest && { guest: guest.address }),
    };
  }

  /** Notes a failed request. A result counts if any request has brought bytes. */
  #counts({ peer, failure, bytes }: Received & { peer: BenchPeer }): boolean {
    if (failure !== undefined) this.#failures.add(`${this.#step}: ${failure}`, peer);
    else if (bytes === 0)
      this.#failures.add(`${this.#step}: no byte arrived in time; try a longer --time`, peer);
    return bytes > 0;
  }

  /** The results of those peers that succeed. @param length of the step, in usual steps */
  async #ask<Order, Result>(
    call: Pick<Call<Step & NoInfer<Order>, Result>, 'ask'>,
    peers: Iterable<BenchPeer>,
    length: number,
    orderOf: (peer: BenchPeer) => Order,
  ): Promise<(Result & { peer: BenchPeer })[]> {
    this.#gone.throwIfAborted();
    const ms = Math.ceil((length * this.#request.timeMs) / BENCH_STEP_COUNT);
    const asked = [...peers]
      .filter((peer) => this.#peers.has(peer))
      .map(async (peer) => {
        try {
          const order = { run: this.#id, ms, ...orderOf(peer) };
          return [{ peer, ...(await call.ask(peer.id, order, ms + STEP_GRACE_MS + 1000)) }];
        } catch (thrown) {
          const error = toRingloadError(thrown);
          this.#firstError ??= error;
          this.#failures.add(`${this.#step}: ${error.message}`, peer);
          if (['peer_unreachable', 'deadline_exceeded', 'cancelled'].includes(error.code))
            this.#peers.delete(peer);
          return [];
        }
      });
    return (await unlessAborted(Promise.all(asked), this.#gone)).flat();
  }
}

function figureOf({ peer, busyShare }: BenchUse & { peer: BenchPeer }, value: number): BenchFigure {
  return { host: peer.address, value, ...(busyShare !== undefined && { busyShare }) };
}

/** The first, the middle and the last one. */
function spread<T>(all: readonly T[]): T[] {
  return all.filter((_, at) => [0, Math.floor(all.length / 2), all.length - 1].includes(at));
}

/** Sentences, each with the peers that it is about. */
class Remarks {
  readonly #peers = new Map<string, Set<string>>();

  add(text: string, peer?: BenchPeer): void {
    const addresses = this.#peers.get(text) ?? new Set();
    this.#peers.set(text, peer ? addresses.add(peer.address) : addresses);
  }

  lines(): string[] {
    return [...this.#peers].map(([text, addresses]) => {
      const named = [...addresses].slice(0, NAMED_MAX_COUNT).join(', ');
      const more =
        addresses.size > NAMED_MAX_COUNT ? ` and ${addresses.size - NAMED_MAX_COUNT} more` : '';
      return addresses.size > 0 ? `${named}${more}: ${text}` : text;
    });
  }
}
