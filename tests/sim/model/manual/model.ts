/**
 * What the manual says that a cluster holds after its history, and what its readers may get.
 *
 * Where the manual leaves a choice, as for a load that meets a change, a file has a set of possible versions.
 * Nothing in this directory imports the product.
 */
import { Asked, rootsOfSpec } from './asked.ts';
import { Bucket, type Version } from './bucket.ts';
import { mayBeChecked, OUTAGE_NOTICED_MS, REMEMBERED_MS, weighChecks } from './checks.ts';
import { Hosts } from './hosts.ts';
import type { Broken, Job, ListedSnapshot, Spec } from './reports.ts';
import { Rejected } from './rejected.ts';
import { Rules } from './rules.ts';
import { ABSENT, BULK, FILES, filesIn, isWithin, msOf, overlaps, sizeOf } from './steps.ts';
import type { Content, LoadOption } from './steps.ts';

/** A load from its start on. */
export interface Pass {
  readonly spec: Spec;
  readonly roots: readonly string[];
  readonly askedMs: number;
  /** It may have listed the store from this time on. */
  readonly sinceMs: number;
  /** It only loads the files that had failed. */
  readonly isRetry: boolean;
  readonly isScheduled: boolean;
}

/** A version in the caches: of a plain file, or of a file in a snapshot. */
export interface Held {
  /** `ABSENT`: the file is not loaded, or not in the snapshot. */
  versions: Set<Content>;
  /** The load that has asked for all its bytes. */
  pass?: Pass | undefined;
  /** What the caches may have lost. With its name, a plain file loses its version. */
  risk?: 'bytes' | 'name' | undefined;
  /** The hosts that have died since it was last seen whole. */
  deathCount: number;
  /** The store could not supply it while it was at risk, so it may be lost for good. */
  mayBeLost?: boolean;
  /** Its directory has become plain or read-only again, so it is compared with the store. */
  isCompared?: boolean;
}

export interface File extends Held {
  readonly path: string;
  /** Of all loads that have covered it. */
  readonly roots: Set<string>;
  /** When its directory has last become plain again. What a load has listed earlier is compared too. */
  plainMs?: number;
  mostCopies: number;
  /** A peer has last written it, may have written it, and has forgotten what it knew of it. */
  writtenMs: number;
  touchedMs: number;
  forgottenMs: number;
  /** Since when nothing has kept the checks away from it. */
  checkedFromMs: number;
  /** When it last may have had a loaded version that the store lacks. */
  outdatedMs: number;
}

export const isKept = ({ holders, tags }: Snapshot): boolean => holders.size + tags.size > 0;

export interface Snapshot {
  readonly id: string;
  readonly root: string;
  readonly pass: Pass;
  /** Its maker, or the principal to which it was handed over. */
  by: string | undefined;
  readonly files: ReadonlyMap<string, Held>;
  readonly holders: Set<string>;
  /** The makers of its tags, by their names. */
  readonly tags: Map<string, string>;
  /** The ids of all snapshots that surely had the same files, but those that somebody has removed. */
  readonly ids: Set<string>;
  current: boolean;
  /** A request or a newer snapshot allows that it goes. */
  mayGo?: 'now' | 'unless held' | undefined;
}

/** The job of a schedule takes the listing that the run has made before. */
const SCHEDULE_LEAD_MS = 10_000;
const NEVER = -Infinity;

export const only = ({ versions }: Held): Content =>
  versions.size === 1 ? [...versions][0]! : ABSENT;

/** A load that cuts a file in another way gives it its own copies, as it would to a new version. */
function afterCut(pass: Pass, { segmentSizeBytes, segmented, replicaCount, on }: Spec): Pass {
  if (pass.spec.segmentSizeBytes === segmentSizeBytes && pass.spec.segmented === segmented)
    return pass;
  const fewest = Math.min(replicaCount, pass.spec.replicaCount);
  return { ...pass, spec: { ...pass.spec, replicaCount: fewest, on: on && pass.spec.on } };
}

export function passes(spec: Spec, path: string, { content, mtimeMs }: Version): boolean {
  const name = path.slice(path.lastIndexOf('/') + 1);
  const matches = (glob: string): boolean => name.endsWith(glob.slice('*'.length));
  return (
    content !== ABSENT &&
    new RegExp(`^(?:${spec.fileFilterRegex ?? '.*'})$`).test(name) &&
    (spec.include?.some(matches) ?? true) &&
    !spec.exclude?.some(matches) &&
    sizeOf(content) >= (spec.minSizeBytes ?? 0) &&
    sizeOf(content) <= (spec.maxSizeBytes ?? Infinity) &&
    mtimeMs > (spec.modifiedAfterMs ?? NEVER) &&
    mtimeMs < (spec.modifiedBeforeMs ?? Infinity)
  );
}

