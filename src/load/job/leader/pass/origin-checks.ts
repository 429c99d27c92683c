/**
 * Decides whether a stored file is what its under store has, and what follows from that.
 *
 * A checksum is requested before owners fetch, and combined from those of the segments
 * (`origin-check.ts`). A hash comes with the listing (`hash-checks.ts`). A file that does not match is
 * deleted on all peers and fetched once more; after a second mismatch it fails. Its homes keep a record
 * that marks this version as corrupt, so that no reader fetches the same bytes again. Only a load that
 * finds the file sound replaces the mark.
 *
 * A file of one segment needs no mark unless it is larger than `load.segmentSizeBytes`, because every
 * fetch of it is compared.
 */
import { copiesOf, homesOf } from '../../../../base/model/copies.ts';
import { mismatchOf } from '../../../../stores/table.ts';
import type { WireError } from '../../../../base/errors.ts';
import type { JobId, PeerId } from '../../../../base/ids.ts';
import { CORRUPT, type FileRecord } from '../../../../cache/file-catalog.ts';
import type { ObjectChecksum } from '../../../../stores/object-sums.ts';
import type { UfsObject } from '../../../../stores/under-store.ts';
import type { Placement } from '../../../../base/model/placement.ts';
import type { JobSpec } from '../../spec/spec.ts';
import type { PassFile } from './file-window.ts';
import type { HashChecks } from './hash-checks.ts';
import { OriginCheck } from './origin-check.ts';
import type { RunEffect } from '../run/run-events.ts';
import { otherBytesError } from '../../snapshots/missing-version.ts';

export interface OriginChecksOptions {
  readonly jobId: JobId;
  readonly spec: JobSpec;
  readonly hashes: Pick<HashChecks, 'verdictOn'>;
  readonly placement: () => Placement;
  /** Objects that did not match their checksums in earlier passes. This class adds to the set. */
  readonly corrupt: Set<string>;
  readonly emit: (effect: RunEffect) => void;
  /** Called when the file is sound. False while its homes have the record of another version. */
  readonly isInForce: (file: PassFile) => boolean;
  readonly refetch: (file: PassFile) => void;
  readonly fail: (file: PassFile, error: WireError) => void;
}

export interface ChecksumResponse {
  readonly path: string;
  readonly version: string;
  /** Undefined when the under store has no checksum of the object, or did not respond. */
  readonly found: ObjectChecksum | undefined;
  readonly hasFailed?: boolean;
}

type Finding = Pick<FileRecord, 'comparison' | 'isUncomparable'>;

export class OriginChecks {
  readonly #options: OriginChecksOptions;
  /** Files whose checksum was requested from the under store, by path. */
  readonly #asked = new Map<string, PassFile>();
  /** Files for which peers were told to delete or to record something, by path. */
  readonly #ordered = new Map<string, PassFile>();

  constructor(options: OriginChecksOptions) {
    this.#options = options;
  }

  /**
   * The error of a file that did not match its checksum in an earlier pass and so must not be
   * loaded. Undefined for all others.
   */
  corruptionOf(file: PassFile): WireError | undefined {
    const { corrupt } = this.#options;
    const isCorrupt = corrupt.size > 0 && corrupt.has(nameOf(file.object));
    return isCorrupt ? corruptError(file) : undefined;
  }

  /**
   * Requests the checksum of the object if it is needed. True while the file has to wait for it:
   * owners must know which checksum to compute before they fetch.
   */
  awaitsChecksum(file: PassFile): boolean {
    const { object } = file;
    const isWanted = object.mayHaveChecksum === true && !object.hash && file.unitCount > 1;
    if (!isWanted || file.checksumState !== 'unasked' || file.openedCount > 0) return false;
    this.#asked.set(object.path, file);
    this.#options.emit({ kind: 'ask-checksum', object });
    return true;
  }

  /** @returns the file that was waiting for this checksum. */
  takeChecksum(response: ChecksumResponse): PassFile | undefined {
    const file = this.#asked.get(response.path);
    if (file?.object.version !== response.version) return undefined;
    this.#asked.delete(response.path);
    file.checksumState = response.hasFailed === true ? 'failed' : 'known';
    if (response.found) file.check = new OriginCheck(response.found, file.object.sizeBytes);
    return file;
  }

