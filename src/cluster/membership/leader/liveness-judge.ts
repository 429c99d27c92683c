/**
 * Which members are alive, as the leader judges from its links. A pure calculation: it takes times and
 * gives commands.
 *
 * The silence of a member is counted from its last frame or from the start of this leadership, whichever
 * was later, so a new leader gives every member the full time. Time in which the leader's own process stood
 * still does not count: it could not hear any member meanwhile. It has to call `noteStall` before it judges.
 * The grace of a link delays a worse verdict, and never leads to a better one.
 *
 * Where hosts come and go, no leader may last as long as that time. So earlier silence counts too where it is
 * certain: a member has ended in order, or an earlier leader has found it suspect. Before a member goes down,
 * each leader still listens for the time after which a member is suspect.
 */
import type { PeerId } from '../../../base/ids.ts';
import type { Stall } from '../../../base/stall-watch.ts';
import type { CommandOf } from '../../state/commands.ts';
import type { Member } from '../../state/records/member.ts';

export interface LivenessLimits {
  readonly suspectAfterMs: number;
  /** Silence after which the ring gives the member's keys to other members. */
  readonly downAfterMs: number;
}

/** A member that was silent through more stalls than this gets no credit for the older ones. */
const STALL_MAX_COUNT = 64;

interface Suspicion {
  /** `stateSinceMs` of the member, which tells one verdict from the next. */
  readonly verdictMs: number;
  /** When this peer first saw the verdict. */
  readonly seenMs: number;
}

export class LivenessJudge {
  readonly #limits: LivenessLimits;
  readonly #self: PeerId;
  #sinceMs = 0;
  #stalls: readonly Stall[] = [];
  #members: ReadonlyMap<PeerId, Member> | undefined;
  #suspicions = new Map<PeerId, Suspicion>();

  constructor(self: PeerId, limits: LivenessLimits) {
    this.#self = self;
    this.#limits = limits;
  }

  /** Counts silence from now on only. */
  restart(nowMs: number): void {
    this.#sinceMs = nowMs;
    this.#stalls = [];
  }

  /** Takes each new state, whichever peer leads. */
  follow(members: ReadonlyMap<PeerId, Member>, nowMs: number): void {
    if (members === this.#members) return;
    this.#members = members;
    const before = this.#suspicions;
    this.#suspicions = new Map();
    for (const { id, state, stateSinceMs: verdictMs } of members.values()) {
      if (state !== 'suspect') continue;
      const known = before.get(id);
      this.#suspicions.set(
        id,
        known?.verdictMs === verdictMs ? known : { verdictMs, seenMs: nowMs },
      );
    }
  }

  noteStall(stall: Stall): void {
    this.#stalls = [...this.#stalls, stall].slice(-STALL_MAX_COUNT);
  }

  /** Milliseconds for which the member has been silent; 0 for the leader itself. */
  silenceMs(member: PeerId, lastHeardMs: number | undefined, nowMs: number): number {
    if (member === this.#self) return 0;
    const fromMs = Math.max(this.#sinceMs, lastHeardMs ?? this.#sinceMs);
    let silentMs = nowMs - fromMs;
    for (const { endMs, lengthMs } of this.#stalls) {
      if (endMs > fromMs) silentMs -= Math.min(lengthMs, endMs - fromMs);
    }
    return silentMs;
  }

  /**
   * A command for each member whose state in the cluster has to change.
   * @param hasEnded the member has said that it stops, and its link is closed
   */
  judge(
    members: Iterable<Member>,
    lastHeardMs: (peer: PeerId) => number | undefined,
    now: { readonly nowMs: number; readonly wallMs: number },
    graceMs: (peer: PeerId) => number = () => 0,
    hasEnded: (peer: PeerId) => boolean = () => false,
  ): CommandOf<'member.judge'>[] {
    const commands: CommandOf<'member.judge'>[] = [];
    for (const member of members) {
      const verdict = this.#verdictOn(
        member,
        lastHeardMs(member.id),
        now.nowMs,
        graceMs(member.id),
        hasEnded(member.id),
      );
      if (verdict === undefined || verdict === member.state) continue;
      const { id, generation } = member;
      commands.push({ kind: 'member.judge', id, generation, verdict, atMs: now.wallMs });
    }
    return commands;
  }

  #verdictOn(
    member: Member,
    heardMs: number | undefined,
    nowMs: number,
    graceMs: number,
    hasEnded: boolean,
  ): 'up' | 'suspect' | 'down' | undefined {
    const { state } = member;
    if (state !== 'up' && state !== 'suspect' && state !== 'down') return undefined;
    const silentMs = this.silenceMs(member.id, heardMs, nowMs);
    const { suspectAfterMs, downAfterMs } = this.#limits;
    const allMs = silentMs + this.#earlierSilenceMs(member.id, heardMs, hasEnded);
    const isOverdue = allMs >= downAfterMs + graceMs && silentMs >= suspectAfterMs + graceMs;
    if (isOverdue && !member.restart) return 'down';
    if (allMs >= suspectAfterMs + graceMs && state === 'up') return 'suspect';
    if (silentMs >= suspectAfterMs) return undefined;
    // A member that was not heard under this leadership yet keeps its state: it may be alive or not.
    const isHeard = member.id === this.#self || (heardMs !== undefined && heardMs >= this.#sinceMs);
    return isHeard ? 'up' : undefined;
  }

  /** Before this leadership. Links that open on demand say nothing of it. */
  #earlierSilenceMs(id: PeerId, heardMs: number | undefined, hasEnded: boolean): number {
    if (id === this.#self) return 0;
    const suspectMs = this.#suspicions.get(id)?.seenMs ?? Infinity;
    const endedMs = hasEnded ? (heardMs ?? Infinity) : Infinity;
    const fromMs = Math.min(suspectMs - this.#limits.suspectAfterMs, endedMs);
    return Math.max(0, this.#sinceMs - Math.max(fromMs, heardMs ?? -Infinity));
  }
}