const LESSENING = /^(?:fileFilterRegex|include|exclude|m..SizeBytes|modified.*|fit|index)$/;

/** Whether a load takes all files of its paths. */
export const takesAll = (spec: Spec): boolean =>
  !Object.entries(spec).some(([name, value]) => value !== undefined && LESSENING.test(name));

function isSurelySame(a: Snapshot, b: Pick<Snapshot, 'pass' | 'files'>): boolean {
  const [one, other] = [a.pass.spec, b.pass.spec];
  return (
    one.segmentSizeBytes === other.segmentSizeBytes &&
    one.segmented === other.segmented &&
    [...a.files].every(([path, held]) => {
      const twin = b.files.get(path)!;
      return held.versions.size === 1 && twin.versions.size === 1 && only(held) === only(twin);
    })
  );
}

/** A load that renews a snapshot gives it its own copies. */
function takeCopies({ files }: Snapshot, pass: Pass): void {
  const copiesOf = ({ spec }: Pass): string => String([spec.replicaCount, spec.on]);
  for (const held of files.values())
    if (held.pass && copiesOf(held.pass) !== copiesOf(pass)) held.pass = pass;
}

export class Model {
  readonly nowMs: () => number;
  readonly loadOptions: Readonly<Record<string, LoadOption>>;
  readonly bucket: Bucket;
  readonly rules: Rules;
  readonly hosts: Hosts;
  readonly asked: Asked;
  /** They are called whenever jobs or snapshots change. */
  readonly watchers = new Set<() => void>();
  /** The list of jobs without imports, oldest first. */
  jobs: readonly Job[] = [];
  /** The same with imports. A path names these too. */
  allJobs: readonly Pick<Job, 'id' | 'spec' | 'state'>[] = [];
  readonly files = new Map<string, File>();
  readonly snapshots = new Map<string, Snapshot>();
  readonly rejected = new Rejected();
  /** The last id of each root that somebody has removed. */
  readonly removedIds = new Map<string, string>();
  /** The active jobs. */
  readonly passes = new Map<string, Pass>();
  readonly broken: Broken[] = [];
  /** Frees, writes, loads and changes of the store. */
  readonly touches: {
    readonly path: string;
    readonly atMs: number;
    readonly isByPeer: boolean;
    readonly pass?: Pass;
    /** In which the job of the pass has ended. */
    readonly state?: string;
  }[] = [];
  /** Other data has filled the caches. */
  isFull = false;
  /** Until then, protected bulk may leave no room. */
  crowdedUntilMs = NEVER;
  /** The parts of the bulk that are pinned or in a snapshot. */
  readonly keptParts = new Map<string, Pass>();
  /** The end of the last read. */
  readMs = NEVER;
  /** By root, who is removing all snapshots. That takes those too that are published while the request is under way. */
  readonly removingAll = new Map<string, string>();
  failedCount = 0;
  /** The job that somebody asks to retry. */
  retried: string | undefined;
  readonly #lastPasses = new Map<string, Pass>();
  #listed: readonly ListedSnapshot[] = [];
  /** By root, its first publisher, or the principal to which it was handed over. */
  readonly #owners = new Map<string, string | undefined>();

  constructor(nowMs: () => number, isVersioned: boolean, loadOptions: Model['loadOptions']) {
    this.loadOptions = loadOptions;
    this.nowMs = nowMs;
    this.asked = new Asked(nowMs);
    this.bucket = new Bucket(isVersioned);
    this.rules = new Rules(nowMs);
    this.hosts = new Hosts(nowMs);
    for (const path of FILES) {
      const times = { writtenMs: NEVER, touchedMs: NEVER, forgottenMs: NEVER };
      const checks = { checkedFromMs: NEVER, outdatedMs: NEVER };
      const held = { versions: new Set([ABSENT]), deathCount: 0, ...checks };
      this.files.set(path, { path, roots: new Set(), mostCopies: 1, ...times, ...held });
    }
  }

  require(
    isKept: boolean,
    promise: Broken['promise'],
    path: string,
    text: string,
    snapshot?: string,
  ): void {
    if (!isKept) this.broken.push({ promise, path, text, snapshot });
  }

