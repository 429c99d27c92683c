/** What the manual says of training jobs with a name. Each principal has one, which reads one directory. */
import type { Model, Snapshot } from './model.ts';
import type { Person } from './steps.ts';

/** A job that has not succeeded. */
export interface NamedJob {
  readonly id: string;
  readonly root: string;
  readonly start: string;
  /** No program has run since its name has got other files. */
  isUnrun: boolean;
  /** `maybe`: the model cannot tell whether a rollback has rejected its files. */
  rolledBack?: 'yes' | 'maybe' | undefined;
}

const jobsByModel = new WeakMap<Model, Map<Person, NamedJob>>();

export const namedJobsOf = (model: Model): Map<Person, NamedJob> =>
  jobsByModel.getOrInsertComputed(model, () => new Map());

const successesByModel = new WeakMap<Model, Map<Person, Snapshot | undefined>>();

/** The snapshot on which the principal's job has succeeded, until its next program has run. */
export const succeededOn = (model: Model): Map<Person, Snapshot | undefined> =>
  successesByModel.getOrInsertComputed(model, () => new Map());

/** Its name among the holders of a snapshot. */
export const holderOf = (by: Person): string => `the job of ${by}`;

export const numberOf = (id: string): number => Number.parseInt(id, 10);

/** Whether one of their files surely differs. */
export function differ(one: Snapshot | undefined, other: Snapshot | undefined): boolean {
  if (!one || !other) return false;
  return [...one.files].some(([path, { versions }]) =>
    versions.isDisjointFrom(other.files.get(path)!.versions),
  );
}

/** Only a removal by force, or a rollback, lets the snapshot of such a job go. */
export function mayHaveLostSnapshot(model: Model, by: Person): boolean {
  const job = namedJobsOf(model).get(by);
  return !!job && job.rolledBack !== 'yes' && !model.snapshots.has(job.id);
}
