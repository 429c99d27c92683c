/**
 * What the whole cluster has handed out of a file: when it was last read, and whether a version was copied. Each
 * peer keeps its part in memory, and is asked only when a hidden version is about to be deleted. A member asks its
 * guests. Times travel as ages, so the clocks of peers need not agree.
 *
 * What a peer cannot know counts as a read: the time before its restart, and all that a member or guest has done
 * before it left. A FUSE mount serves its page cache unseen, so it counts as reading while it follows the
 * changes of a path of which anything was ever handed out.
 *
 * Reads are not tracked by file. A read of any file of the same loaded path counts, and so does a response
 * `304 Not Modified`, but no listing or other lookup. An empty older version always counts as read, because
 * clients copy it without a read.
 *
 * The time of the write is the object's modification time, less two seconds. On `file://`, `cp -p` and
 * `rsync -a` set an earlier time, so earlier reads count too.
 */
import { call, gather, type BoundCalls, type Call } from '../../base/calls/peer-call.ts';
import { within, type Clock } from '../../base/clock.ts';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { PeerId } from '../../base/ids.ts';
import type { ReadPlacement } from '../../base/model/placement.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { mayBeSelected } from '../../cluster/state/records/guests.ts';
import { presentIds } from '../../cluster/state/records/member.ts';
import type { UfsObject } from '../../stores/under-store.ts';
import type { CopiedPart, CopiedParts } from './copied-parts.ts';
import type { Followers } from './followers.ts';

/** Of each peer. A move that copies more hidden versions before it deletes one is refused the first of them. */
const COPY_MAX_COUNT = 100_000;
const CALL_MS = 5000;
/** For threads and guests, so that a member responds in time. */
const INNER_CALL_MS = 3000;

type Version = Pick<UfsObject, 'path' | 'version'>;

export interface Question extends Version {
  /** The snapshot directory of the file. */
  readonly root?: string | undefined;
  /** The mount that asks. It tells of its readers itself. */
  readonly mount?: string | undefined;
  /** As `ShownVersion` has it. */
  readonly maxAgeMs?: number | undefined;
}

/** Of one peer, or of several together. A field that is absent says no, or never. */
export interface HandedOut {
  readonly wasCopied?: boolean;
  /** The peer serves another version, which the ring has no record of. */
  readonly servesOther?: boolean;
  /** It may have given bytes or their places to somebody, at any time. */
  readonly wasUsed?: boolean;
  readonly readAgoMs?: number | undefined;
  /** Since then the peer has seen all reads. */
  readonly blindAgoMs?: number | undefined;
  readonly mountedAgoMs?: number | undefined;
  /** Somebody who may be serving the file has not responded. */
  readonly isPartial?: boolean;
}

/** The rules of `peer-calls.ts` apply. */
export const HAND_OUT_CALLS = {
  ask: call<Question, HandedOut>('hidden.ask', CALL_MS),
  /** Responds with whether the member's guests have the note too. */
  notePart: call<CopiedPart, boolean>('hidden.part', CALL_MS),
};

export interface HandOutsOptions {
  readonly calls: BoundCalls<typeof HAND_OUT_CALLS>;
  readonly state: { readonly current: ClusterState; onChange(listener: () => void): unknown };
  readonly ring: { readPlacement(): Pick<ReadPlacement, 'isReachable'> };
  /** As `GuestHost` has them. Undefined at a guest. */
  readonly guests:
    | {
        readonly lastLeftMs: number;
        list(): readonly { readonly id: PeerId }[];
        silentSince(sinceMs: number): readonly string[];
      }
    | undefined;
  /** As `ReadBook` has them. */
  readonly reads: {
    lastReadOf(file: string, root?: string): number | undefined;
    noteRead(file: string): void;
    collect(): Promise<void>;
  };
  readonly followers: Followers;
  readonly files: { ownVersionOf(path: string, maxAgeMs: number): Promise<string | undefined> };
  readonly parts: CopiedParts;
  /** An earlier process of this peer has served. */
  readonly isRestart: boolean;
  readonly clock: Clock;
}

export class HandOuts {
  readonly #options: HandOutsOptions;
  readonly #copies = new BoundedMap<string, true>(COPY_MAX_COUNT);
  #blindUntilMs: number;

