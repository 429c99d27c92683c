/**
 * Decides which starts and stops require a sweep of the segments (`dead-versions.ts`).
 *
 * - A process that ends may lose reports that it had yet to send. So a member sweeps when another member has
 *   restarted or left. It need not if the other one has said, when it stopped or drained, that all its
 *   reports have reached this member.
 * - At a restart, a member forgets which segments it has retired, and which it had yet to look at. A clean
 *   stop leaves a note with the paths of these files. The next start then looks only at them, and at the
 *   files that were written since.
 */
import type { Call } from '../../base/calls/peer-call.ts';
import type { PeerId } from '../../base/ids.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { hasEndedLoads } from '../../cluster/state/records/loaded-paths.ts';
import { isPresent } from '../../cluster/state/records/member.ts';
import type { ChangesInForce } from '../../versions/changes-in-force.ts';
import type { DeadVersions } from './dead-versions.ts';
import type { PinnedVersions } from './pinned-versions.ts';
import type { NoteFile } from '../../base/model/note-file.ts';
import type { ReplicatedState } from '../../cluster/membership/consensus/replicated-state.ts';
import type { SegmentCache } from '../../cache/segment-cache.ts';

/** One process of a member. */
export type Start = readonly [peer: PeerId, generation: number];

export interface StopNote {
  /**
   * The note is valid only if the next start has the same description: peer, generation, cache directories
   * and snapshots.
   */
  readonly holdsFor: string;
  readonly starts: readonly Start[];
  /** The starts that have ended, and whose reports have all arrived. */
  readonly settled: readonly Start[];
  readonly lastChange: number;
  readonly roots: readonly string[];
}

export interface RestartsOptions {
  readonly start: Start;
  readonly calls: { readonly versionsSettled: Call<Start> };
  readonly dead: DeadVersions;
  readonly pinned: Pick<PinnedVersions, 'roots'>;
  readonly state: ReplicatedState;
  readonly changes: Pick<ChangesInForce, 'since'>;
  readonly cache: SegmentCache;
  readonly file: NoteFile<StopNote> | undefined;
}

export class Restarts {
  readonly #options: RestartsOptions;
  #members: ClusterState['members'] | undefined;
  #starts: readonly Start[] | undefined;
  readonly #drained = new Set<PeerId>();
  readonly #settled = new Map<PeerId, number>();

  constructor(options: RestartsOptions) {
    this.#options = options;
    options.calls.versionsSettled.handle((start) => void this.#settled.set(...start));
    options.state.onChange(() => this.#follow());
    this.#follow();
  }

  #follow(): void {
    const {
      state,
      dead,
      start: [self, generation],
    } = this.#options;
    const { members, jobs, rules } = state.current;
    // Until the state has this start's generation, it may be an old state from this peer's log.
    if (members.get(self)?.generation !== generation || members === this.#members) return;
    const others = [...members.values()].filter(
      (member) => isPresent(member) && member.id !== self,
    );
    const now = new Map(others.map((member) => [member.id, member.generation]));
    const owesNothing = ([peer, known]: Start): boolean =>
      now.get(peer) === known ||
      (this.#settled.get(peer) === known && (now.get(peer) ?? 0) <= known + 1);
    const hasAllReports = (this.#starts ?? this.#takeNote())?.every(owesNothing) === true;
    // A sweep can find a dead version only if there is a load or a pin. The new cluster of `ringload run` has
    // neither, so it skips the sweep.
    if (!hasAllReports && (jobs.size + rules.size > 0 || hasEndedLoads(state.current)))
      dead.sweep();
    for (const peer of this.#settled.keys()) if (!now.has(peer)) this.#settled.delete(peer);
    const isDraining = (id: PeerId, all?: typeof members): boolean =>
      all?.get(id)?.state === 'draining';
    // A member whose drain is cancelled makes new reports, so it no longer counts as settled.
    for (const { id, state: standing } of others)
      if (standing === 'up' && this.#drained.delete(id)) this.#settled.delete(id);
      else if (standing === 'draining') this.#drained.add(id);
    if (isDraining(self, members) && !isDraining(self, this.#members)) void this.#tellSettled();
    this.#members = members;
    this.#starts = [...now];
  }

  async close(): Promise<void> {
    const { dead, pinned, start, state, file } = this.#options;
    const roots = [...dead.close(() => void file?.write(undefined)), ...pinned.roots];
    if (!this.#starts) return;
    const [holdsFor, lastChange] = [this.#describe(start[1] + 1), state.current.changes.last];
    await file?.write({
      holdsFor,
      starts: this.#starts,
      settled: [...this.#settled],
      lastChange,
      roots,
    });
    await this.#tellSettled();
  }

  async #tellSettled(): Promise<void> {
    const { calls, dead, start } = this.#options;
    await calls.versionsSettled.askAll(await dead.informed(), start);
  }

  #takeNote(): readonly Start[] | undefined {
    const { file, start, dead, changes } = this.#options;
    const note = file?.found;
    if (note?.holdsFor !== this.#describe(start[1])) return undefined;
    const { files, marks } = changes.since(note.lastChange);
    for (const { path } of files) dead.written(path);
    for (const root of [...note.roots, ...marks.map(({ path }) => path)]) dead.sweep(root);
    for (const settled of note.settled)
      if (!this.#settled.has(settled[0])) this.#settled.set(...settled);
    return note.starts;
  }

  #describe(generation: number): string {
    const { start, state, cache } = this.#options;
    const snapshots = [...state.current.snapshots.values()].flatMap((set) => set.snapshots);
    return JSON.stringify([
      start[0],
      generation,
      cache.usage().directories.flatMap((it) => (it.state === 'ok' ? it.path : [])),
      snapshots.map(({ space }) => space).sort(),
    ]);
  }
}
