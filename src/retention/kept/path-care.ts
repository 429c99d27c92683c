/**
 * The leader's work for one loaded path: it finds what the path lacks, and has the members restore that.
 *
 * A path stays `unproved` in these cases:
 * - A load of it has failed or was stopped. That lasts until a plain load of the path succeeds, or the path is
 *   freed.
 * - Hosts were lost with all records of some files, just after a write, a free or another load.
 * - A plain load lacks files, but readers get a later snapshot of its path (`path-watch.ts`).
 * - A later load with `fit` or of metadata makes it impossible to tell which files belong to the load.
 *
 * After such a partial load, the earlier full load stays `whole` if the store has only added files. If any of
 * its files was replaced, deleted, freed or written, it is `short` while any file of the path lacks its bytes.
 */
import type { Call } from '../../base/calls/peer-call.ts';
import { RingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { LostFiles } from '../../base/model/lost-files.ts';
import type { RepairPlacement } from '../../base/model/repair-placement.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import type { Span } from '../../cache/file-catalog.ts';
import { spansOf } from '../../cache/sums/spans.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import {
  currentCountOf,
  hasCatalogue,
  holdingOf,
  isBeingLoaded,
} from '../../cluster/state/records/holdings.ts';
import {
  isProved,
  takesAllFiles,
  type PathRecord,
  touches,
} from '../../cluster/state/records/loaded-paths.ts';
import { isAtOrBelow } from '../../stores/path.ts';
import type { GivenUpFile } from '../../cluster/state/records/holding-record.ts';
import type { ChangesInForce } from '../../versions/changes-in-force.ts';
import type { EndedDrains } from './ended-drains.ts';
import { isListedAfter } from './later-passes.ts';
import {
  lossOf,
  sureAmong,
  verdictByCount,
  verdictByWitnesses,
  type NameFacts,
  type NameVerdict,
  type Testimony,
} from './name-verdict.ts';
import type { LossFacts } from './witnessed-names.ts';
import { restoreNames, type LostNamesOptions } from './lost-names.ts';
import type { LeftFiles, MendRequest, MendReply } from './path-mender.ts';
import { hasItsFiles, withFileSum } from './load-files.ts';
import { pathWith, watchedLoadOf, type WatchedPath } from './watched-paths.ts';
import type { Refusal } from '../../repair/repair-network.ts';
import { type CopyCountParts, countCopies } from '../../repair/snapshots/copy-counts.ts';
import { ringNamesOf } from '../../repair/verify/ring-names.ts';
import { countNames, wholenessOf, type NameHolders } from '../../versions/loads/whole-names.ts';
import { MAY_HAVE_LOST, NO_ROOM } from '../../base/model/path-state.ts';
import { lackingRightAt, lackingRightText } from '../../stores/store-versions.ts';

export interface PathCareOptions
  extends
    Omit<CopyCountParts, 'placement'>,
    Pick<LostNamesOptions, 'stores' | 'compileFilters' | 'defaultSegmentBytes' | 'ring' | 'clock'> {
  readonly state: { readonly current: ClusterState };
  readonly changes: Pick<ChangesInForce, 'loadMarks'>;
  readonly placement: () => RepairPlacement;
  readonly drains: Pick<EndedDrains, 'hasLeftAll'>;
  readonly calls: LostNamesOptions['calls'] & {
    readonly pathMend: Call<MendRequest, MendReply>;
    readonly lostUpTo: Pick<Call<null, number>, 'askAll'>;
  };
}

/** What a path lacks. It has no `lacks` if the path is whole. */
export interface PathLack {
  /**
   * `proof`: nothing is known to be missing, but the path cannot be proved whole. `versions`: readers have
   * switched to newer versions of the store.
   */
  readonly lacks?: 'names' | 'bytes' | 'copies' | 'proof' | 'versions';
  readonly reason?: string;
  /** A file that lacks something. If none is known, the first of the load's paths that may lack something. */
  readonly at?: string | undefined;
  /** Names of the path are lost, or it cannot be proved that none is. */
  readonly mayLackNames?: true;
  readonly loss?: LostFiles | undefined;
  /** The result is provisional, because some records are yet to be compared with the store. */
  readonly hasDoubts?: boolean;
  /** The count has shown something that the load's holding does not say yet. */
  readonly isNews?: boolean;
}