  /** Called when the whole file is stored. False while it is compared, and when it does not match. */
  isSound(file: PassFile): boolean {
    if (file.orderCount > 0) return false;
    const verdict = this.#options.hashes.verdictOn(file) ?? file.check?.verdict();
    if (verdict === 'pending') return false;
    if (verdict !== 'mismatch') {
      file.isChecked ||= verdict === 'match';
      return this.#options.isInForce(file) && !this.#recordComparison(file);
    }
    // Responses to the file's last tasks must arrive before the file is deleted or starts over.
    if (file.inflightCount > 0) return false;
    // The hash is that of a lock file. The cached bytes may be right for other readers.
    if (this.#options.spec.from && file.object.hash) {
      this.#options.fail(file, otherBytesError(file.object));
      return false;
    }
    this.discard(file);
    if (file.isRefetched) {
      this.#options.corrupt.add(nameOf(file.object));
      this.#options.fail(file, corruptError(file));
    } else {
      file.isRefetched = true;
      if (file.orderCount === 0) this.#options.refetch(file);
    }
    return false;
  }

  /** What the homes do not know yet of a sound file. With it, a later load need not compare the file. */
  #newsOf(file: PassFile): Finding | undefined {
    const { hashCheck, isMarked, recorded } = file;
    const sound = { comparison: hashCheck?.sum.toString() ?? 'sound' };
    const news = hashCheck?.value !== undefined || isMarked ? sound : undefined;
    const isAsked = file.checksumState === 'known';
    const comparison = isAsked && file.whole?.toJSON().digest;
    if (!comparison || recorded.includes(comparison)) return news;
    return file.isChecked ? { comparison } : { ...news, isUncomparable: true };
  }

  /** True if it told any home. */
  #recordComparison(file: PassFile): boolean {
    const news = this.#newsOf(file);
    const { metadataOnly, from } = this.#options.spec;
    if (!news || file.isRecorded || metadataOnly || from) return false;
    file.isRecorded = true;
    const record = this.#recordOf(file, news);
    const homes = file.acknowledged.filter(({ sum }) => sum.hasRecords);
    this.#await(file, homes.length);
    for (const { owner: to } of homes) this.#options.emit({ kind: 'record', to, record });
    return homes.length > 0;
  }

  /** Tells all peers to delete the file: readers may have left copies on any of them. */
  discard(file: PassFile): void {
    const { spec, emit } = this.#options;
    const placement = this.#options.placement();
    const { path, version, sizeBytes } = file.object;
    const { segmentSizeBytes, from } = spec;
    const discarded = {
      path,
      version,
      sizeBytes,
      segmentSizeBytes,
      ...(from && { keepsRecord: true }),
    };
    const ring = placement.ownersOf({ path, index: 0, segmented: true }, placement.memberCount);
    const homes = from ? [] : homesOf(placement, path, spec);
    const peers = new Set<PeerId>(ring.filter((peer) => placement.isReachable(peer)));
    for (const { owner } of file.acknowledged) peers.add(owner);
    const mark = this.#recordOf(file, { comparison: CORRUPT });
    this.#await(file, peers.size);
    for (const to of peers) {
      emit({ kind: 'discard', to, file: homes.includes(to) ? { ...discarded, mark } : discarded });
    }
    file.acknowledged = [];
  }

  #await(file: PassFile, orderCount: number): void {
    file.orderCount = orderCount;
    if (orderCount > 0) this.#ordered.set(file.object.path, file);
  }

  #recordOf({ object }: PassFile, finding: Finding): FileRecord {
    const { path, version, sizeBytes, mtimeMs, linkTarget } = object;
    const { segmentSizeBytes, segmented } = this.#options.spec;
    const layout = { segmentSizeBytes, segmented, ...copiesOf(this.#options.spec) };
    const record = { path, version, sizeBytes, mtimeMs, ...layout, ...finding };
    const loadedBy = this.#options.jobId;
    return { ...record, loadedBy, ...(linkTarget !== undefined && { linkTarget }) };
  }

  /** The file with an outstanding order, if a home has marked it as corrupt. */
  markedFile(path: string): PassFile | undefined {
    const file = this.#ordered.get(path);
    return file?.isMarked === true ? file : undefined;
  }

  /** A peer has carried out its order. @returns the file, once all peers have. */
  takeOrderEnd(path: string): PassFile | undefined {
    const file = this.#ordered.get(path);
    if (!file) return undefined;
    file.orderCount -= 1;
    if (file.orderCount > 0) return undefined;
    this.#ordered.delete(path);
    return file;
  }
}

function nameOf({ path, version }: UfsObject): string {
  return `${version}\0${path}`;
}

function corruptError({ object, check }: PassFile): WireError {
  const sum = object.hash?.algorithm ?? check?.algorithm ?? 'checksum';
  return { code: 'ufs_corrupt', message: mismatchOf(object.path, sum) };
}
