/**
 * Frees a path in the whole cluster. The under store is not changed. First the cluster agrees on
 * the free. From then on every peer will delete the files, even if the client goes away. A peer
 * that cannot be reached now is named in the report, and deletes the files when it is back.
 */
import type { Clock } from '../base/clock.ts';
import { errorText, toRingloadError } from '../base/errors.ts';
import type { PeerId } from '../base/ids.ts';
import { unlessAborted } from '../base/stop-signal.ts';
import { type CountParts, ringNamesOf } from '../repair/verify/ring-names.ts';
import { countNames } from '../versions/loads/whole-names.ts';
import {
  type FreedAmounts,
  NOTHING_FREED,
  plus,
  type Amount,
  type EndedTag,
  type FreedAtPeer,
  type FreeEvent,
  type FreeReport,
  type FreeStatus,
  type FreeRequest,
} from './cache-report.ts';

export interface FreeParts extends CountParts {
  readonly network: CountParts['network'] & {
    /** Resolves with what the peer deleted for this free, once it has. @throws peer_unreachable, … */
    freed(peer: PeerId, number: number): Promise<FreedAmounts>;
    /** A number that grows while the peer deletes. */
    freeSteps(peer: PeerId): Promise<number>;
  };
  /** A free counts as complete without a member that is down. */
  readonly isDown: (peer: PeerId) => boolean;
  /**
   * Lets the cluster agree on the free. Resolves with the number of the free, and with the files that the
   * first attempt of the request has counted. @throws no_leader, conflict
   */
  readonly agree: (
    request: FreeRequest,
    files: number,
  ) => Promise<{ number: number; files: number; endedTags?: readonly EndedTag[] }>;
}

/** Number of files between two progress messages. */
const PROGRESS_FILE_COUNT = 10_000;
/**
 * A peer that is still deleting is asked again, because a response may get lost. It is given up after this
 * many requests without progress.
 */
const ASK_MAX_COUNT = 20;

export async function* freePath(
  request: FreeRequest,
  parts: FreeParts,
  signal: AbortSignal,
): AsyncGenerator<FreeEvent> {
  const { placement, agree } = parts;
  const { members } = placement;
  let [files, toldFiles] = [0, 0];
  for await ({ fileCount: files } of countNames([request.path], ringNamesOf(parts))) {
    signal.throwIfAborted();
    if (files < toldFiles + PROGRESS_FILE_COUNT) continue;
    toldFiles = files;
    yield { progress: { files, peersDone: 0, peersAsked: members.length } };
  }
  signal.throwIfAborted();
  const agreed = await agree(request, files);
  ({ files } = agreed);
  let peersDone = 0;
  let wake = (): void => undefined;
  const asked = members.map((id) =>
    freedAt(id, agreed.number, parts).finally(() => {
      peersDone += 1;
      wake();
    }),
  );
  for (let reported = 0; reported < members.length;) {
    if (reported === peersDone)
      await unlessAborted(new Promise<void>((done) => (wake = done)), signal);
    reported = peersDone;
    yield { progress: { files, peersDone, peersAsked: members.length } };
  }
  const { endedTags = [] } = agreed;
  const report = reportOf(request.path, files, await Promise.all(asked), parts);
  yield { report: { ...report, ...(endedTags.length > 0 && { endedTags }) } };
}

/** Never rejects. */
async function freedAt(
  id: PeerId,
  number: number,
  { network, placement }: FreeParts,
): Promise<FreedAtPeer> {
  if (!placement.isReachable(id)) return { id, ...NOTHING_FREED, error: 'not linked' };
  for (let count = 1, steps = 0; ; count++) {
    try {
      return { id, ...(await network.freed(id, number)) };
    } catch (thrown) {
      const isLate = toRingloadError(thrown).code === 'deadline_exceeded';
      const now = isLate ? await network.freeSteps(id).catch(() => 0) : 0;
      if (now > steps) [count, steps] = [0, now];
      if (isLate && count < ASK_MAX_COUNT) continue;
      return { id, ...NOTHING_FREED, error: errorText(thrown) };
    }
  }
}

function reportOf(
  path: string,
  files: number,
  peers: readonly FreedAtPeer[],
  { isDown }: FreeParts,
): FreeReport {
  const sum = (name: 'freed' | 'leased' | 'inSnapshots' | 'pinned'): Amount =>
    peers.reduce((total, peer) => plus(total, peer[name]), NOTHING_FREED.freed);
  const [freed, leased, pinned] = [sum('freed'), sum('leased'), sum('pinned')];
  const isKept = leased.segments + pinned.segments > 0;
  const complete = !isKept && peers.every(({ id, error }) => error === undefined || isDown(id));
  const inSnapshots = sum('inSnapshots');
  const part = inSnapshots.segments > 0 && { inSnapshots };
  const marked = peers.map((it) => (it.error && isDown(it.id) ? { ...it, isDown: true } : it));
  return { path, files, freed, leased, ...part, pinned, peers: marked, complete };
}

/** The most paths whose results are remembered. */
const PATH_MAX_COUNT = 100;

interface Entry {
  status: FreeStatus;
  readonly stop: AbortController;
}

/** The frees that were submitted at this peer: running ones, and the results of the latest. */
export class SubmittedFrees {
  readonly #clock: Clock;
  readonly #entries = new Map<string, Entry>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  start(path: string, run: (signal: AbortSignal) => AsyncIterable<FreeEvent>): FreeStatus {
    const known = this.#entries.get(path);
    if (known?.status.state === 'RUNNING') return known.status;
    const startedAtMs = this.#clock.wallMs();
    const entry: Entry = {
      status: { path, state: 'RUNNING', startedAtMs },
      stop: new AbortController(),
    };
    this.#entries.delete(path);
    this.#entries.set(path, entry);
    this.#forgetOldest();
    void this.#follow(entry, run(entry.stop.signal));
    return entry.status;
  }

  statusOf(path: string): FreeStatus | undefined {
    return this.#entries.get(path)?.status;
  }

  stop(path: string): boolean {
    const entry = this.#entries.get(path);
    if (entry?.status.state !== 'RUNNING') return false;
    entry.status = { ...entry.status, state: 'STOPPED' };
    entry.stop.abort(new Error('the free was stopped'));
    return true;
  }

  close(): void {
    for (const { stop } of this.#entries.values()) stop.abort(new Error('this peer is stopping'));
  }

  async #follow(entry: Entry, events: AsyncIterable<FreeEvent>): Promise<void> {
    const change = (changes: Partial<FreeStatus>): void => {
      if (entry.status.state === 'RUNNING') entry.status = { ...entry.status, ...changes };
    };
    try {
      for await (const event of events) {
        if ('progress' in event) change(event);
        else
          change({ report: event.report, state: event.report.complete ? 'SUCCEEDED' : 'FAILED' });
      }
    } catch (thrown) {
      change({ state: 'FAILED', error: errorText(thrown) });
    }
  }

  #forgetOldest(): void {
    const over = this.#entries.size - PATH_MAX_COUNT;
    if (over <= 0) return;
    const ended = [...this.#entries].filter(([, { status }]) => status.state !== 'RUNNING');
    for (const [path] of ended.slice(0, over)) this.#entries.delete(path);
  }
}