interface JudgedNames {
  readonly verdict: NameVerdict;
  readonly facts: NameFacts;
  /** Undefined if the files may lie in any store, or if `hasDoubts` is true. */
  readonly fileCount: number | undefined;
  readonly hasDoubts: boolean;
  /** The highest `lostUpTo` of a member. */
  readonly repairedUpTo: number;
}

export const ONLY_OWN_FILES =
  'the pin of a team with maxKept brings back no file that another principal has loaded';

const REFUSALS: Readonly<Record<Refusal['result'], string>> = {
  gone: 'the store does not have the loaded version of',
  'store-failed': 'the store fails to send',
  'no-room': NO_ROOM.inCaches,
  'disk-full': NO_ROOM.onDisks,
  failed: 'a member fails to store',
};

export class PathCare {
  readonly #options: PathCareOptions;
  readonly #watched: WatchedPath;
  readonly #signal: StopSignal;
  readonly #ring: RepairPlacement;
  readonly #peers: readonly PeerId[];

  /** An instance works under the present ring. Its methods throw if the ring changes, or if a member fails. */
  constructor(options: PathCareOptions, watched: WatchedPath, signal: StopSignal) {
    this.#options = options;
    this.#watched = watched;
    this.#signal = signal;
    this.#ring = options.placement();
    this.#peers = this.#ring.members.filter(this.#ring.isReachable);
  }

  async count(): Promise<PathLack> {
    const { load } = this.#watched;
    if (!load) return this.#countSnapshot();
    const judged = load.state === 'SUCCEEDED' ? await this.judgeNames(load) : undefined;
    const names = judged ? await this.#lackOfNames(load, judged) : findingOfUnfinished(load);
    if (names.lacks === 'names' || load.metadataOnly) return names;
    const { missing, thin, ...later } = await this.#askAll('count');
    if (missing)
      return {
        ...names,
        lacks: 'bytes',
        at: missing,
        reason: `files such as ${missing} are not fully cached`,
      };
    const ofLater = judged && (await this.#lackOfLater(load, later));
    if (ofLater?.lacks === 'versions') return { ...names, ...ofLater };
    if (thin)
      return {
        ...names,
        lacks: 'copies',
        at: thin,
        reason: `files such as ${thin} have too few copies`,
      };
    return names.lacks ? names : { ...names, ...ofLater };
  }

  /**
   * Judges the files that a later load has brought without their bytes. They count as a lack only if they
   * have replaced a file of this load.
   */
  async #lackOfLater(
    load: PathRecord,
    { unasked, foreign, unknown }: LeftFiles,
  ): Promise<PathLack | undefined> {
    const later = unasked ?? foreign;
    if ((later ?? unknown) === undefined) return undefined;
    const hasAll = await this.#hasItsFiles(load);
    const at = hasAll ? unknown : (later ?? unknown);
    if (at === undefined) return undefined;
    const reason =
      at === foreign
        ? `files such as ${at} are not fully cached; ${ONLY_OWN_FILES}`
        : `files such as ${at} were last loaded without their bytes`;
    // If the earlier records are exactly those of the load, the `unknown` file is surely one of its files.
    const isSure = hasAll === true || (hasAll === false && later !== undefined);
    return { lacks: isSure ? 'versions' : 'proof', reason, at };
  }

