/**
 * A witness's part in finding and restoring lost names, one page for each request.
 *
 * A file comes back if its home lacks the record, no change has outdated the record, and the store has that
 * version. If the store has replaced the version, the record must also be the last one that was loaded,
 * because a bucket with versioning would deliver an outdated version just as well.
 */
import { groupBy } from '../../base/collections/group-by.ts';
import type { PeerId } from '../../base/ids.ts';
import { forEachAtOnce } from '../../base/limits/work-limit.ts';
import { homesOf } from '../../base/model/copies.ts';
import {
  nameOf,
  WITNESS_SPACE,
  type FileRecord,
  type Span,
  type WitnessedRecord,
} from '../../cache/file-catalog.ts';
import { recordsIn } from '../../cache/sums/shelves.ts';
import { nameAfter } from '../../cache/sums/spans.ts';
import type { RulesInForce } from '../../cluster/state/rule-book.ts';
import { isAtOrBelow } from '../../stores/path.ts';
import type { ChangesInForce } from '../../versions/changes-in-force.ts';
import { handToHomes, type WitnessesOptions } from '../../versions/loads/witnesses.ts';
import { mayBeLoadedAfter } from './later-passes.ts';
import type { Testimony } from './name-verdict.ts';

export interface WitnessedNamesOptions extends Pick<
  WitnessesOptions,
  'catalog' | 'calls' | 'ring' | 'state'
> {
  readonly changes: Pick<ChangesInForce, 'doubts' | 'isOvertaken' | 'loadMarks'>;
  readonly rules: Pick<RulesInForce, 'expires'>;
  /** Undefined: the store has no such file. */
  readonly versionAtStore: (path: string) => Promise<string | undefined>;
  /** Whether the store still gives a version that it has replaced. */
  readonly givesVersion: (record: FileRecord) => Promise<boolean>;
}

/** What the leader knows of the loss. */
export interface LossFacts {
  /** The members whose names may be missing. */
  readonly missed: readonly PeerId[];
  /**
   * The witnesses surely have the last loaded version if its owner is in `sure`, or its number is at least
   * `surePass`.
   */
  readonly sure: readonly PeerId[];
  readonly surePass?: number | undefined;
  /** The witnesses have the records of all passes before this one. */
  readonly unwitnessedFrom?: number | undefined;
  /** Nothing is missing below these paths. */
  readonly renewed: readonly string[];
}

export interface WitnessedPage {
  readonly root: string;
  readonly span: Span;
  readonly takes: (record: FileRecord) => boolean;
  readonly facts: LossFacts | undefined;
}

/** A witnessed record, in the form in which its owner had it. */
interface Lost {
  readonly record: FileRecord;
  readonly heldAt: PeerId;
}

const PAGE_COUNT = 1000;
const LOOKUPS_AT_ONCE = 32;

const named = (path: string): string => nameOf({ path, space: WITNESS_SPACE });

/**
 * Counts the lost records of one page, without asking the store. `next` is the path at which the next page
 * begins.
 */
export async function testify(
  options: WitnessedNamesOptions,
  page: WitnessedPage,
): Promise<{ readonly next: string; readonly testimony: Testimony }> {
  const { next, lost } = await lostIn(options, page);
  const missed = page.facts ? lost.filter((it) => isMissed(options, page, it)) : [];
  const sure = missed.filter(({ record }) => !options.changes.doubts(record));
  const isUnsure = sure.length < missed.length;
  return { next, testimony: { lostCount: sure.length, example: sure[0]?.record.path, isUnsure } };
}

/**
 * Sends the homes the records of one page that they lack. `gone` is a file whose loaded version the store no
 * longer gives.
 * @param asLoaded adds the fields that a witness does not know
 */
