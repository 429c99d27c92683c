/** The limits of `docs/room.md` and `docs/access.md`: full caches, `maxKept`, quotas, ttl and bandwidth. */
import type { Model, Pass } from './model.ts';
import type { AtRest, Disks, Job } from './reports.ts';
import { BULK_FILE_BYTES, filesIn, isWithin, PART_FILE_COUNT, PARTS, PEOPLE } from './steps.ts';
import { INDEXES, sizeOf, type Person } from './steps.ts';

const PART_BYTES = PART_FILE_COUNT * BULK_FILE_BYTES;
/** A peer may be ahead of its bandwidth by the file that it is fetching. */
const AHEAD_BYTES = sizeOf(3);

export function bytesBelow({ cached, bulk }: Disks, root: string): number {
  const small = cached.flatMap(({ path, segments }) =>
    segments.map(({ bytes, copies, retired }) => ({ path, bytes: bytes * (copies - retired) })),
  );
  return [...small, ...bulk].reduce((sum, it) => sum + (isWithin(root, it.path) ? it.bytes : 0), 0);
}

/** The most that pins and snapshots may protect of the bulk. */
export function protectedBulk(model: Model, { bulk }: Disks): { pins: number; snapshots: number } {
  const sumOf = (isMeant: (path: string) => boolean): number =>
    bulk.reduce((sum, { path, bytes }) => sum + (isMeant(path) ? bytes : 0), 0);
  const pinnedBy = (by: string): number =>
    sumOf((path) => model.rules.pinsOf(path).some((it) => it.by === by));
  return {
    pins: Object.entries(PEOPLE).reduce(
      (sum, [by, { maxKept = Infinity }]) => sum + Math.min(maxKept, pinnedBy(by)),
      0,
    ),
    snapshots: sumOf((path) => model.snapshotsOf(path).length > 0),
  };
}

/** Of a job that has just ended. */
export function checkLimits(model: Model, job: Job, pass: Pass): void {
  const { id, spec, state, failure, createdAtMs, mostFetchedBytes } = job;
  const { maxKept = Infinity } = PEOPLE[spec.owner as Person] ?? {};
  if (failure?.code === 'limit_exceeded') {
    model.rules.pins = model.rules.pins.filter((it) => it.jobId !== id);
    const isTrue = maxKept < Infinity && model.crowdedUntilMs >= pass.sinceMs;
    model.require(isTrue, '3 a limit fails only a load above it', spec.path, failure.message);
  }
  if (state === 'SUCCEEDED' && spec.snapshot && model.isCalm(createdAtMs))
    model.require(
      spec.replicaCount >= Math.min(2, pass.spec.replicaCount),
      '3 a lack of room takes no second copy from a snapshot',
      spec.path,
      `it has ${spec.replicaCount}`,
    );
  const isKept = spec.snapshot ?? model.rules.pins.some((it) => it.jobId === id);
  if (state === 'SUCCEEDED' && isKept && PARTS.includes(spec.path)) {
    // The job may have ended with fewer copies than it began with.
    model.keptParts.set(spec.path, { ...pass, spec });
    const bytes = [...model.keptParts.values()]
      .filter((it) => it.spec.owner === spec.owner)
      .reduce((sum, it) => sum + PART_BYTES * it.spec.replicaCount, 0);
    model.require(bytes <= maxKept, '3 a team stays within maxKept', spec.path, `${bytes} bytes`);
  }
  // No reader waits for the limit of a job.
  if (spec.bandwidthBps && spec.bandwidthBps === pass.spec.bandwidthBps) {
    const seconds = (model.nowMs() - createdAtMs) / 1000;
    model.require(
      model.readMs >= createdAtMs ||
        mostFetchedBytes <= 1.05 * spec.bandwidthBps * (seconds + 1) + AHEAD_BYTES,
      '3 a load keeps to its bandwidth',
      spec.path,
      `a peer has fetched ${mostFetchedBytes} bytes in ${seconds.toFixed(1)} s`,
    );
  }
}

export function checkRoom(model: Model, seen: AtRest): void {
  const [{ rules }, { unsettledUntilMs }] = [model, model.hosts];
  for (const [path, { spec, sinceMs }] of model.keptParts) {
    const [has, wanted] = [bytesBelow(seen, path), PART_BYTES * spec.replicaCount];
    const isSafe = has >= wanted || unsettledUntilMs >= sinceMs;
    model.require(isSafe, '5 kept data is not evicted', path, `${has} of ${wanted} bytes`);
  }
  // The shares of a quota change with the members.
  for (const [path, { mostBytes, sinceMs }] of rules.quotas) {
    const has = bytesBelow(seen, path);
    const isWithinQuota = has <= mostBytes || unsettledUntilMs >= sinceMs;
    model.require(isWithinQuota, '3 a quota limits its path', path, `${has} of ${mostBytes} bytes`);
  }
  const scheduled = filesIn(
    ...seen.schedules.flatMap(({ spec }) => spec.paths ?? INDEXES[spec.path] ?? spec.path),
  );
  for (const { path } of seen.cached) {
    const isSpared =
      rules.mayBePinned(path) || model.snapshotsOf(path).length > 0 || scheduled.includes(path);
    model.require(isSpared || !rules.expires(path), '3 a file expires', path, 'it is cached');
  }
}
