/**
 * Fetches bytes from the peers over the project's own HTTP client: a range of one version, or many small
 * files as batches. `peer-choice.ts` says which peer is asked.
 */
import { type RingloadError, toRingloadError } from '../base/errors.ts';
import type { WaitMeter } from '../base/waits/wait-meter.ts';
import { entityTagOf } from '../contract/conditions.ts';
import type { WantedFile } from './batch-body.ts';
import {
  type Peer,
  PeerChoice,
  type PeerChoiceOptions,
  type PeerStatus,
  type PlacedFile,
} from './peer-choice.ts';
import { CHECK_MS, retried } from './retried.ts';
import { type Carrier, Transfers } from './transfers.ts';
import { SNAPSHOTS_HEADER } from '../base/http/snapshots-header.ts';
import { CLUSTER_HEADER } from '../base/http/cluster-header.ts';
import { formatOpened, OPENED_HEADER } from '../base/http/opened-version.ts';
import { RANGES_TARGET } from '../base/net/places.ts';

export interface PeersOptions extends PeerChoiceOptions {
  readonly meter?: WaitMeter;
  readonly counters: { rangeRequests: number; batchRequests: number; fetchedBytes: number };
  /** Default: connections of this thread. */
  readonly carrier?: Carrier;
}

interface WantedNode extends WantedFile {
  readonly node: PlacedFile;
}

interface WantedRange {
  readonly node: PlacedFile;
  readonly offset: number;
  readonly target: Buffer;
  readonly silenceMs: number;
  readonly id: number;
}

export class Peers {
  readonly choice: PeerChoice;
  readonly #options: PeersOptions;
  readonly #carrier: Carrier;
  #lastId = 0;

  constructor(options: PeersOptions) {
    this.#options = options;
    this.choice = new PeerChoice(options);
    this.#carrier = options.carrier ?? new Transfers(options.signal);
  }

  status(): PeerStatus[] {
    return this.choice.status();
  }

  /**
   * Fills `target` with bytes of the node's version.
   * @throws ufs_changed if that version is gone, and what peers or connections report
   */
  read(node: PlacedFile, offset: number, target: Buffer, deadlineMs: number): Promise<void> {
    const left = new Set<string>();
    return retried(deadlineMs, this.#options.logger, async (round) => {
      this.#options.signal?.throwIfAborted();
      let failure: RingloadError | undefined;
      const failed = new Set<Peer>();
      const candidates = (): Iterable<Peer> => without(this.choice.inOrder(node, offset), failed);
      for (let [peer] = candidates(); peer; [peer] = candidates()) {
        const asked = peer;
        const leftMs = deadlineMs - performance.now();
        if (failure && leftMs <= 0) break;
        const silenceMs = Math.min(
          this.choice.sources.msUntil('stalled') * 2 ** (round - 1),
          leftMs - 2 * CHECK_MS,
        );
        const wait = this.#options.meter?.begin('peer', node.path, peer.host);
        try {
          const send = (id: number) =>
            this.#rangeOrReason(asked, { node, offset, target, silenceMs, id });
          if (await this.#unlessLeft(peer, candidates, left, send)) return;
        } catch (thrown) {
          failed.add(peer);
          const error = this.choice.noted(peer, thrown);
          // A peer that is cut off may not know the version yet.
          if (!error.retryable && !error.details['isCutOff']) throw error;
          failure ??= error;
        } finally {
          wait?.end();
        }
      }
      if (failure) throw failure;
    });
  }

  /** Asks each owner for its files, once. */
  readFiles(files: readonly WantedNode[]): void {
    const batches = new Map<Peer, WantedNode[]>();
    for (const file of files) {
      const [peer] = this.choice.inOrder(file.node, 0);
      if (peer && !batches.get(peer)?.push(file)) batches.set(peer, [file]);
    }
    for (const [peer, batch] of batches) {
      const wait = this.#options.meter?.begin('peer', batch[0]?.node.path ?? '', peer.host);
      void this.#batch(peer, batch).then(() => wait?.end());
    }
  }

