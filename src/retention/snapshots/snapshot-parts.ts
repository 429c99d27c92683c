/** Which snapshots keep which bytes, as the caches of the members tell it. */
import { passSpaceOf, placeLeaseOf } from '../../cache/snapshots/shared-spaces.ts';
import type { Call } from '../../base/calls/peer-call.ts';
import type { JobId } from '../../base/ids.ts';
import { spaceOfPass } from '../../cluster/state/snapshots/snapshot-record.ts';
import type { SnapshotPart } from '../../base/model/reports/read-tally.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { isPresent } from '../../cluster/state/records/member.ts';
import type { SharedBytes, SnapshotRecord } from '../../cluster/state/snapshots/snapshot-set.ts';

export interface PartsSource {
  readonly state: { readonly current: ClusterState };
  readonly calls: {
    readonly snapshotParts: Call<readonly string[] | null, readonly SnapshotPart[]>;
  };
}

/** A snapshot notes its shares with so many others, and with the closest one of each principal that keeps it. */
const SHARE_MAX_COUNT = 4;

export class SnapshotParts {
  /** Every member that is not down has responded. */
  readonly isWhole: boolean;
  readonly #bySpace = new Map<string, SnapshotPart[]>();

  constructor(parts: readonly SnapshotPart[], isWhole: boolean) {
    this.isWhole = isWhole;
    for (const [leases, bytes] of parts) {
      const part = [[...new Set(leases.map(passSpaceOf))], bytes] as const;
      for (const space of part[0]) this.#bySpace.getOrInsert(space, []).push(part);
    }
  }

  /** @param spaces null: of all snapshots */
  static async ask(
    { state, calls }: PartsSource,
    spaces: readonly string[] | null,
  ): Promise<SnapshotParts> {
    const up = [...state.current.members.values()].filter(
      (it) => isPresent(it) && it.state !== 'down',
    );
    const { responses, failed } = await calls.snapshotParts.askAll(
      up.map(({ id }) => id),
      spaces && [...spaces, ...spaces.map(placeLeaseOf)],
    );
    return new SnapshotParts([...responses.values()].flat(), failed.length === 0);
  }

  /** All copies that the snapshot keeps. */
  bytesOf(space: string): number {
    return this.#sum(space, () => true);
  }

  /** Those of them that no other snapshot keeps, which its removal frees. */
  ownBytesOf(space: string): number {
    return this.#sum(space, (spaces) => spaces.length === 1);
  }

  /** All copies that any of these snapshots keeps. */
  unitedBytesOf(spaces: readonly string[]): number {
    const parts = new Set(spaces.flatMap((space) => this.#bySpace.get(space) ?? []));
    return parts.values().reduce((sum, [, bytes]) => sum + bytes, 0);
  }

  /**
   * The largest shares of a snapshot with earlier ones.
   * @param bytes its size with all copies. The shares are scaled to it, since the caches may have fewer or more copies.
   * @param principals that keep it
   */
  sharesOf(
    { space, bytes }: Pick<SnapshotRecord, 'space' | 'bytes'>,
    earlier: readonly SnapshotRecord[],
    principals: readonly string[],
  ): SharedBytes {
    const inCommon = new Map<string, number>();
    for (const [spaces, partBytes] of this.#bySpace.get(space) ?? [])
      for (const other of spaces) inCommon.set(other, (inCommon.get(other) ?? 0) + partBytes);
    const commonOf = (other: string): number => inCommon.get(other) ?? 0;
    const closest = earlier
      .filter((each) => commonOf(each.space) > 0)
      .toReversed()
      .sort((a, b) => commonOf(b.space) - commonOf(a.space));
    const ofPrincipals = principals.flatMap(
      (name) => closest.find((each) => keepersOf(each).includes(name)) ?? [],
    );
    return Array.from(new Set([...closest.slice(0, SHARE_MAX_COUNT), ...ofPrincipals]), (each) => [
      each.id,
      Math.round(bytes * (commonOf(each.space) / commonOf(space))),
    ]);
  }

  #sum(space: string, isMeant: (spaces: readonly string[]) => boolean): number {
    const parts = this.#bySpace.get(space) ?? [];
    return parts.reduce((sum, [spaces, bytes]) => sum + (isMeant(spaces) ? bytes : 0), 0);
  }
}

/** The principals that keep the snapshot for longer than a job. */
export function keepersOf({ madeBy, isSurplus, tags = [] }: SnapshotRecord): string[] {
  return [...new Set([...(isSurplus ? [] : [madeBy]), ...tags.map(({ by }) => by)])];
}

/** What the snapshot that a job is about to publish shares with the others of its directory. */
export async function sharesOfPass(
  source: PartsSource,
  jobId: JobId,
  pass: number,
  bytes: number,
): Promise<SharedBytes> {
  const { jobs, snapshots } = source.state.current;
  const job = jobs.get(jobId);
  const [space, set] = [job && spaceOfPass(job, pass), job && snapshots.get(job.spec.path)];
  if (!job || space === undefined || !set) return [];
  const parts = await SnapshotParts.ask(source, [space]);
  const { owner = '' } = job.spec;
  const tagged = set.snapshots.filter(({ tags }) => tags?.some(({ by }) => by === owner));
  // The closest ones may all be pushed out by this one, while its principal's tags stay.
  const shares = [set.snapshots, tagged].flatMap((among) =>
    parts.sharesOf({ space, bytes }, among, [owner]),
  );
  return [...new Map(shares)];
}
