/**
 * The engine with snapshots. It decides which snapshot a path shows, for all doors.
 *
 * - The own path of a snapshot shows exactly its files.
 * - A root shows its current snapshot, but for those of `later-writes.ts`. These are found as any other file.
 * - For a reader that has chosen a snapshot, its root shows that one (`chosen-snapshots.ts`). A door asks for such a
 *   file by its own path. A listing goes on in the snapshot of its page before, or fails if that is gone.
 * - A root in a live store shows the store. Only the listing of its directory `.snapshot` has the own paths.
 * - A listing from above a root has the names of the store, with those of the root in their place.
 * - Each read and listing waits until this peer may serve (`currency.ts`), except in a known own path.
 * - A cut-off peer shows the snapshot that it knows. It does not ask the store, whose version may be unpublished
 *   or rolled back.
 *
 * What is found has the path that was asked for. Its bytes are the segments of the live path in exactly
 * that version, from a cache or from the store.
 */
import { hashOfText } from '../../base/collections/change-marks.ts';
import { RingloadError, type WireError } from '../../base/errors.ts';
import type { ObjectAttributes } from '../../base/model/object-attributes.ts';
import {
  asSeenFrom,
  livePathOf,
  rootOfId,
  SNAPSHOT_DIRECTORY,
  snapshotPathOf,
  snapshotPlaceOf,
  type SnapshotPlace,
} from '../../base/model/snapshots/snapshot-path.ts';
import { chosenPath } from '../../base/model/snapshots/chosen-snapshots.ts';
import { catalogRange, type FileRecord, type ScanRequest } from '../../cache/file-catalog.ts';
import {
  currentOf,
  shownBy,
  snapshotSetAt,
  type SnapshotRecord,
  type SnapshotState,
  type PublishedSet,
} from '../../cluster/state/snapshots/snapshot-record.ts';
import {
  caveatsOf,
  parsedLevel,
  type Caveats,
  type FilePage,
  type FilesRequest,
  type LevelRequest,
  type NameLevel,
  type OfSnapshots,
} from '../engine/door.ts';
import type { Wanted } from '../engine/records/wanted.ts';
import type { MarkedFile } from '../engine/records/store-lookups.ts';
import type { LevelScan } from '../engine/records/level-scan.ts';
import { FileReader, type FileReaderOptions } from '../engine/file-reader.ts';
import { comparePaths, isAtOrBelow } from '../../stores/path.ts';
import type { ListingGap } from '../../stores/under-store.ts';
import { withOwnOrder, levelOf, levelRunOf, storeRunOf, type LevelRun } from './levels.ts';
import { browseChosen, listChosen } from './chosen-listings.ts';
import { LackedNames } from './lacked-names.ts';
import { filledRun, mergeRuns, type Run } from './runs.ts';
import type { SnapshotNames } from './snapshot-names.ts';
import type { LaterWrites, WrittenListing, WrittenReader } from './later-writes.ts';
import { cutOffError, type Currency } from '../../versions/leases/currency.ts';
import type { Loss } from '../engine/range-reader.ts';
import { decide, type Decision, type FileFacts } from '../../versions/decide.ts';
import { resolveSnapshot } from '../../cluster/state/snapshots/snapshot-ids.ts';
import { lackingRightText } from '../../stores/store-versions.ts';
import { isInOrder } from '../engine/permitted-files.ts';
import type { SnapshotSets } from '../../cluster/state/snapshots/snapshot-sets.ts';
import { runsOfSets } from './set-runs.ts';
import { shown } from './shown-records.ts';

export interface SnapshotParts {
  readonly state: () => SnapshotState;
  readonly names: Pick<SnapshotNames, 'get' | 'list'>;
  readonly writes: LaterWrites;
  /** `knownForMs` is positive while the lease covers the steps from one snapshot to another. */
  readonly steps: { readonly knownForMs: () => number };
  readonly currency: Pick<Currency, 'serve' | 'catchUp' | 'isCutOff'>;
  /** Called for each file that the main thread looks up. */
  readonly onFind: () => void;
}

interface ReadWays<T> {
  /** Whether no snapshot concerns the request. */
  readonly isPlain: () => boolean;
  readonly plain: () => Promise<T>;
  readonly withSnapshots: () => Promise<T>;
}