  /**
   * One attempt at `GET /v1/files/ranges`. Never rejects.
   * @param sample one of the ranges @param wanted all of them, as JSON
   * @returns the length of the body, or 0
   */
  async readRanges(
    peer: Peer,
    sample: { readonly file: PlacedFile; readonly offset: number },
    wanted: string,
    target: Buffer,
  ): Promise<number> {
    const { counters, meter } = this.#options;
    const { origin, endpoint } = peer;
    const request = `GET ${RANGES_TARGET}${Buffer.from(wanted).toString('base64url')} HTTP/1.1\r\n${this.#fieldsFor(peer)}\r\n`;
    const silenceMs = this.choice.sources.msUntil('stalled');
    const wait = meter?.begin('peer', sample.file.path, peer.host);
    let bodyBytes = 0;
    counters.batchRequests++;
    try {
      await this.#unlessLeft(
        peer,
        () => this.choice.inOrder(sample.file, sample.offset),
        new Set(),
        async (id) => {
          bodyBytes = await this.#carrier.ranges(
            { origin, endpoint, request, silenceMs, id },
            target,
          );
        },
      );
    } catch (thrown) {
      const { code } = this.choice.noted(peer, thrown);
      if (code === 'payload_too_large') peer.refusesRanges = true;
    }
    wait?.end();
    return bodyBytes;
  }

  /** False: the peer was left for a better one. */
  async #unlessLeft(
    peer: Peer,
    candidates: () => Iterable<Peer>,
    left: Set<string>,
    send: (id: number) => Promise<void>,
  ): Promise<boolean> {
    const { sources } = this.choice;
    const transfer = { id: ++this.#lastId, isLeft: false };
    const others = (): string[] =>
      [...candidates()].flatMap(({ origin, isSuspect }) => (isSuspect ? [] : origin));
    const request = sources.begin(peer.origin);
    const watch = sources.whenToLeave(peer.origin, { others, left }, () => {
      transfer.isLeft = true;
      this.#carrier.leave(transfer.id, sources.msUntil('late'));
    });
    try {
      await send(transfer.id);
      sources.noteAlive(peer.origin);
      return true;
    } catch (thrown) {
      if (!transfer.isLeft) throw thrown;
      this.#options.logger.warn('a peer is late: others are asked', { peer: peer.host });
      return false;
    } finally {
      watch.cancel();
      request.ended();
    }
  }

  /**
   * A peer that cannot get a later byte, such as one of a changed file, can only cut its response. A request
   * for that byte brings the reason, so the peer is not taken for unreachable.
   */
  async #rangeOrReason(peer: Peer, wanted: WantedRange): Promise<void> {
    try {
      await this.#range(peer, wanted);
    } catch (thrown) {
      const { code, details } = toRingloadError(thrown);
      const at = details['receivedBytes'];
      if (code === 'peer_unreachable' && typeof at === 'number') {
        const target = wanted.target.subarray(at, at + 1);
        await this.#range(peer, { ...wanted, offset: wanted.offset + at, target });
      }
      throw thrown;
    }
  }

  async #range(peer: Peer, wanted: WantedRange): Promise<void> {
    const { node, offset, target, silenceMs, id } = wanted;
    const { origin, endpoint } = peer;
    const { path, version, sizeBytes } = node;
    const request =
      `GET /v1/files/content?path=${encodeURIComponent(node.path)} HTTP/1.1\r\n${this.#fieldsFor(peer)}` +
      (node.isOpen ? `${OPENED_HEADER}: ${formatOpened(node)}\r\n` : '') +
      `If-Match: ${entityTagOf(node)}\r\nRange: bytes=${offset}-${offset + target.length - 1}\r\n\r\n`;
    this.#options.counters.rangeRequests++;
    await this.#carrier.range(
      { origin, endpoint, request, path, version, sizeBytes, silenceMs, id },
      target,
    );
    this.choice.count(peer, target.length);
  }

  /** Never rejects. */
  async #batch(peer: Peer, files: readonly WantedNode[]): Promise<void> {
    this.#options.counters.batchRequests++;
    const paths = files.map(({ node }) => node.path);
    const json = Buffer.from(JSON.stringify({ format: 'frames', files: paths }));
    const request =
      `POST /v1/files/batch HTTP/1.1\r\n${this.#fieldsFor(peer)}Content-Type: application/json\r\n` +
      `Content-Length: ${json.length}\r\n\r\n${json.toString('latin1')}`;
    let doneCount = 0;
    const done = (isFilled: boolean): void => {
      const file = files[doneCount++];
      if (file && isFilled) this.choice.count(peer, file.bytes.length);
      file?.done(isFilled);
    };
    try {
      const { origin, endpoint } = peer;
      const silenceMs = this.choice.sources.msUntil('stalled');
      const wanted = files.map(({ node, bytes }) => ({ node, bytes, done }));
      const candidates = (): Iterable<Peer> =>
        files[0] ? this.choice.inOrder(files[0].node, 0) : [];
      await this.#unlessLeft(peer, candidates, new Set(), (id) =>
        this.#carrier.batch({ origin, endpoint, request, silenceMs, id }, wanted),
      );
    } catch (thrown) {
      this.choice.noted(peer, thrown);
    }
    while (doneCount < files.length) done(false);
  }

  /** The header lines of every request. */
  #fieldsFor({ host }: Peer): string {
    const token = this.#options.token();
    const cluster = this.#options.cluster?.();
    const meant = cluster === undefined ? '' : `${CLUSTER_HEADER}: ${cluster}\r\n`;
    const { snapshots } = this.#options;
    const chosen = snapshots ? `${SNAPSHOTS_HEADER}: ${snapshots}\r\n` : '';
    return `Host: ${host}\r\n${meant}${chosen}${token === undefined ? '' : `Authorization: Bearer ${token}\r\n`}`;
  }
}

function* without(peers: Iterable<Peer>, failed: ReadonlySet<Peer>): Generator<Peer> {
  for (const peer of peers) if (!failed.has(peer)) yield peer;
}