  /** Whether later loads have only added files. It looks at all files of the load, even if only some are pinned. */
  async #hasItsFiles(load: PathRecord): Promise<boolean | undefined> {
    const { sum } = await new PathCare(this.#options, watchedLoadOf(load), this.#signal).#askAll(
      'sum',
    );
    return sum && hasItsFiles(load, sum);
  }

  /**
   * Has the witnesses bring back the lost records whose versions the store still has. Resolves with the
   * reason if some stay lost.
   */
  async askWitnesses(): Promise<string | undefined> {
    const { load } = this.#watched;
    const facts =
      load?.state === 'SUCCEEDED' ? lossFactsOf((await this.#factsOf(load)).facts) : undefined;
    return this.#textOf((await this.#askAll('names', facts)).refusal);
  }

  /** Decides whether a load that has succeeded still has all its names. */
  async judgeNames(load: PathRecord): Promise<JudgedNames> {
    const state = this.#options.state.current;
    const { fileCount, hasDoubts } = await this.#countAt(load.paths);
    const { repairedUpTo, isRepairing, ...known } = await this.#factsOf(load, fileCount);
    const { facts } = known;
    let verdict = verdictByCount(facts);
    if (!verdict) {
      const told = await this.#askAll('testify', lossFactsOf(facts));
      verdict = verdictByWitnesses(facts, told.testimony);
    }
    // The witnesses of an earlier release prove nothing, but the names of the load may still add up.
    if (verdict.names === 'unproved' && facts.held.isWitnessed === undefined && isProved(load)) {
      const found = await wholenessOf(load, state, this.#names(), () => this.#signal.aborted);
      if (found.state === 'whole') verdict = { names: 'whole' };
    }
    return { verdict, facts, fileCount, hasDoubts: hasDoubts || isRepairing, repairedUpTo };
  }

  /** Tries to guess the lost records (`lost-names.ts`). Resolves with false if they are still unknown. */
  guessNames(): Promise<boolean> {
    const [state, placement, signal] = [this.#options.state.current, this.#ring, this.#signal];
    return restoreNames({ ...this.#options, state, placement, signal }, this.#watched);
  }

  /**
   * Restores what the path lacks. Resolves with the reason if something stays lost.
   * @param refused the reason why the witnesses have not brought back all names
   */
  async restore({ lacks }: PathLack, refused: string | undefined): Promise<string | undefined> {
    const hasNames = lacks !== 'names' || (await this.guessNames());
    const { refusal } = this.#watched.load?.metadataOnly ? {} : await this.#askAll('fetch');
    if (hasNames) return (await this.#textOf(refusal)) ?? refused;
    return refused ?? 'the store has changed, so the lost files cannot be identified';
  }

  async #countSnapshot(): Promise<PathLack> {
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

  async #lackOfNames(load: PathRecord, judged: JudgedNames): Promise<PathLack> {
    const { isPart, paths } = this.#watched;
    const { verdict, facts, hasDoubts } = judged;
    const { held, gone, lackingCount = 0 } = facts;
    const isRecorded = verdict.names === 'whole' ? !held.loss && lackingCount === 0 : !!held.loss;
    const common = { hasDoubts, isNews: !isPart && (gone.length > 0 || !isRecorded) };
    const at = paths.find((path) => !isRenewed(facts, path));
    if (verdict.names === 'lost') {
      const { lostCount: lostFiles, example: lostAt = at } = verdict;
      const fileCount = Math.max(lostFiles, load.fileCount, held.count?.fileCount ?? 0);
      return {
        ...common,
        lacks: 'names',
        reason: `${lostFiles} of its ${fileCount} files are lost`,
        at: lostAt,
        mayLackNames: true,
        loss: isPart ? undefined : { path: pathWith(this.#watched, lostAt), fileCount, lostFiles },
      };
    }
    for (const file of held.givenUp) {
      const { path } = file;
      if (touches(paths, path) && (await this.#lacks(load, file)))
        return { ...common, lacks: 'versions', reason: `${REFUSALS.gone} ${path}`, at: path };
    }
    if (verdict.names === 'whole') return common;
    return { ...common, lacks: 'proof', reason: MAY_HAVE_LOST, at, mayLackNames: true };
  }

  /**
   * Whether the load lacks a file whose readers have switched to the store's version. It does not if its
   * filters leave the name out, or if a later load has brought the file again or found it deleted.
   */
  async #lacks({ paths, filters }: PathRecord, { path, number }: GivenUpFile): Promise<boolean> {
    if (path.endsWith('/')) return true;
    const { state, changes } = this.#options;
    if (filters && !changes.loadMarks.names({ paths, filters }, { path })) return false;
    if (isListedAfter(state.current, changes.loadMarks, path, number)) return false;
    return (await this.#countAt([path])).fileCount === 0;
  }

  async #factsOf(load: PathRecord, fileCount?: number) {
    const { state, calls, drains } = this.#options;
    const { responses, failed } = await calls.lostUpTo.askAll(this.#peers, null);
    if (failed.length > 0) throw silence();
    const held = holdingOf(load, state.current);
    const since = Math.max(1, load.number, (held.repairedUpTo ?? 0) + 1);
    const repaired = this.#peers.filter((peer) => (responses.get(peer) ?? 0) >= since);
    const wanted = currentCountOf(load, held, state.current);
    const gone = [...held.gone, ...repaired];
    // Beside a loss, a drained member counts too, because it may have been the witness of the lost one.
    const areDrained = !held.loss && gone.every((id) => drains.hasLeftAll(id, since));
    const isAll = takesAllFiles(load) || load.wasSnapshot === true || wanted === load.fileCount;
    const facts: NameFacts = {
      held,
      gone: areDrained && wanted === undefined ? [] : gone,
      lackingCount:
        wanted === undefined || fileCount === undefined ? undefined : wanted - fileCount,
      foundCount: fileCount,
      isOwnCount: isAll && !this.#watched.isPart,
      isRenewed:
        repaired.length === 0 && this.#watched.paths.every((it) => isRenewed({ held }, it)),
      isBeingLoaded: isBeingLoaded(state.current, load.paths),
    };
    const repairedUpTo = Math.max(0, ...responses.values());
    return { facts, repairedUpTo, isRepairing: repairedUpTo === Number.MAX_SAFE_INTEGER };
  }

  /**
   * Counts the loaded files at these paths. It gives up at a doubted record, which may still be deleted for a
   * change that is already in the log.
   */
  async #countAt(paths: readonly string[]): Promise<Pick<JudgedNames, 'fileCount' | 'hasDoubts'>> {
    const { members } = this.#options.state.current;
    if (paths[0] === '') return { fileCount: undefined, hasDoubts: false };
    const source = this.#names();
    const seen = { fileCount: 0, hasDoubts: false };
    const counts = ({ loadedBy, isDoubted }: FileRecord): boolean => {
      seen.hasDoubts ||= isDoubted === true;
      return loadedBy !== undefined;
    };
    for await ({ fileCount: seen.fileCount } of countNames(paths, source, [], counts)) {
      this.#signal.throwIfAborted();
      if (seen.hasDoubts) return { fileCount: undefined, hasDoubts: true };
    }
    if ([...source.absent()].some((id) => hasCatalogue(members.get(id)))) throw silence();
    return seen;
  }

  #names(): NameHolders {
    return ringNamesOf({ ...this.#options, placement: this.#ring });
  }

  async #textOf(refusal: Refusal | undefined): Promise<string | undefined> {
    if (!refusal) return undefined;
    const { path, result } = refusal;
    const { stores, clock } = this.#options;
    const right = result === 'gone' && (await lackingRightAt(stores, clock, path));
    return right
      ? `${lackingRightText(right)} for the loaded version of ${path}`
      : `${REFUSALS[result]} ${path}`;
  }

  /**
   * Has all members carry out a task at the same time, and merges their replies. A count ends at the first
   * missing file.
   */
  async #askAll(task: MendRequest['task'], facts?: LossFacts): Promise<Omit<MendReply, 'next'>> {
    const { load, snapshot, roots, isKept } = this.#watched;
    const common = {
      task,
      facts,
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
        found.foreign ??= reply.foreign;
        found.unknown ??= reply.unknown;
        if (reply.sum) found.sum = withFileSum(reply.sum, found.sum);
        found.thin ??= reply.thin;
        found.refusal ??= reply.refusal;
        if (reply.testimony) found.testimony = together(reply.testimony, found.testimony);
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

export function findingOfUnfinished({ state }: PathRecord): PathLack {
  return { lacks: 'proof', reason: `its load is ${state}` };
}

function isRenewed({ held }: Pick<NameFacts, 'held'>, path: string): boolean {
  return held.renewed.some((root) => isAtOrBelow(root, path));
}

function lossFactsOf(facts: NameFacts): LossFacts {
  const { renewed, changedAt, isWitnessed } = facts.held;
  const { of: missed, unwitnessedFrom } = lossOf(facts);
  const passes = isWitnessed !== undefined &&
    !facts.isBeingLoaded && { surePass: changedAt, unwitnessedFrom };
  return { missed, sure: sureAmong(facts, missed), ...passes, renewed };
}

function together(one: Testimony, other: Testimony | undefined): Testimony {
  return {
    lostCount: one.lostCount + (other?.lostCount ?? 0),
    example: other?.example ?? one.example,
    isUnsure: one.isUnsure === true || other?.isUnsure,
  };
}

export function silence(): RingloadError {
  return new RingloadError('peer_unreachable', 'a member does not respond');
}