  filesIn(...roots: readonly string[]): File[] {
    return filesIn(...roots).map((path) => this.files.get(path)!);
  }

  snapshotsOf(path: string): Snapshot[] {
    return [...this.snapshots.values()].filter(({ root }) => isWithin(root, path));
  }

  /** A live store has a freshness. */
  isOrdinary(path: string): boolean {
    return !this.rules.of(path, 'freshness') && this.snapshotsOf(path).length === 0;
  }

  /** The load that has last made or renewed each snapshot of the root, oldest first. */
  publishersOf(root: string): { readonly spec: Spec; readonly current: boolean }[] {
    return this.#listed
      .filter((it) => it.root === root)
      .map(({ id, jobId, current }) => {
        const { spec } = this.#lastPasses.get(jobId)!;
        const { by: owner } = this.snapshots.get(id) ?? {};
        return { spec: { ...spec, ...(owner && { owner }) }, current };
      });
  }

  /** Who may publish the directory and roll it back, besides an admin. */
  ownerOf(root: string): string | undefined {
    return this.#owners.get(root);
  }

  /** The new owner also gets the snapshots of the former one. */
  handOver(root: string, to: string): void {
    for (const it of this.snapshotsOf(root)) if (it.by === this.#owners.get(root)) it.by = to;
    this.#owners.set(root, to);
  }

  /** The snapshot of this load becomes the current one, and may push out others. */
  beginPublication(spec: Spec): void {
    const own = this.#ownSnapshots(spec);
    if (own.length >= (spec.keepSnapshots ?? 2)) for (const it of own) it.mayGo ??= 'unless held';
  }

  passesOver(path: string): Pass[] {
    return [...this.passes.values()].filter(({ roots }) => roots.some((it) => overlaps(it, path)));
  }

  /** Whether the store and all hosts have been in order from that time on. */
  isCalm(sinceMs: number): boolean {
    return Math.max(this.bucket.awayUntilMs, this.hosts.unsettledUntilMs) < sinceMs;
  }

  /** Whether a peer may have found the store unreachable at some time from then on. */
  isStoreAway(sinceMs: number): boolean {
    return this.bucket.awayUntilMs + OUTAGE_NOTICED_MS >= sinceMs;
  }

  /** Whether the caches may lack the file, or no host that has it may have responded from that time on. */
  mayMiss({ risk, pass }: Held, sinceMs: number): boolean {
    return risk !== undefined || this.hosts.mayHideAll(pass?.spec.replicaCount ?? 1, sinceMs);
  }

  /** The snapshot whose version of the file readers get. */
  shownOf(path: string): { readonly held?: Held; readonly mayBePlain: boolean } {
    const current = this.snapshotsOf(path).find((it) => it.current);
    if (this.rules.isLive || !current) return { mayBePlain: true };
    return { held: current.files.get(path)!, mayBePlain: false };
  }

  /** What a read of the file may get that has begun at that time. */
  mayGet(path: string, sinceMs: number): Set<Content> {
    weighChecks(this, this.files.get(path)!);
    return new Set(this.shownOf(path).held?.versions ?? this.#plain(path, sinceMs));
  }

  /** Whether the store would give a peer that version. */
  supplies(path: string, content: Content, isOfSnapshot = false): boolean {
    const { bucket, rules } = this;
    if (bucket.has(path) === content) return true;
    const isRuledOut = (rules.of(path, 'ttl') ?? rules.of(path, 'freshness')) !== undefined;
    return bucket.isVersioned && (isOfSnapshot || (bucket.has(path) !== ABSENT && !isRuledOut));
  }

  /** Takes the lists of jobs and snapshots whenever they change. Returns the passes that have ended. */
  follow(jobs: readonly Job[], snapshots: readonly ListedSnapshot[]): [Job, Pass][] {
    const ended: [Job, Pass][] = [];
    const before = new Map(this.jobs.map(({ id, spec }) => [id, JSON.stringify(spec)]));
    this.jobs = jobs;
    for (const job of jobs) {
      if (before.get(job.id) !== JSON.stringify(job.spec)) {
        const stray = this.asked.strayOptionsOf(job);
        const text = `${stray.join()} of ${JSON.stringify(job.spec)}`;
        this.require(
          stray.length === 0,
          '3 a job has the options of its request',
          job.spec.path,
          text,
        );
      }
      const isActive = /WAITING|RUNNING|VERIFYING/.test(job.state);
      if (isActive ? !this.passes.has(job.id) : !this.#lastPasses.has(job.id)) this.#begin(job);
      const pass = this.passes.get(job.id);
      if (pass && !isActive) ended.push([job, pass]);
    }
    for (const [job, pass] of ended) this.#end(job, pass);
    this.#followSnapshots(snapshots);
    this.weigh();
    for (const watcher of this.watchers) watcher();
    return ended;
  }

  /** A peer has changed the object, or has only tried to. */
  write(path: string, isDone: boolean): void {
    const file = this.files.get(path)!;
    file.touchedMs = this.nowMs();
    if (isDone) file.writtenMs = file.touchedMs;
    this.#forget(file, isDone);
  }

  /** The store is no longer live, so each of its files is compared with it. */
  endLive(): void {
    for (const file of this.files.values()) this.#compare(file);
  }

  #compare(file: File): void {
    Object.assign(file, { risk: 'name', isCompared: true, plainMs: this.nowMs() });
  }

  free(root: string, evenPinned: boolean, isDone: boolean): void {
    if (evenPinned && isWithin(root, BULK)) {
      this.keptParts.clear();
      if (isDone) this.crowdedUntilMs = Math.min(this.crowdedUntilMs, this.nowMs());
    }
    for (const file of this.filesIn(root)) {
      const { path } = file;
      if (!evenPinned && this.rules.pinsOf(path).length > 0) continue;
      const mayBeSpared = this.passesOver(path).length > 0 || this.snapshotsOf(path).length > 0;
      this.#forget(file, isDone && !mayBeSpared && (evenPinned || !this.rules.mayBePinned(path)));
    }
  }

  /** The host has lost its data, or is down, so the others go on without what it had. */
  loseHost(id: string, isForGood = false): void {
    if (isForGood) this.hosts.die(id);
    if (!this.hosts.lose(id)) return;
    const { faultCount, fewestCount } = this.hosts;
    for (const [, held] of this.#allHeld()) {
      if (isForGood) held.deathCount++;
      const copyCount = Math.min(held.pass?.spec.replicaCount ?? 1, fewestCount);
      if (held.risk || copyCount <= faultCount) held.risk = 'name';
    }
    this.weigh();
  }

  /** Notes what may be evicted or lost by now. */
  weigh(): void {
    for (const file of this.files.values()) {
      const { path } = file;
      const isPressed = this.isFull || this.rules.expires(path) || this.rules.of(path, 'quota');
      weighChecks(this, file);
      if (file.isCompared && !file.versions.has(this.bucket.has(path))) file.versions.add(ABSENT);
      if (isPressed && this.rules.pinsOf(path).length === 0) file.risk ??= 'bytes';
    }
    for (const [path, held, isOfSnapshot] of this.#allHeld()) {
      const lacks = (it: Content): boolean =>
        it !== ABSENT && !this.supplies(path, it, isOfSnapshot);
      if (held.risk && [...held.versions].some(lacks)) held.mayBeLost = true;
    }
  }

  #ownSnapshots({ path, owner }: Spec): Snapshot[] {
    return this.snapshotsOf(path).filter((it) => it.by === owner);
  }

  #allHeld(): (readonly [path: string, held: Held, isOfSnapshot?: true])[] {
    const inSnapshots = [...this.snapshots.values()].flatMap(({ files }) => [...files]);
    return [...this.files, ...inSnapshots.map(([path, held]) => [path, held, true] as const)];
  }

