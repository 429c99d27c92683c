/** The leader's work for one loaded path: it finds what the path lacks, and has the members restore that. */
import type { Call } from '../../base/calls/peer-call.ts';
import { RingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { LostFiles } from '../../base/model/lost-files.ts';
import type { RepairPlacement } from '../../base/model/repair-placement.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import type { Span } from '../../cache/file-catalog.ts';
import { spansOf } from '../../cache/sums/spans.ts';
import { sharesRecords } from '../../cluster/state/cluster-format.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import {
  isProved,
  mayHaveLost,
  provedLoadOf,
  type PathRecord,
  type ProvedRecord,
  touches,
} from '../../cluster/state/records/loaded-paths.ts';
import { restoreNames, type LostNamesOptions } from './lost-names.ts';
import type { MendRequest, MendReply } from './path-mender.ts';
import type { WatchedPath } from './watched-paths.ts';
import type { Refusal } from '../../repair/repair-network.ts';
import { type CopyCountParts, countCopies } from '../../repair/snapshots/copy-counts.ts';
import { ringNamesOf } from '../../repair/verify/ring-names.ts';
import { wholenessOf, type Wholeness } from '../../versions/loads/whole-names.ts';
import { MAY_HAVE_LOST } from '../../base/model/path-state.ts';
import { isOnRing } from '../../cluster/state/records/member.ts';

export interface PathCareOptions
  extends
    Omit<CopyCountParts, 'placement'>,
    Pick<LostNamesOptions, 'stores' | 'compileFilters' | 'defaultSegmentBytes' | 'ring' | 'clock'> {
  readonly state: { readonly current: ClusterState };
  readonly placement: () => RepairPlacement;
  readonly calls: LostNamesOptions['calls'] & { readonly pathMend: Call<MendRequest, MendReply> };
}

/** Empty if the path is whole. */
export interface Finding {
  /** `proof`: nothing is known to be missing. `versions`: readers have switched to those of the store. */
  readonly lacks?: 'names' | 'bytes' | 'copies' | 'proof' | 'versions';
  readonly reason?: string;
  /** Its count of names proves nothing. */
  readonly mayLackNames?: true;
  readonly loss?: LostFiles | undefined;
}

const REFUSALS: Readonly<Record<Refusal['result'], string>> = {
  gone: 'the store does not have the loaded version of',
  'store-failed': 'the store fails to send',
  'no-room': 'pins, snapshots or a quota leave no room for',
  'disk-full': 'the disks are too full for',
  failed: 'a member fails to store',
};

export class PathCare {
  readonly #options: PathCareOptions;
  readonly #watched: WatchedPath;
  readonly #signal: StopSignal;
  readonly #ring: RepairPlacement;
  readonly #peers: readonly PeerId[];

  /** For the present ring. Its methods throw if that changes, or a member fails. */
  constructor(options: PathCareOptions, watched: WatchedPath, signal: StopSignal) {
    this.#options = options;
    this.#watched = watched;
    this.#signal = signal;
    this.#ring = options.placement();
    this.#peers = this.#ring.members.filter(this.#ring.isReachable);
  }