  constructor(options: HandOutsOptions) {
    const { calls, state, parts, clock } = options;
    this.#options = options;
    this.#blindUntilMs = options.isRestart ? clock.nowMs() : -Infinity;
    let { members } = state.current;
    state.onChange(() => {
      const before = members;
      ({ members } = state.current);
      if (members === before) return;
      const present = new Set(presentIds(members));
      if (presentIds(before).some((id) => !present.has(id))) this.#blindUntilMs = clock.nowMs();
    });
    calls.ask.handle(async (question) => {
      const [own, guests] = await Promise.all([
        this.#own(question),
        this.#askGuests(calls.ask, question),
      ]);
      return merged([own, ...guests.responses.values(), { isPartial: guests.failed.length > 0 }]);
    });
    calls.notePart.handle(async (part) => {
      parts.note(part);
      return (await this.#askGuests(calls.notePart, part)).failed.length === 0;
    });
  }

  /** Bytes of the file leave the caches by a way that no reader's count sees. */
  noteRead(file: string): void {
    this.#options.reads.noteRead(file);
  }

  /** All of this version is at another path too. */
  noteCopy(file: Version): void {
    this.#copies.set(keyOf(file), true);
  }

  /** Any peer may get the request that completes the upload. @returns whether all that respond have the note */
  async notePart(part: CopiedPart): Promise<boolean> {
    const { calls, parts } = this.#options;
    parts.note(part);
    const { responses, failed } = await calls.notePart.askAll(this.#members().reachable, part);
    return failed.length === 0 && ![...responses.values()].includes(false);
  }

  /** Never rejects. */
  async ask(question: Question): Promise<HandedOut> {
    const { reachable, count } = this.#members();
    const { responses } = await this.#options.calls.ask.askAll(reachable, question);
    // A guest without a member is in nobody's answer.
    const own = { wasCopied: this.#copies.has(keyOf(question)), isPartial: responses.size < count };
    return merged([own, ...responses.values()]);
  }

  #members(): { readonly reachable: PeerId[]; readonly count: number } {
    const { state, ring } = this.#options;
    const all = presentIds(state.current.members);
    return { reachable: all.filter(ring.readPlacement().isReachable), count: all.length };
  }

  #askGuests<Request, Response>(asked: Call<Request, Response>, request: Request) {
    const ids = this.#options.guests?.list().map(({ id }) => id) ?? [];
    return gather(ids, (id) => asked.ask(id, request, INNER_CALL_MS));
  }

  async #own(question: Question): Promise<HandedOut> {
    const { state, guests, reads, followers, files, clock } = this.#options;
    const { path, version, root, mount, maxAgeMs } = question;
    const own = maxAgeMs === undefined ? undefined : await files.ownVersionOf(path, maxAgeMs);
    const isCollected = await within(
      clock,
      INNER_CALL_MS,
      reads.collect().then(() => true),
    );
    const agoOf = (atMs = -Infinity): number | undefined =>
      atMs === -Infinity ? undefined : clock.nowMs() - atMs;
    const readMs = reads.lastReadOf(path, root);
    const blindAgoMs = agoOf(Math.max(this.#blindUntilMs, guests?.lastLeftMs ?? -Infinity));
    // A guest that is cut off goes on serving its selected files.
    const hasLostGuest =
      mayBeSelected(state.current.guests, path) && (guests?.silentSince(-Infinity).length ?? 0) > 0;
    return {
      wasCopied: this.#copies.has(keyOf(question)),
      servesOther: (own ?? version) !== version,
      wasUsed: readMs !== undefined || blindAgoMs !== undefined,
      readAgoMs: agoOf(readMs),
      blindAgoMs,
      mountedAgoMs: agoOf(followers.lastMsOf(path, mount)),
      isPartial: isCollected !== true || hasLostGuest,
    };
  }
}

function keyOf({ path, version }: Version): string {
  return `${path}\0${version}`;
}

function merged(answers: readonly HandedOut[]): HandedOut {
  const any = (name: 'wasCopied' | 'servesOther' | 'wasUsed' | 'isPartial'): boolean =>
    answers.some((answer) => answer[name] === true);
  const least = (name: 'readAgoMs' | 'blindAgoMs' | 'mountedAgoMs'): number | undefined => {
    const agoMs = Math.min(...answers.map((answer) => answer[name] ?? Infinity));
    return agoMs < Infinity ? agoMs : undefined;
  };
  return {
    wasCopied: any('wasCopied'),
    servesOther: any('servesOther'),
    wasUsed: any('wasUsed'),
    readAgoMs: least('readAgoMs'),
    blindAgoMs: least('blindAgoMs'),
    mountedAgoMs: least('mountedAgoMs'),
    isPartial: any('isPartial'),
  };
}
