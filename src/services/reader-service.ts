/**
 * Gathers the waits of all readers. A FUSE mount reports to a peer while it reads, and once more when it
 * stops. Peers send nothing until somebody asks: then each member asks its guests, once for all who ask at
 * that moment. A mount or guest that falls silent keeps a row, because its readers may be blocked.
 *
 * A principal with paths sees only the reads of these paths, the mounts below them, and the mounts that use
 * its token.
 */
import { call, type BoundCalls } from '../base/calls/peer-call.ts';
import type { Clock } from '../base/clock.ts';
import { BoundedMap } from '../base/collections/bounded-map.ts';
import { SharedResults } from '../base/collections/shared-results.ts';
import type { PeerId } from '../base/ids.ts';
import { entriesOf, isInside, joined, sumOf, type Activity } from '../base/waits/activity.ts';
import type { Need, Reason, Station, StoreFacts, Surroundings } from '../base/waits/cause.ts';
import { byUrgency, headlineOf, type ReaderRow } from '../base/waits/reader-rows.ts';
import type { WaitBook } from '../base/waits/wait-book.ts';
import type { Readers } from '../contract/schemas/readers.ts';
import type { FuseReport } from '../contract/requests.ts';
import { mayUse, textFor, type Principal } from '../read/rights/principal.ts';
import { isAmong } from '../stores/path.ts';
import { rowOf } from '../findings/reader-row.ts';
import type { BehindSnapshots } from './snapshots/behind-snapshots.ts';
import { livePathOf, snapshotPlaceOf } from '../base/model/snapshots/snapshot-path.ts';
import type { Member } from '../cluster/state/records/member.ts';

type Span = 'recent' | 'total';
/** A number stands for the last so many ms. A peer may be much older than a run. */
type Asked = Span | number;
type Ask<Request> = (to: PeerId, request: Request) => Promise<readonly Told[]>;

interface Told extends Station {
  readonly dataEndpoint?: string;
  /** The stores that the peer cannot use. */
  readonly failingStores?: readonly string[];
  /** Those that it lately could not use, and now can. */
  readonly backStores?: readonly string[];
  /** By store: see {@link StoreFacts.setback}. */
  readonly setbacks?: readonly (readonly [store: string, text: string])[];
  /** Some names that its clients have missed in snapshots. */
  readonly lacked?: readonly string[];
  /** Of a FUSE mount: its path, the principal of its token, and the age of its report. */
  readonly fuse?: { readonly path: string; readonly principal: string; readonly ageMs: number };
}

interface Addressed {
  readonly id: PeerId;
  readonly address: string;
  readonly dataEndpoint?: string;
}

/** The rules of `peer-calls.ts` apply. */
export const READER_CALLS = {
  ofMember: call<Span, readonly Told[]>('readers.member', 1500),
  ofGuest: call<Span, readonly Told[]>('readers.guest', 700),
  ofMemberInRun: call<number, readonly Told[]>('readers.memberInRun', 1500),
  ofGuestInRun: call<number, readonly Told[]>('readers.guestInRun', 700),
};

export interface ReaderServiceOptions {
  readonly self: Addressed & { readonly kind: 'member' | 'guest' };
  readonly calls: BoundCalls<typeof READER_CALLS>;
  readonly book: Pick<WaitBook, Span | 'last'>;
  /** Those that are not down. */
  readonly members: () => readonly (Addressed & Pick<Member, 'slow'>)[];
  /** Those that follow this member. */
  readonly guests: () => readonly Addressed[];
  readonly silentGuests: (sinceMs: number) => readonly string[];
  readonly causeOf: (need: Need) => Promise<Reason>;
  readonly limit: StoreFacts['limit'];
  readonly troubles: (
    span: Span,
  ) => Pick<Told, 'failingStores' | 'backStores' | 'setbacks' | 'leftOutBytes' | 'lacked'>;
  readonly behind: Pick<BehindSnapshots, 'judgeOf'>;
  readonly clock: Clock;
}

const SHARED_MS = 500;
/** The figures of a FUSE mount count so long after its last report. */
const SHOWN_MS = 5000;
/** So long a silent mount or guest keeps its row, and a mount stays in the metrics. */
const KEPT_MS = 300_000;
const REPORTS_MAX_CHARS = 4 * 1024 * 1024;

type Kept = FuseReport & {
  readonly principal: string;
  readonly atMs: number;
  readonly charCount: number;
};