export async function bringBack(
  options: WitnessedNamesOptions,
  page: WitnessedPage,
  asLoaded: (record: FileRecord) => FileRecord,
): Promise<{ readonly next: string; readonly gone: string | undefined }> {
  const { catalog, changes, rules, state, versionAtStore, givesVersion } = options;
  const afterChange = state.current.changes.last;
  const { next, lost } = await lostIn(options, page);
  const [found, replaced]: [FileRecord[], FileRecord[]] = [[], []];
  let gone: string | undefined;
  await forEachAtOnce(lost, LOOKUPS_AT_ONCE, async (each) => {
    const { record } = each;
    const version = await versionAtStore(record.path);
    if (version === record.version) found.push(record);
    else if (changes.doubts(record) || !isMissed(options, page, each)) return;
    else if (version !== undefined && isSure(options, page, each) && !rules.expires(record.path))
      replaced.push(record);
    else gone ??= record.path;
  });
  await forEachAtOnce(await newestAmong(options, replaced), LOOKUPS_AT_ONCE, async (record) => {
    if (await givesVersion(record)) found.push(record);
    else gone ??= record.path;
  });
  // A free may have run meanwhile and left the state again. It has then deleted the witnessed records, so
  // read them once more.
  const left = await catalog.getAll(found.map(({ path }) => named(path)));
  await handToHomes(
    options,
    found.flatMap((it, at) => (left[at] ? { ...asLoaded(it), afterChange } : [])),
  );
  return { next, gone };
}

/** The records of a page that their homes lack, and that no change has overtaken. */
async function lostIn(
  { catalog, calls, changes, ring }: WitnessedNamesOptions,
  { root, span, takes, facts }: WitnessedPage,
): Promise<{ readonly next: string; readonly lost: readonly Lost[] }> {
  const names = { from: named(span.from), to: named(span.to) };
  const page = await recordsIn((it) => catalog.scan(it), named(root), names, PAGE_COUNT);
  const placement = ring.readPlacement();
  const taken = (page as WitnessedRecord[])
    .map(({ space: _, isSwept: _swept, heldAt, ...record }) => ({ record, heldAt }))
    .filter(({ record }) => takes(record) && !changes.isOvertaken(record));
  const byHome = groupBy(taken, ({ record, heldAt }) =>
    homesOf(placement, record.path, record)
      .slice(0, 1)
      .filter((home) => home !== heldAt || facts?.missed.includes(home)),
  );
  const lost: Lost[] = [];
  for (const [home, own] of byHome) {
    const known = await calls.records.ask(
      home,
      own.map(({ record }) => record.path),
    );
    const paths = new Set(known.flatMap((it) => (it.loadedBy ? it.path : [])));
    lost.push(...own.filter(({ record }) => !paths.has(record.path)));
  }
  const last = page[PAGE_COUNT - 1];
  return { next: last ? nameAfter(last.path) : span.to, lost };
}

/**
 * Whether the file counts as lost. It does not if a later load has covered it without its owner, because that
 * load would have made a record if the store had the file.
 */
function isMissed(
  { changes, state }: WitnessedNamesOptions,
  { facts }: WitnessedPage,
  { record, heldAt }: Lost,
): boolean {
  return (
    facts?.missed.includes(heldAt) !== false &&
    !facts?.renewed.some((root) => isAtOrBelow(root, record.path)) &&
    !changes.loadMarks.isPassedOver(state.current, heldAt, record)
  );
}

/** Whether the record is the last one that was loaded. */
function isSure(
  { changes, state }: WitnessedNamesOptions,
  { facts }: WitnessedPage,
  { record: { path, loadNumber = 0 }, heldAt }: Lost,
): boolean {
  if (!facts) return false;
  const { sure, surePass = Infinity, unwitnessedFrom = 0 } = facts;
  const knownPass = Math.max(loadNumber, unwitnessedFrom - 1);
  return (
    sure.includes(heldAt) ||
    loadNumber >= surePass ||
    (loadNumber > 0 && !mayBeLoadedAfter(state.current, changes.loadMarks, path, knownPass))
  );
}

/**
 * Keeps the records of which no member has witnessed a newer one. That can happen because a former witness
 * keeps its old records.
 * @throws if a member fails
 */
async function newestAmong(
  { calls, ring }: WitnessedNamesOptions,
  records: readonly FileRecord[],
): Promise<readonly FileRecord[]> {
  if (records.length === 0) return records;
  const { members, isReachable } = ring.readPlacement();
  const names = records.map(({ path }) => named(path));
  const all = await Promise.all(
    members.filter(isReachable).map((it) => calls.records.ask(it, names)),
  );
  const byPath = Map.groupBy(all.flat(), ({ path }) => path);
  return records.filter(({ path, loadNumber = 0 }) =>
    byPath.get(path)?.every((other) => (other.loadNumber ?? 0) <= loadNumber),
  );
}
