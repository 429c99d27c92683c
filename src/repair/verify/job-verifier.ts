/**
 * Compares the certificate of a job with what is on the disks of all peers now.
 *
 * The files are those that the catalogues know below the job's path, merged in order of paths. The
 * current owners read and check each segment. So the result does not depend on the ring at the time
 * of the verdict, except that peers which stood in for an owner count until that owner has its copies.
 * Segments are checked in windows, about one for each peer at a time. A file that is missing in all
 * catalogues shows up as a difference in the sums; then its name is searched in the listing of the
 * under store.
 *
 * Invariant: only copies that were just read and found sound are included in the sums.
 *
 * Files whose record a later job wrote are set apart. They count only if the certificate has more files
 * than the others make up.
 *
 * A job whose snapshot stays is checked by the records of that snapshot, because frees and later loads change the plain ones.
 */
import {
  copiesOf,
  homesOf,
  ownersOfCopies,
  selectionText,
  type Copies,
} from '../../base/model/copies.ts';
import type { Clock } from '../../base/clock.ts';
import { toRingloadError } from '../../base/errors.ts';
import type { Epoch, JobId, PeerId } from '../../base/ids.ts';
import { holdersOf, ownersWithout, type RingOwners } from '../../base/model/stand-ins.ts';
import { isInPart } from '../../base/model/part.ts';
import { isSameContent, nameOf, type FileRecord } from '../../cache/file-catalog.ts';
import { newestRecord, type JobOrder } from '../../versions/record-order.ts';
import type { UfsObject } from '../../stores/under-store.ts';
import {
  checkSegments,
  CheckedSegment,
  type FileGroup,
  restoreSegments,
} from './checked-segment.ts';
import { DifferenceLog, isSameSums } from './difference-log.ts';
import { MergedCatalogue, type KnownFile } from './merged-catalogue.ts';
import type { DifferenceKind, VerifyEvent, VerifyProgress, VerifyReport } from './verify-report.ts';
import type { CopySums } from '../../base/model/reports/copy-sums.ts';
import type { VerifyNetwork, VerifyPlacement } from './verify-network.ts';
import { checkRecords, type CheckedRecord } from './checked-record.ts';

/** Maximum number of segments, and of their bytes, that are checked together. */
const WINDOW_MAX_COUNT = 1000;
const WINDOW_MAX_BYTES = 256 * 1024 * 1024;
const OPEN_WINDOW_MAX_COUNT = 32;
/** Files of later jobs that are named. */
const LATER_MAX_COUNT = 256;
const PROGRESS_INTERVAL_MS = 500;

/** The data about a job that its verification needs. */
export interface VerifiedJob extends Copies {
  readonly id: JobId;
  /** The path that the report shows. */
  readonly path: string;
  /** Roots of the job's files in the catalogues, sorted, none below another. */
  readonly roots: readonly string[];
  /** Of the job's snapshot, if that stays. */
  readonly space?: string | undefined;
  readonly metadataOnly: boolean;
  /** Absent: the job has loaded all segments. */
  readonly part?: number | undefined;
  readonly segmentSizeBytes: number;
  readonly segmented: boolean;
  /** Whether a file below the roots belongs to the job: it was requested and passes the filters. */
  readonly accepts: (file: Pick<FileRecord, 'path' | 'sizeBytes' | 'mtimeMs'>) => boolean;
  /** Wall-clock milliseconds since 1970. Later objects do not belong to the job. */
  readonly endedAtMs: number;
  /** Of all copies; with selected peers, which come and go, of one copy. */
  readonly certified: CopySums;
  /** The epoch of the verdict, and the peers whose copies it has counted. */
  readonly verdict: { readonly epoch: number; readonly holders: readonly PeerId[] };
  /** What the stores of the job cannot promise, such as whole listings. Default: nothing. */
  readonly caveats?: readonly string[];
}

export interface VerifierOptions {
  readonly job: VerifiedJob;
  readonly network: VerifyNetwork;
  readonly placement: VerifyPlacement;
  readonly currentEpoch: () => Epoch;
  /** Lists the job's files as the under store has them now, in order of paths. */
  readonly list: (signal: AbortSignal) => AsyncIterable<UfsObject>;
  readonly jobOrder: JobOrder;
  readonly clock: Clock;
  readonly repair: boolean;
}