type Listed = OfSnapshots & Pick<ScanRequest, 'after'>;

const NOTHING: NameLevel = { objects: [], groups: [], done: true };

export class SnapshotReader extends FileReader {
  readonly lacked: LackedNames;
  readonly #options: FileReaderOptions;
  readonly #parts: SnapshotParts;
  readonly #written: WrittenReader;
  readonly #knowsSteps = (): boolean => this.#parts.steps.knownForMs() > 0;

  constructor(options: FileReaderOptions, parts: SnapshotParts) {
    super({
      ...options,
      names: {
        browse: (request) => options.names.browse(request),
        ifKnown: (path, read) => options.names.ifKnown(path, read),
        lacks: async (path) => this.#written.isDeleted(path) || options.names.lacks(path),
      },
      // Serving threads would go on with a plain record below a root after a step.
      onFound: (found, learned) => {
        if (!this.#shownSetAt(found.path)) options.onFound(found, learned);
      },
    });
    this.#options = options;
    this.#parts = parts;
    this.lacked = new LackedNames(options.clock);
    this.#written = parts.writes.readerOf(options, {
      find: (path) => super.find(path),
      listRecords: (request) => this.listRecords(request),
      mayTrustCaches: (path) => this.mayTrustCaches(path),
      fileOf: (object) => this.store.fileOf(object),
    });
  }

  override find(path: string, wanted?: Wanted): Promise<MarkedFile> {
    this.#parts.onFind();
    return this.#read(path, {
      isPlain: () => !this.#shownSetAt(path),
      plain: () => super.find(path, wanted),
      withSnapshots: () => this.#find(path),
    });
  }

  /** Only `find` tells the written files below a root from the others. */
  override decisionOf(path: string, record?: FileRecord, more?: FileFacts): Decision {
    const isCovered = this.#shownSetAt(path) !== undefined;
    return super.decisionOf(path, record, isCovered ? { snapshot: 'shown', ...more } : more);
  }

  /** The own path in the snapshot from which a copy takes the file. Undefined: no snapshot shows it. */
  async snapshotPathOfCopy(path: string): Promise<string | undefined> {
    if (snapshotPlaceOf(path)) return path;
    await this.#parts.currency.catchUp();
    const set = this.#shownSetAt(path);
    const snapshot = set && (await this.#steadily(path, () => this.#snapshotOf(path)));
    return snapshot && asSeenFrom(snapshotPathOf(set.root, snapshot.id), path);
  }

  override async explainLoss(loss: Loss): Promise<WireError> {
    const { path, snapshot } = loss.file;
    if (snapshot === undefined) return super.explainLoss(loss);
    // After a step the door finds the file again, in the snapshot that is current then.
    if ((await this.find(path)).snapshot !== snapshot) {
      return { code: 'ufs_changed', message: `${path} has another version` };
    }
    const { lackingRight: right, storeReason } = loss.error.details ?? {};
    const cause =
      typeof right === 'string'
        ? `${lackingRightText(right)}, with which a bucket with versioning gives that version`
        : typeof storeReason === 'string'
          ? `the store refuses that version: ${storeReason}`
          : 'the store does not have that version any more';
    const message = `no reachable peer has all bytes of ${livePathOf(path)} in snapshot ${snapshot}, and ${cause}`;
    return { code: 'snapshot_lost', message };
  }

  override async attributesAtStore(found: MarkedFile): Promise<ObjectAttributes | undefined> {
    if (found.snapshot === undefined) return super.attributesAtStore(found);
    const { mark: _, ...file } = found;
    const attributes = await super.attributesAtStore({ ...file, path: livePathOf(file.path) });
    if (attributes) this.#options.onFound(found, attributes);
    return attributes;
  }

  /** As `list`, and with the current snapshots of live stores at their roots. */
  listPublished(request: FilesRequest): Promise<FilePage> {
    return this.listWith(request, (asked) =>
      this.#listIn(() => this.#parts.state().snapshots, asked),
    );
  }

  /** Whether the current snapshot of its directory has the file. True also if that cannot tell its names. */
  async isPublished(path: string): Promise<boolean> {
    if (!snapshotSetAt(this.#parts.state(), path)) return false;
    return this.listPublished({ root: path, limit: 1 }).then(
      ({ files: [file] }) => file?.path === path && file.snapshot !== undefined,
      () => true,
    );
  }

  /**
   * The current snapshots that the ordinary paths at and below this one show, as reads get them now. One with later
   * writes is left out, because its own path lacks these.
   */
  async shownSnapshots(path: string): Promise<{ root: string; id: string }[]> {
    const { currency, writes } = this.#parts;
    await currency.serve(() => Promise.resolve(), this.#knowsSteps);
    const sets = this.#shownAt(path);
    const own = sets.at(path);
    return (own ? [own] : [...sets.named(catalogRange(path).prefix)])
      .filter((set) => !writes.hasAny(currentOf(set), set.root))
      .map(({ root, current }) => ({ root, id: current }));
  }

  protected override listShown(request: FilesRequest): Promise<FilePage> {
    const list = (asked: FilesRequest) => this.#listIn(() => this.#shownAt(asked.root), asked);
    return listChosen(request, list) ?? list(request);
  }

  #shownAt(path: string): SnapshotSets {
    return this.#options.rules.live.shownAt(path, this.#parts.state().snapshots);
  }

  #shownSetAt(path: string): PublishedSet | undefined {
    return this.#shownAt(path).at(path);
  }

  #listIn(sets: () => SnapshotSets, request: FilesRequest): Promise<FilePage> {
    const { snapshots: _, continues: _id, ...plain } = request;
    const { root } = request;
    return this.#read(root, {
      isPlain: () => !sets().isAround(root),
      plain: () => super.listShown(plain),
      withSnapshots: () => this.#list(sets(), request),
    });
  }

  override browse(request: LevelRequest): Promise<NameLevel | string> {
    const { prefix } = request;
    const directory = prefix.slice(0, prefix.lastIndexOf('/'));
    const chosen = browseChosen(request, directory, (own) => this.browse(own));
    if (chosen) return chosen;
    return this.#read(directory, {
      isPlain: () =>
        !this.#shownAt(directory).named(prefix).next().value && this.#idsFor(request).length === 0,
      plain: () => super.browse(request),
      withSnapshots: () => this.#browse(request, directory),
    });
  }

  /** Only a peer that has caught up knows whether the path has snapshots. */
  #read<T>(path: string, { isPlain, plain, withSnapshots }: ReadWays<T>): Promise<T> {
    const steadily = (): Promise<T> => this.#steadily(path, withSnapshots);
    if (snapshotPlaceOf(path) || !isPlain()) return steadily();
    return this.#parts.currency.serve(() => (isPlain() ? plain() : steadily()));
  }

  /**
   * Reads when the state is current, and again if a snapshot has gone meanwhile: peers may have deleted
   * its records under the read.
   */
  async #steadily<T>(path: string, read: () => Promise<T>): Promise<T> {
    const { state, currency } = this.#parts;
    const place = snapshotPlaceOf(path);
    const live = livePathOf(path);
    const isSteady = (before: SnapshotSets): boolean =>
      state()
        .snapshots.changesSince(before)
        .filter(({ root }) => isAtOrBelow(root, live) || isAtOrBelow(live, root))
        .every((it) => shownBy(it.before).join() === shownBy(it.after).join());
    for (;;) {
      // The files of a snapshot never change, so they need no leader once the snapshot is known.
      if (!place) await currency.serve(() => Promise.resolve(), this.#knowsSteps);
      else if (!this.#known(place)) await currency.catchUp(this.#knowsSteps);
      const before = state().snapshots;
      try {
        const result = await read();
        if (isSteady(before)) return result;
      } catch (thrown) {
        if (isSteady(before)) throw thrown;
      }
    }
  }

  #known({ root, id }: SnapshotPlace): SnapshotRecord | undefined {
    return resolveSnapshot(this.#parts.state().snapshots.get(root), id)?.snapshot;
  }

  /** Another peer may know sooner that the snapshot is gone, and have deleted its records. */
  readonly #failCaughtUp = async (thrown: unknown): Promise<never> => {
    await this.#parts.currency.catchUp(this.#knowsSteps);
    throw thrown;
  };

  async #listNames(snapshot: SnapshotRecord, request: LevelScan): Promise<Run<FileRecord>> {
    const run = await this.#parts.names.list(snapshot, request).catch(this.#failCaughtUp);
    await this.#parts.currency.catchUp(this.#knowsSteps);
    return { ...run, items: run.items.map((record) => shown(record, snapshot)) };
  }

  #snapshotAt(place: SnapshotPlace): SnapshotRecord {
    const snapshot = this.#known(place);
    if (snapshot) return snapshot;
    // It may have been made since.
    if (this.#parts.currency.isCutOff) throw cutOffError();
    throw new RingloadError('snapshot_lost', `snapshot ${place.id} of ${place.root} was removed`);
  }

  /** The snapshot that decides about a file below a root. */
  async #snapshotOf(path: string): Promise<SnapshotRecord | undefined> {
    const { writes } = this.#parts;
    const set = this.#shownSetAt(path);
    const current = set && currentOf(set);
    const snapshot = current && ((await writes.has(current, path)) ? 'overwritten' : 'shown');
    return decide({ snapshot }) === 'snapshot' ? current : undefined;
  }

  async #find(path: string): Promise<MarkedFile> {
    const { names } = this.#parts;
    const { stores, shared, onFound } = this.#options;
    stores.storeOf(path);
    const place = snapshotPlaceOf(path);
    const mark = shared.marks.now(hashOfText(path));
    const snapshot = place ? this.#snapshotAt(place) : await this.#snapshotOf(path);
    if (!snapshot) return super.find(path);
    const record = await names.get(snapshot, place?.livePath ?? path).catch(this.#failCaughtUp);
    const kept = record && shown(record, snapshot);
    if (!kept) {
      this.lacked.note(snapshot.id, path);
      const message = this.#spellingOf(path) ?? `snapshot ${snapshot.id} has no file ${path}`;
      return this.#failCaughtUp(new RingloadError('ufs_not_found', message));
    }
    const found: MarkedFile = {
      ...kept,
      path,
      source: 'catalog',
      mark,
    };
    onFound(found);
    return found;
  }

  /** Undefined unless the path has a tag, a number or `current` in place of an id. */
  #spellingOf(path: string): string | undefined {
    const [, root = '', name = '', rest = ''] = /^(.*)\/\.snapshot\/([^/]+)(.*)$/s.exec(path) ?? [];
    const id = resolveSnapshot(this.#parts.state().snapshots.get(root), name)?.id ?? name;
    if (id === name) return undefined;
    return `${path} does not name the snapshot ${name}: write ${snapshotPathOf(root, id)}${rest}`;
  }

  /** The files of a snapshot at and below one of its own paths, under such paths. */
  async #ownRun(
    place: SnapshotPlace,
    { root, after, limit, level }: LevelScan,
  ): Promise<Run<FileRecord>> {
    const snapshot = this.#snapshotAt(place);
    const own = snapshotPathOf(place.root, place.id);
    const isInside = after !== undefined && after.startsWith(own);
    if (after !== undefined && !isInside && comparePaths(after, own) > 0) return { items: [] };
    const from = isInside ? place.root + after.slice(own.length) : undefined;
    const { items, end } = await this.#listNames(snapshot, {
      root: livePathOf(root),
      after: from,
      limit,
      level: level && { ...level, prefix: place.root + level.prefix.slice(own.length) },
    });
    return {
      items: items.map((record) => ({ ...record, path: asSeenFrom(own, record.path) })),
      end: end && asSeenFrom(own, end),
    };
  }

  /** The snapshot that a listing shows of the set. @throws snapshot_lost */
  #listedOf(set: PublishedSet, { snapshots, continues, after = '' }: Listed): SnapshotRecord {
    const { root } = set;
    const chosen = snapshotPlaceOf(chosenPath(snapshots, root));
    if (chosen) return this.#snapshotAt(chosen);
    if (continues === undefined || rootOfId(continues, after) !== root) return currentOf(set);
    const continued = resolveSnapshot(set, continues)?.snapshot;
    if (continued) return continued;
    if (this.#parts.currency.isCutOff) throw cutOffError();
    const message = `the listing has begun in snapshot ${continues} of ${root}, which was removed since: list again from the start`;
    throw new RingloadError('snapshot_lost', message);
  }

  /** The files that the root of the set shows at and below a path. */
  async #liveRun(
    set: PublishedSet,
    asked: LevelScan,
    written: WrittenListing,
    listed: Listed,
  ): Promise<Run<FileRecord>> {
    const snapshot = this.#listedOf(set, listed);
    const request = isAtOrBelow(set.root, asked.root) ? asked : { ...asked, root: set.root };
    return written.over(snapshot, (scan) => this.#listNames(snapshot, scan), request);
  }

  async #list(sets: SnapshotSets, request: FilesRequest): Promise<FilePage> {
    const { root, limit } = request;
    const place = snapshotPlaceOf(root);
    let unanswered: FilePage['unanswered'];
    const cached = this.#written.listing({ isLoadedOnly: true });
    const { items, end } = await filledRun(async (after) => {
      if (place) return this.#ownRun(place, { root, after, limit });
      const runOf = (set: PublishedSet) =>
        this.#liveRun(set, { root, after, limit }, cached, request);
      const own = sets.at(root);
      if (own) return mergeRuns([await runOf(own)], limit);
      const prefix = root.endsWith('://') ? root : `${root}/`;
      const runs = await runsOfSets(sets, { prefix, delimiter: '', after, limit }, runOf);
      const page = await this.listRecords({ root, after, limit });
      unanswered ??= page.unanswered;
      const others = page.files.filter(({ path }) => !sets.at(path));
      return mergeRuns([{ items: others, end: page.next }, ...runs], limit);
    }, request.after);
    return {
      files: items,
      ...(end !== undefined && { next: end }),
      ...(unanswered && { unanswered }),
    };
  }

  async #browse(request: LevelRequest, directory: string): Promise<NameLevel> {
    const { limit, mount } = request;
    this.#options.stores.storeOf(mount ?? directory);
    const place = snapshotPlaceOf(directory);
    if (place) {
      const run = await levelRunOf((scan) => this.#ownRun(place, scan), request);
      return { ...levelOf(run), walkRoot: snapshotPathOf(place.root, place.id) };
    }
    const sets = this.#shownAt(directory);
    const own = sets.at(directory);
    const written = this.#written.listing(request);
    const gaps: ListingGap[] = [];
    let caveats: Caveats = {};
    for (let next = request; ;) {
      const page = own ? NOTHING : await this.#storeLevel(next);
      if (!isInOrder(page, next)) return withOwnOrder(page, next, sets);
      gaps.push(...(page.gaps ?? []).filter(({ path }) => !sets.at(path)));
      caveats = { ...caveats, ...caveatsOf(page) };
      const asked = next;
      const runs = await runsOfSets(sets, asked, (set) =>
        levelRunOf((scan) => this.#liveRun(set, scan, written, request), asked),
      );
      const ids = { items: this.#idsFor(next) };
      const run = mergeRuns([storeRunOf(page, sets), ...runs, ids], limit);
      const onTop = own && request.delimiter === '' ? written.metAt(directory) : [];
      const last = run.end === undefined ? undefined : sets.at(run.end);
      // The group of a root shows none of its files.
      const isInside = last && run.end !== `${last.root}/`;
      if (run.items.length > 0 || run.end === undefined)
        return {
          ...levelOf(run),
          ...(gaps.length > 0 && { gaps }),
          ...(isInside && { endsIn: this.#listedOf(last, request).id }),
          ...(own && { walkRoot: own.root }),
          ...(onTop.length > 0 && { written: onTop }),
          ...caveats,
        };
      next = { ...request, after: run.end };
    }
  }

  /** The own paths can be listed while the store is down. */
  async #storeLevel(request: LevelRequest): Promise<NameLevel> {
    const browse = async () => parsedLevel(await super.browse(request));
    if (this.#idsFor(request).length === 0) return browse();
    return (await this.reach.ifReachable(request.prefix, browse)) ?? NOTHING;
  }

  /** Only who lists the directory `.snapshot` of a root, one level deep, sees the own paths. */
  #idsFor({ prefix, delimiter, after = '' }: LevelRequest): LevelRun['items'] {
    const end = delimiter === '/' ? prefix.lastIndexOf(SNAPSHOT_DIRECTORY) : -1;
    const set = end > 0 && this.#parts.state().snapshots.get(prefix.slice(0, end));
    if (!set) return [];
    return set.snapshots
      .map(({ id }) => ({ path: `${snapshotPathOf(set.root, id)}/` }))
      .filter(({ path }) => path.startsWith(prefix) && comparePaths(path, after) > 0);
  }
}