  #plain(path: string, sinceMs: number): Content[] {
    const file = this.files.get(path)!;
    const stored = (ms: number): Content[] =>
      this.bucket.since(path, Math.max(ms, file.forgottenMs)).map(({ content }) => content);
    const freshness = this.rules.of(path, 'freshness');
    if (freshness === 'always' || freshness === 'skip') return stored(sinceMs);
    if (freshness && freshness !== 'immutable')
      return stored(sinceMs - 1.05 * msOf(freshness) - 200);
    const loading = this.passesOver(path).flatMap((pass) => this.#outcomes(pass, file));
    const loaded = [...file.versions, ...loading];
    const asksStore =
      loaded.includes(ABSENT) ||
      (mayBeChecked(this, path) && loading.some((it) => it !== this.bucket.has(path))) ||
      this.hosts.mayHideAll(file.pass?.spec.replicaCount ?? 1, sinceMs) ||
      file.risk === 'name' ||
      file.mayBeLost ||
      file.isCompared;
    const remembered = stored(freshness ? NEVER : sinceMs - REMEMBERED_MS);
    const unknown = asksStore && this.#wasAbsentAtLoad(file, sinceMs) ? [ABSENT] : [];
    return [...loaded.filter((it) => it !== ABSENT), ...(asksStore ? remembered : []), ...unknown];
  }