export class JobVerifier {
  readonly #options: VerifierOptions;
  readonly #catalogue: MergedCatalogue;
  /** The owners, with stand-ins for those that the verdict did without and that are unreachable. */
  readonly #owners: RingOwners;
  /** With stand-ins also for those that respond. Absent: the verdict did without none of these. */
  readonly #certifiedOwners: RingOwners | undefined;
  /** Files that this job loaded or found resident. */
  readonly #jobFiles: FileGroup = { findings: new DifferenceLog(), fileCount: 0 };
  /** Files whose record was written by a later job. They may be new, or loaded again. */
  readonly #laterFiles: FileGroup & { readonly paths: string[] } = {
    findings: new DifferenceLog(),
    fileCount: 0,
    paths: [],
  };
  readonly #notes: string[] = [];
  readonly #records: CheckedRecord[] = [];
  #window: CheckedSegment[] = [];
  #windowBytes = 0;
  /** The windows that are being checked, the oldest first. */
  readonly #open: Promise<readonly CheckedSegment[]>[] = [];
  #copyCount = 0;
  #checkedBytes = 0;
  #progressSentMs = -Infinity;
  #fullPeers: readonly PeerId[] | undefined;

  constructor(options: VerifierOptions) {
    const { job, network, placement } = options;
    this.#options = options;
    this.#catalogue = new MergedCatalogue(namesOf(job), network, placement);
    const holders = new Set(job.verdict.holders);
    const missed = placement.members.filter((id) => placement.isOnRing(id) && !holders.has(id));
    const away = missed.filter((peer) => !placement.isReachable(peer));
    this.#owners = ownersWithout(placement, new Set(away));
    // Under another ring, a peer without certified copies may have joined since.
    const isAnyBack = job.verdict.epoch === placement.epoch && missed.length > away.length;
    this.#certifiedOwners = isAnyBack ? ownersWithout(placement, new Set(missed)) : undefined;
  }

  async *run(signal: AbortSignal): AsyncGenerator<VerifyEvent> {
    for await (const file of this.#catalogue.files()) yield* this.#takeFile(file, signal);
    yield* this.#checkWindow(signal, 0);
    if (this.#missesFiles()) yield* this.#lookForLost(signal);
    yield { report: this.#report() };
  }

  get #progress(): VerifyProgress {
    return {
      fileCount: this.#jobFiles.fileCount + this.#laterFiles.fileCount,
      copyCount: this.#copyCount,
      bytes: this.#checkedBytes,
      differenceCount:
        this.#jobFiles.findings.differenceCount + this.#laterFiles.findings.differenceCount,
    };
  }

  async *#takeFile(file: KnownFile, signal: AbortSignal): AsyncGenerator<VerifyEvent> {
    const { jobOrder, job } = this.#options;
    const record = newestRecord(file.records.values(), jobOrder);
    if (!record || !job.accepts(record)) return;
    const scope = this.#scopeOf(record);
    scope.fileCount += 1;
    this.#takeRecord(file, record, scope);
    yield* this.#takeSegments(record, scope, signal);
  }

  #scopeOf({ path, loadedBy }: FileRecord): FileGroup {
    const { jobOrder, job } = this.#options;
    if (job.space !== undefined || loadedBy === undefined || loadedBy === job.id)
      return this.#jobFiles;
    const order = jobOrder(loadedBy);
    const ownOrder = jobOrder(job.id);
    if (order === undefined || ownOrder === undefined || order < ownOrder) return this.#jobFiles;
    if (this.#laterFiles.paths.length < LATER_MAX_COUNT) this.#laterFiles.paths.push(path);
    return this.#laterFiles;
  }

  #takeRecord(file: KnownFile, record: FileRecord, scope: FileGroup): void {
    const { job } = this.#options;
    const { path } = record;
    const homes = this.#homesOf(file, record);
    this.#records.push({ file, record, homes, findings: scope.findings });
    for (let rank = homes.length; rank < job.replicaCount; rank += 1) {
      scope.findings.differ({ path, kind: 'missing', message: TOO_FEW_PEERS });
    }
  }

  #homesOf({ records }: KnownFile, record: FileRecord): readonly PeerId[] {
    const { job } = this.#options;
    const homes = homesOf(this.#owners, record.path, job);
    if (!this.#certifiedOwners) return homes;
    const certified = homesOf(this.#certifiedOwners, record.path, job);
    return holdersAmong(homes, certified, (peer) => {
      const known = records.get(peer);
      return known ? (isSameContent(known, record) ? 'sound' : 'other-version') : 'missing';
    });
  }

  /** How often something counts in the sums. With selected peers: once, if all its copies are sound. */
  #summed(soundCount: number, owners: readonly PeerId[]): number {
    return this.#options.job.on ? Number(soundCount === owners.length) : soundCount;
  }

  /** Records of each file in the certified sums. */
  get #certifiedCopyCount(): number {
    const { on, replicaCount } = this.#options.job;
    return on ? 1 : replicaCount;
  }

  async *#takeSegments(
    record: FileRecord,
    scope: FileGroup,
    signal: AbortSignal,
  ): AsyncGenerator<VerifyEvent> {
    const { job } = this.#options;
    if (this.#records.length >= WINDOW_MAX_COUNT) yield* this.#checkWindow(signal);
    if (job.metadataOnly) return;
    const { path, segmented, sizeBytes, segmentSizeBytes } = record;
    for (let index = 0; index * segmentSizeBytes < sizeBytes; index += 1) {
      if (!isInPart({ path, part: job.part }, index)) continue;
      const owners = ownersOfCopies(this.#owners, { path, index, segmented }, job);
      const segment = new CheckedSegment(record, index, owners, scope);
      this.#window.push(segment);
      this.#windowBytes += segment.lengthBytes;
      for (let rank = owners.length; rank < job.replicaCount; rank += 1) {
        scope.findings.differ({ path, segment: index, kind: 'missing', message: TOO_FEW_PEERS });
      }
      const isFull =
        this.#window.length >= WINDOW_MAX_COUNT || this.#windowBytes >= WINDOW_MAX_BYTES;
      if (isFull) yield* this.#checkWindow(signal);
    }
  }

  /** @param openMaxCount so many windows may still be under way afterwards */
  async *#checkWindow(
    signal: AbortSignal,
    openMaxCount = Math.min(this.#options.placement.members.length, OPEN_WINDOW_MAX_COUNT),
  ): AsyncGenerator<VerifyEvent> {
    const segments = this.#window;
    this.#window = [];
    this.#windowBytes = 0;
    signal.throwIfAborted();
    await checkRecords(this.#records.splice(0), {
      ...this.#options,
      unread: this.#catalogue.unread,
      summed: (soundCount, homes) => this.#summed(soundCount, homes),
    });
    const checking = this.#check(segments, signal);
    // Its error is thrown when its turn comes.
    checking.catch(() => undefined);
    this.#open.push(checking);
    yield* this.#settle(openMaxCount);
  }

  async #check(
    segments: readonly CheckedSegment[],
    signal: AbortSignal,
  ): Promise<readonly CheckedSegment[]> {
    const { network, placement, repair } = this.#options;
    await checkSegments(segments, network, placement);
    await this.#checkStandIns(segments);
    await this.#checkCertifiedOwners(segments);
    if (repair) await restoreSegments(segments, network, placement, signal);
    return segments;
  }

  async *#settle(openMaxCount: number): AsyncGenerator<VerifyEvent> {
    const { clock } = this.#options;
    while (this.#open.length > openMaxCount) {
      for (const segment of (await this.#open.shift()) ?? []) {
        segment.settle((soundCount) => this.#summed(soundCount, segment.owners));
        this.#copyCount += segment.owners.length;
        this.#checkedBytes += segment.soundCount * segment.lengthBytes;
      }
      if (clock.nowMs() - this.#progressSentMs < PROGRESS_INTERVAL_MS) continue;
      this.#progressSentMs = clock.nowMs();
      yield { progress: this.#progress };
    }
  }

  /** Where an owner with a full disk lacks a segment, the peer that stands in for it has to hold it. */
  async #checkStandIns(segments: readonly CheckedSegment[]): Promise<void> {
    const { network, placement, job } = this.#options;
    let open = segments.filter((segment) => segment.owners.some((peer) => segment.isLacking(peer)));
    if (open.length === 0) return;
    const full = (this.#fullPeers ??= await network.fullPeers());
    while (open.length > 0) {
      open = open.filter((segment) => {
        const { record, index, owners, copies } = segment;
        const place = { path: record.path, index, segmented: record.segmented };
        const lacksRoom = (peer: PeerId): boolean =>
          full.includes(peer) && copies.get(peer)?.state === 'missing';
        segment.owners = holdersOf(this.#owners, place, job, lacksRoom);
        return segment.owners.some((peer) => !owners.includes(peer));
      });
      await checkSegments(open, network, placement);
    }
  }

  /** Where an owner that the verdict did without lacks a segment, asks those that stood in for it. */
  async #checkCertifiedOwners(segments: readonly CheckedSegment[]): Promise<void> {
    const { network, placement, job } = this.#options;
    const ring = this.#certifiedOwners;
    if (!ring) return;
    const open = segments.filter((segment) => segment.soundCount < segment.owners.length);
    const present = new Map(open.map((segment) => [segment, segment.owners]));
    for (const segment of open) {
      const { path, segmented } = segment.record;
      segment.owners = ownersOfCopies(ring, { path, index: segment.index, segmented }, job);
    }
    await checkSegments(open, network, placement);
    for (const [segment, owners] of present) {
      const stateAt = (peer: PeerId) => segment.copies.get(peer)?.state ?? 'unreachable';
      segment.owners = holdersAmong(owners, segment.owners, stateAt);
    }
  }

  /** Whether the certificate counts more files than the catalogues have. */
  #missesFiles(): boolean {
    return (
      this.#progress.fileCount * this.#certifiedCopyCount < this.#options.job.certified.recordCount
    );
  }

  /** Finds the files that the store lists, that no catalogue has, and that are older than the end of the job. */
  async *#lookForLost(signal: AbortSignal): AsyncGenerator<VerifyEvent> {
    const { job, network, placement, list } = this.#options;
    const catalogue = new MergedCatalogue(namesOf(job), network, placement);
    try {
      for await (const { known, object } of catalogue.beside(list(signal))) {
        if (known || !object || object.mtimeMs > job.endedAtMs || !job.accepts(object)) continue;
        const { segmentSizeBytes, segmented, id: loadedBy, space } = job;
        const { hash: _, ...file } = object;
        const record = {
          ...file,
          segmentSizeBytes,
          segmented,
          ...copiesOf(job),
          loadedBy,
          ...(space && { space }),
        };
        this.#jobFiles.fileCount += 1;
        this.#takeRecord({ path: record.path, records: new Map() }, record, this.#jobFiles);
        yield* this.#takeSegments(record, this.#jobFiles, signal);
      }
      yield* this.#checkWindow(signal, 0);
    } catch (thrown) {
      signal.throwIfAborted();
      yield* this.#settle(0);
      const { message } = toRingloadError(thrown);
      this.#notes.push(
        `names of files that are missing on all peers could not be found: ${message}`,
      );
    }
  }

  #report(): VerifyReport {
    const { job, placement, currentEpoch } = this.#options;
    const { certified, on = [] } = job;
    const total = this.#jobFiles.findings;
    const isLaterPart =
      this.#jobFiles.fileCount * this.#certifiedCopyCount !== certified.recordCount;
    if (this.#laterFiles.fileCount > 0 && isLaterPart) {
      total.addAll(this.#laterFiles.findings);
      if (!isSameSums(total.sums(), certified)) this.#blameLater(total);
    }
    for (const peer of this.#catalogue.unread) {
      if (!placement.isOnRing(peer)) continue;
      this.#notes.push(`peer ${peer} does not answer: its copies are not counted`);
    }
    const found = total.sums();
    const ringChanged = currentEpoch() !== placement.epoch;
    if (ringChanged) this.#notes.push('the ring changed during the verification: verify again');
    if (found.recordCount < certified.recordCount && total.differenceCount === 0) {
      const { caveats = [] } = job;
      const where = caveats.length > 0 ? 'the listing of the under store' : 'the under store';
      this.#notes.push(
        `files that the job has loaded are missing on all peers and in ${where}`,
        ...caveats,
      );
    }
    const unmatched = on.filter((selector) => !placement.selected?.([selector]).length);
    for (const each of unmatched) this.#notes.push(`on ${each}: no live peer has this label`);
    if (job.on)
      this.#notes.push(`the sums are of one copy; it was checked on ${selectionText(on)}`);
    const isRepaired = total.differenceCount === total.repaired.fromPeer + total.repaired.fromUfs;
    return {
      jobId: job.id,
      path: job.path,
      equal: isSameSums(found, certified) && isRepaired && !ringChanged && unmatched.length === 0,
      epoch: placement.epoch,
      ringChanged,
      certified,
      found,
      checked: { ...this.#progress, differenceCount: total.differenceCount },
      counts: total.counts,
      repaired: total.repaired,
      differences: total.differences,
      notes: this.#notes,
    };
  }

  /** Reports files that later jobs loaded again as differences: they are not what was certified. */
  #blameLater(total: DifferenceLog): void {
    for (const path of this.#laterFiles.paths) {
      total.differ({ path, kind: 'other-version', message: 'a later job loaded this file again' });
    }
    const restCount = this.#laterFiles.fileCount - this.#laterFiles.paths.length;
    if (restCount > 0)
      this.#notes.push(`${String(restCount)} more files were loaded again by later jobs`);
  }
}

/** Those under which the catalogues have the job's records. */
function namesOf({ roots, space }: VerifiedJob): readonly string[] {
  return space === undefined ? roots : roots.map((path) => nameOf({ path, space }));
}

/** The certified holders if they have all copies and the owners merely lack some; else the owners. */
function holdersAmong(
  owners: readonly PeerId[],
  certified: readonly PeerId[],
  stateAt: (peer: PeerId) => DifferenceKind | 'sound',
): readonly PeerId[] {
  const isWhole =
    certified.length === owners.length && certified.every((peer) => stateAt(peer) === 'sound');
  const faults = owners.map(stateAt).filter((state) => state !== 'sound');
  const isLacking = faults.length > 0 && faults.every((state) => state === 'missing');
  return isWhole && isLacking ? certified : owners;
}

const TOO_FEW_PEERS = 'the ring has fewer peers than the job wants copies';