/** A principal sees the reads of its own paths. */
export class ReaderService {
  readonly #options: ReaderServiceOptions;
  readonly #shared: SharedResults<readonly Told[]>;
  readonly #reports = new BoundedMap<string, Kept>(REPORTS_MAX_CHARS, {
    weightOf: ({ charCount }) => charCount,
  });

  constructor(options: ReaderServiceOptions) {
    const { calls, guests, silentGuests, clock } = options;
    this.#options = options;
    this.#shared = new SharedResults(clock, 4);
    calls.ofGuest.handle((span) => this.#own(span));
    calls.ofGuestInRun.handle((span) => this.#own(span));
    const withGuests = async (span: Asked): Promise<Told[]> => {
      const ofGuests = await this.#shared.get(`guests ${span}`, SHARED_MS, () =>
        askEach(guests(), 'guest', askerOf(span, calls.ofGuest.ask, calls.ofGuestInRun.ask)),
      );
      const silent = silentGuests(clock.nowMs() - KEPT_MS).map((name): Told => ({
        kind: 'guest',
        name,
        activity: 'silent',
      }));
      return [...this.#own(span), ...ofGuests, ...silent];
    };
    calls.ofMember.handle(withGuests);
    calls.ofMemberInRun.handle(withGuests);
  }

  async view(viewer: Principal): Promise<Readers> {
    const stations = await this.#gather(viewer, 'recent');
    const around = this.#around(stations, viewer);
    const readers = (await Promise.all(stations.map((it) => rowOf(it, around)))).sort(byUrgency);
    return { sentence: headlineOf(readers), readers };
  }

  report(by: Principal, report: FuseReport): void {
    const [atMs, charCount] = [this.#options.clock.nowMs(), JSON.stringify(report).length];
    const kept = { ...report, principal: by.name, atMs, charCount };
    this.#reports.set(`${by.name} ${report.name}`, kept);
  }

  /** The parameters are those of the schema `WaitQuestion`. */
  async explain(viewer: Principal, fuse?: FuseReport, runMs?: number): Promise<ReaderRow> {
    const { self, troubles } = this.#options;
    // The question comes a moment after the run. In whole seconds, the hosts of a job share the responses.
    const asked = runMs === undefined ? 'recent' : 1000 * (Math.round(runMs / 1000) + 1);
    const span = spanOf(asked);
    const inRun = (station: Told): Told =>
      runMs === undefined || typeof station.activity === 'string'
        ? station
        : { ...station, activity: { ...station.activity, spanMs: runMs } };
    const around = this.#around((await this.#gather(viewer, asked)).map(inRun), viewer);
    const station: Told = fuse
      ? {
          kind: 'fuse',
          name: fuse.name,
          activity: fuse[span],
          fuse: { path: fuse.path, principal: viewer.name, ageMs: 0 },
        }
      : {
          kind: self.kind,
          name: self.address,
          activity: seenBy(viewer, this.#activityIn(asked)),
          lacked: troubles(span).lacked ?? [],
        };
    return rowOf(inRun(station), { ...around, isPast: span === 'total' });
  }

  /** The FUSE mounts that have lately reported to this peer. */
  reports(): Kept[] {
    const sinceMs = this.#options.clock.nowMs() - KEPT_MS;
    return [...this.#reports.values()].filter(({ atMs }) => atMs > sinceMs);
  }

  #activityIn(asked: Asked): Activity {
    const { book } = this.#options;
    return typeof asked === 'number' ? book.last(asked) : book[asked]();
  }

  #own(asked: Asked): Told[] {
    const { self, clock, troubles } = this.#options;
    const span = spanOf(asked);
    const mounts = this.reports().map(({ name, path, principal, atMs, ...spans }): Told => {
      const fuse = { path, principal, ageMs: clock.nowMs() - atMs };
      if (isIdle(spans.recent)) return { kind: 'fuse', name, activity: spans.recent, fuse };
      return { kind: 'fuse', name, activity: fuse.ageMs < SHOWN_MS ? spans[span] : 'silent', fuse };
    });
    return [{ ...toldOf(self, self.kind, this.#activityIn(asked)), ...troubles(span) }, ...mounts];
  }

  async #gather(viewer: Principal, span: Asked): Promise<Told[]> {
    const told = await this.#shared.get(String(span), SHARED_MS, () => this.#askMembers(span));
    // A guest or FUSE mount that has changed its peer is told twice. The newest figures count.
    const ageOf = ({ activity, fuse }: Told): number =>
      fuse?.ageMs ?? (typeof activity === 'string' ? KEPT_MS : 0);
    const all = [...told, ...this.#own(span)].sort((a, b) => ageOf(b) - ageOf(a));
    const byName = new Map(all.map((each) => [`${each.fuse?.principal ?? ''} ${each.name}`, each]));
    return [...byName.values()].flatMap((each) => {
      const { fuse, activity } = each;
      if (fuse && isIdle(activity)) return [];
      if (fuse) return fuse.principal === viewer.name || mayUse(viewer, fuse.path) ? each : [];
      return typeof activity === 'string' ? each : { ...each, activity: seenBy(viewer, activity) };
    });
  }

  #askMembers(span: Asked): Promise<Told[]> {
    const { calls, members } = this.#options;
    const ask = askerOf(span, calls.ofMember.askTogether, calls.ofMemberInRun.askTogether);
    return askEach(members(), 'member', ask);
  }

  #around(stations: readonly Told[], viewer: Principal): Surroundings {
    const peers = new Map<string, Told>();
    const bare = (endpoint: string): string => endpoint.replace(/^https?:\/\//, '');
    for (const peer of stations.filter(({ fuse }) => !fuse))
      peers.set(peer.name, peer).set(bare(peer.dataEndpoint ?? peer.name), peer);
    const activities = stations.flatMap(({ fuse, activity }) =>
      fuse || activity === 'silent' ? [] : { ...activity, entries: entriesOf(activity, 'check') },
    );
    const setbacks = stations.flatMap((it) => it.setbacks ?? []);
    const isSeen = (path: string): boolean => mayUse(viewer, path);
    const lacked = [...new Set(stations.flatMap((it) => it.lacked ?? []))].filter(isSeen);
    const judgeLacked = this.#options.behind.judgeOf(viewer, lacked);
    return {
      behindOf: (station) => judgeLacked(lackedBy(station, lacked).filter(isSeen)),
      peerAt: (subject) => peers.get(bare(subject)),
      checks: joined(activities).entries,
      silent: stations.find(({ kind, activity }) => kind === 'member' && activity === 'silent')
        ?.name,
      slow: this.#options.members().flatMap(({ slow, address }) => (slow ? address : [])),
      storeOf: (path) => ({
        failsAt: stations.find(({ failingStores = [] }) => isAmong(failingStores, path))?.name,
        isBack: stations.some(({ backStores = [] }) => isAmong(backStores, path)),
        setback: setbacks.find(([store]) => isAmong([store], path))?.[1],
        limit: this.#options.limit,
      }),
      causeOf: async (need) => {
        if (need.directory === '' || !mayUse(viewer, need.directory)) return undefined;
        const [cause, text, remedy] = await this.#options.causeOf(need);
        return [cause, textFor(viewer, text), remedy];
      },
    };
  }
}

function spanOf(asked: Asked): Span {
  return typeof asked === 'number' ? 'total' : asked;
}

function askerOf(asked: Asked, bySpan: Ask<Span>, inRun: Ask<number>) {
  return (id: PeerId): Promise<readonly Told[]> =>
    typeof asked === 'string' ? bySpan(id, asked) : inRun(id, asked);
}

async function askEach(
  peers: readonly Addressed[],
  kind: Station['kind'],
  ask: (id: PeerId) => Promise<readonly Told[]>,
): Promise<Told[]> {
  const responses = peers.map((peer) => ask(peer.id).catch(() => [toldOf(peer, kind, 'silent')]));
  return (await Promise.all(responses)).flat();
}

/** A FUSE mount tells only where it has missed names. Its peers know which. */
function lackedBy(
  { fuse, activity, lacked = [] }: Told,
  all: readonly string[],
): readonly string[] {
  if (!fuse || activity === 'silent') return lacked;
  const missed = entriesOf(activity, 'lookup').filter(({ amount }) => amount > 0);
  const id = snapshotPlaceOf(fuse.path)?.id;
  return all.filter(
    (path) =>
      missed.some(({ directory }) => isInside(directory, livePathOf(path))) &&
      snapshotPlaceOf(path)?.id === id,
  );
}

function isIdle(activity: Station['activity']): boolean {
  return typeof activity !== 'string' && activity.entries.length === 0;
}

function toldOf(peer: Addressed, kind: Station['kind'], activity: Station['activity']): Told {
  const { address: name, dataEndpoint } = peer;
  return { kind, name, activity, ...(dataEndpoint !== undefined && { dataEndpoint }) };
}

/** Disks serve all paths, and name none. */
function seenBy(viewer: Principal, activity: Activity): Activity {
  if (viewer.paths === undefined) return activity;
  const entries = activity.entries
    .filter(({ kind, path }) => kind === 'disk' || mayUse(viewer, path))
    .map((it) => (it.message ? { ...it, message: textFor(viewer, it.message) } : it));
  const ownMs = sumOf(entriesOf({ ...activity, entries }, 'read'), 'waitMs');
  return { ...activity, entries, waitMs: Math.min(activity.waitMs, ownMs) };
}