  /** Without the store, a name that the load of its directory has not seen gets 404. */
  #wasAbsentAtLoad({ path, writtenMs }: File, readMs: number): boolean {
    const lacks = ({ sinceMs }: Pass): boolean =>
      this.bucket.since(path, Math.max(sinceMs, writtenMs)).some((it) => it.content === ABSENT);
    return (
      this.isStoreAway(readMs) &&
      this.touches.some((it) => it.pass && isWithin(it.path, path) && lacks(it.pass))
    );
  }

  #forget(file: File, isSure: boolean): void {
    file.versions = new Set([ABSENT, ...(isSure ? [] : file.versions)]);
    if (isSure) file.forgottenMs = this.nowMs();
    this.touches.push({ path: file.path, atMs: this.nowMs(), isByPeer: true });
  }

  /** What a file may be after the pass, for each version that the pass may have listed. */
  #outcomes({ spec, roots, sinceMs }: Pass, file: File): Content[] {
    const { path, versions } = file;
    const outcomes = this.bucket.since(path, sinceMs).flatMap((version, at, all) => {
      if (passes(spec, path, version))
        return spec.fit ? [version.content, ...versions] : [version.content];
      // An object that changes after it was listed is fetched in its new version.
      if (version.content !== ABSENT && all.slice(0, at).some((it) => passes(spec, path, it)))
        return [version.content, ...versions];
      if (version.content !== ABSENT || spec.keepDeleted) return [...versions];
      const mayStay =
        [...versions].some((it) =>
          this.bucket
            .since(path, NEVER)
            .some((old) => old.content === it && it !== ABSENT && !passes(spec, path, old)),
        ) ||
        roots.some(
          (root) =>
            isWithin(root, path) && filesIn(root).every((it) => this.bucket.has(it) === ABSENT),
        );
      return mayStay ? [ABSENT, ...versions] : [ABSENT];
    });
    return file.touchedMs >= sinceMs || file.forgottenMs >= sinceMs
      ? [ABSENT, ...outcomes]
      : outcomes;
  }

  #begin(job: Job): void {
    const { id, spec, scheduleId } = job;
    const isFirstRun = !this.#lastPasses.has(id);
    const askedMs = isFirstRun ? this.asked.sinceMsOf(job) : this.nowMs();
    const sinceMs = scheduleId ? this.nowMs() - SCHEDULE_LEAD_MS : askedMs;
    const pass = {
      spec,
      roots: rootsOfSpec(spec),
      sinceMs,
      askedMs: sinceMs,
      isRetry: this.retried === id,
      isScheduled: !!scheduleId,
    };
    if (isWithin(BULK, spec.path)) [this.isFull, this.crowdedUntilMs] = [true, Infinity];
    this.passes.set(id, pass);
    this.#lastPasses.set(id, pass);
  }

  #end({ id, spec, state, stagedId }: Job, begun: Pass): void {
    const pass = { ...begun, spec };
    const { roots, sinceMs, isRetry } = pass;
    const isComplete = state === 'SUCCEEDED' && !isRetry && this.bucket.awayUntilMs < sinceMs;
    this.passes.delete(id);
    if (state === 'FAILED') this.failedCount++;
    if (state === 'SUCCEEDED' && spec.snapshot && !stagedId) this.beginPublication(spec);
    for (const file of this.filesIn(...roots)) {
      const listed = this.bucket.since(file.path, sinceMs);
      const isTaken = listed.every((it) => passes(spec, file.path, it));
      const before = only(file);
      file.versions = new Set([
        ...this.#outcomes(pass, file),
        ...(isComplete ? [] : file.versions),
      ]);
      for (const root of roots) file.roots.add(root);
      file.checkedFromMs = Math.max(file.checkedFromMs, this.nowMs());
      file.mostCopies = Math.max(
        file.mostCopies,
        spec.on || !spec.segmented ? Infinity : spec.replicaCount,
        // Files keep the copies with which a job has begun, also if it ends with fewer.
        begun.spec.replicaCount,
      );
      if (isComplete && isTaken && !spec.metadataOnly && !spec.fit)
        Object.assign(file, this.#fresh(pass), {
          isCompared: (file.plainMs ?? NEVER) >= sinceMs,
        });
      else if (only(file) !== before || before === ABSENT) {
        file.pass = undefined;
        file.risk ??= this.hosts.unsettledUntilMs >= sinceMs ? 'name' : 'bytes';
      } else if (isTaken && file.pass) file.pass = afterCut(file.pass, spec);
    }
    for (const path of roots)
      this.touches.push({ path, atMs: this.nowMs(), isByPeer: true, pass, state });
    this.#lastPasses.set(id, pass);
  }

  #fresh(pass: Pass): Omit<Held, 'versions'> {
    const risk = this.hosts.unsettledUntilMs >= pass.sinceMs ? 'name' : undefined;
    return {
      pass,
      risk,
      deathCount: risk ? this.hosts.faultCount : 0,
      mayBeLost: false,
      isCompared: false,
    };
  }

  #followSnapshots(listed: readonly ListedSnapshot[]): void {
    this.#listed = listed;
    const made = listed.filter(({ id }) => !this.snapshots.has(id)).map((it) => this.#publish(it));
    for (const snapshot of this.snapshots.values()) {
      const { id, root, mayGo } = snapshot;
      const entry = listed.find((it) => it.id === id);
      snapshot.current = entry?.current === true;
      if (entry) {
        takeCopies(snapshot, this.#lastPasses.get(entry.jobId)!);
        continue;
      }
      const remover = this.removingAll.get(root);
      const isMeant = remover === 'admin' || (!!remover && remover === snapshot.by);
      const isAllowed = mayGo === 'now' || ((!!mayGo || isMeant) && !isKept(snapshot));
      this.require(isAllowed, '5 a snapshot stays', root, `${id} is gone`, id);
      this.snapshots.delete(id);
      // Each file of a directory that is plain again is compared with the store.
      if (!listed.some((it) => it.root === root))
        for (const file of this.filesIn(root)) this.#compare(file);
    }
    this.rejected.follow([...this.snapshots.values()].filter(({ current }) => current));
    for (const root of this.#owners.keys())
      if (!listed.some((it) => it.root === root)) this.#owners.delete(root);
    for (const [{ root, pass }, countBefore] of made) {
      const own = this.#ownSnapshots(pass.spec);
      const wanted = pass.spec.keepSnapshots ?? 2;
      // A snapshot that the new one repeats is not counted.
      const isRight =
        own.length >= Math.min(wanted, countBefore) &&
        own.filter((it) => !isKept(it)).length <= wanted + 1;
      this.require(
        isRight,
        '3 a load keeps its number of snapshots',
        root,
        `${own.length}, not ${wanted}`,
      );
    }
  }

  #publish({ id, root, jobId }: ListedSnapshot): [Snapshot, ownCount: number] {
    const job = this.#lastPasses.get(jobId)!;
    const { spec } = job;
    const owner = this.#owners.get(root) ?? spec.owner;
    this.#owners.set(root, owner);
    const mayPublish = [owner, 'admin', undefined].includes(spec.owner);
    this.require(
      mayPublish,
      '3 only its owner or an admin publishes a directory',
      root,
      `${spec.owner}: ${id}`,
    );
    const markers =
      spec.when === undefined ? [] : this.bucket.since(`${root}/${spec.when}`, job.sinceMs);
    const marker = markers.find(({ content }) => content !== ABSENT);
    this.require(markers.length === 0 || !!marker, '3 a snapshot waits for its marker', root, id);
    const pass = { ...job, sinceMs: Math.max(job.sinceMs, marker?.sinceMs ?? NEVER) };
    const heldOf = (path: string): Held => {
      const listed = this.bucket.since(path, pass.sinceMs);
      const versions = new Set(listed.map((it) => (passes(spec, path, it) ? it.content : ABSENT)));
      return { versions, ...this.#fresh(pass) };
    };
    const files = new Map(filesIn(root).map((path) => [path, heldOf(path)]));
    const undone = this.rejected.barredTo(spec).find((it) => isSurelySame(it, { pass, files }));
    this.require(
      !undone || !!spec.stage,
      '3 a rollback stays',
      root,
      `${id} has the files of ${undone?.id}`,
    );
    const repeated = this.snapshotsOf(root).find((it) => isSurelySame(it, { pass, files }));
    const ids = (repeated?.ids ?? new Set<string>()).add(id);
    const snapshot = {
      id,
      root,
      pass,
      by: spec.owner,
      files,
      ids,
      holders: new Set<string>(),
      tags: new Map(spec.tag === undefined ? [] : [[spec.tag, spec.owner ?? '']]),
      current: true,
    };
    this.snapshots.set(id, snapshot);
    return [snapshot, this.#ownSnapshots(spec).length];
  }
}