  async count(): Promise<Finding> {
    const { load } = this.#watched;
    if (!load) return this.#countSnapshot();
    const names = await this.#countNames(load);
    if (names.lacks === 'names' || load.metadataOnly) return names;
    if (!sharesRecords(this.#options.state.current))
      return { ...names, lacks: 'proof', reason: 'bytes are counted from cluster format 9 on' };
    const { missing, thin, unasked } = await this.#askAll('count');
    if (missing)
      return { ...names, lacks: 'bytes', reason: `files such as ${missing} are not fully cached` };
    if (thin)
      return { ...names, lacks: 'copies', reason: `files such as ${thin} have too few copies` };
    if (unasked && !names.lacks)
      return {
        lacks: 'proof',
        reason: `files such as ${unasked} were last loaded without their bytes`,
      };
    return names;
  }

  /** Witnesses bring back the lost records whose versions the store still has. Resolves with why some stay lost. */
  async askWitnesses(): Promise<string | undefined> {
    return textOf((await this.#askAll('names')).refusal);
  }

  /** False if the lost names are still unknown. */
  guessNames(): Promise<boolean> {
    const [state, placement, signal] = [this.#options.state.current, this.#ring, this.#signal];
    return restoreNames({ ...this.#options, state, placement, signal }, this.#watched);
  }

  /** Resolves with why something stays lost. */
  async restore({ lacks }: Finding): Promise<string | undefined> {
    const hasNames = lacks !== 'names' || (await this.guessNames());
    const { refusal } = this.#watched.load?.metadataOnly ? {} : await this.#askAll('fetch');
    return hasNames
      ? textOf(refusal)
      : 'the store has changed, so the lost files cannot be identified';
  }

  async #countSnapshot(): Promise<Finding> {
    const { snapshot, path: root } = this.#watched;
    const count = async (needsSegments: boolean) => {
      const query = { needsSegments, signal: this.#signal };
      return (await countCopies(this.#options, snapshot ? [{ ...snapshot, root }] : [], query))[0];
    };
    const { lostFiles = 0, singleCopyFiles = 0, unasked } = (await count(true)) ?? {};
    if (this.#peers.some((peer) => unasked?.has(peer))) throw silence();
    if (lostFiles === 0)
      return singleCopyFiles === 0
        ? {}
        : { lacks: 'copies', reason: `${singleCopyFiles} files have one copy` };
    const lacks = (await count(false))?.lostFiles ? 'names' : 'bytes';
    return {
      lacks,
      reason: `${lostFiles} of its ${snapshot?.fileCount} files are not fully cached`,
    };
  }

  async #countNames(load: PathRecord): Promise<Finding> {
    const [state, { isPart, roots }] = [this.#options.state.current, this.#watched];
    if (!isProved(load)) return findingWithoutProof(load, state);
    const source = ringNamesOf({ ...this.#options, placement: this.#ring });
    const names = await wholenessOf(load, state, source, () => this.#signal.aborted);
    if (names.state === 'short' && names.cause === 'silence') throw silence();
    const loss = isPart ? undefined : lossOf(load, state, names);
    if (loss && load.proof.lastFree === 0)
      return {
        lacks: 'names',
        reason: `${loss.lostFiles} of its ${loss.fileCount} files are lost`,
        loss,
      };
    const givenUp = state.changes.recent.find(
      ({ isLoss, number, path }) =>
        isLoss && touches(roots, path) && number > (provedLoadOf(state, path)?.number ?? Infinity),
    );
    if (givenUp) return { lacks: 'versions', reason: `${REFUSALS.gone} ${givenUp.path}`, loss };
    if (names.state === 'whole' || !mayHaveLost(load, state)) return {};
    return {
      lacks: 'proof',
      reason: MAY_HAVE_LOST,
      mayLackNames: true,
      loss,
    };
  }

  /** All members work side by side. A count ends at the first missing file. */
  async #askAll(task: MendRequest['task']): Promise<Omit<MendReply, 'next'>> {
    const { load, snapshot, roots, isKept } = this.#watched;
    const common = {
      task,
      isKept,
      jobId: (load ?? snapshot).jobId,
      space: snapshot?.space,
      epoch: this.#ring.epoch,
    };
    const found: { -readonly [Key in keyof MendReply]?: MendReply[Key] } = {};
    const ask = async (peer: PeerId, root: string, { from, to }: Span): Promise<void> => {
      for (let next = from; next !== to && !(task === 'count' && found.missing);) {
        this.#signal.throwIfAborted();
        const request = { ...common, root, span: { from: next, to } };
        const reply = await this.#options.calls.pathMend.ask(peer, request);
        found.missing ??= reply.missing;
        found.unasked ??= reply.unasked;
        found.thin ??= reply.thin;
        found.refusal ??= reply.refusal;
        ({ next } = reply);
      }
    };
    for (const root of roots)
      for await (const span of task === 'fetch' && snapshot
        ? this.#openSpans(root, snapshot.space)
        : spansOf(root)) {
        const asked = this.#peers.map((peer) => ask(peer, root, span));
        await Promise.allSettled(asked);
        await Promise.all(asked);
      }
    return found;
  }

  async *#openSpans(root: string, space: string): AsyncGenerator<Span> {
    const query = { root, spaces: [space], peers: this.#peers, needsSegments: true };
    for await (const range of this.#options.ranges(query)) if (!range.sum) yield range;
  }
}

/** Of the names of a load that has failed, has an index file, or has had some of its paths freed. */
export function findingWithoutProof({ jobId, state }: PathRecord, cluster: ClusterState): Finding {
  if (state !== 'SUCCEEDED') return { lacks: 'proof', reason: `its load is ${state}` };
  const { jobs, epoch, members, nextRaftId } = cluster;
  const hasAllMembers = [...members.values()].filter(isOnRing).length === nextRaftId - 1;
  return hasAllMembers || jobs.get(jobId)?.checkpoint?.epoch === epoch
    ? {}
    : { lacks: 'proof', reason: MAY_HAVE_LOST };
}

/** Undefined unless nothing but a loss explains the missing names, and no later load has replaced this one. */
export function lossOf(
  load: ProvedRecord,
  state: ClusterState,
  names: Wholeness,
): LostFiles | undefined {
  const { paths, fileCount, jobId } = load;
  if (names.state !== 'short' || names.cause !== 'loss') return undefined;
  if (!paths.some((it) => provedLoadOf(state, it)?.jobId === jobId)) return undefined;
  return { path: paths[0] ?? '', fileCount, lostFiles: names.lackingCount };
}

export function silence(): RingloadError {
  return new RingloadError('peer_unreachable', 'a member does not respond');
}

function textOf(refusal: Refusal | undefined): string | undefined {
  return refusal && `${REFUSALS[refusal.result]} ${refusal.path}`;
}
