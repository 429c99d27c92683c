/** Interfaces of the services for schedules and for the setup. `src/admin/services` implements them. */
import type { SubmitResult } from '../../cluster/state/commands.ts';
import type { RunFailure, ScheduleSettings } from '../../cluster/state/records/schedule-record.ts';
import type { JobSpec } from '../../load/job/spec/spec.ts';
import type { ValueOf } from '../../base/model/json-schema.ts';
import type * as schemas from './schemas/setup.ts';
import type { Attempt } from '../../write/once/attempt.ts';

export type ScheduleRequest = ScheduleSettings<JobSpec>;

export interface ScheduleStatus extends Omit<ValueOf<typeof schemas.schedule>, 'spec' | 'failure'> {
  readonly spec: JobSpec;
  readonly failure?: RunFailure;
}

export interface ScheduleService {
  /**
   * Adds or changes the schedule, and starts a run unless a job loads the same.
   * @throws as a submit; conflict if a member is too old
   */
  set(
    request: ScheduleRequest,
    attempt?: Attempt,
  ): Promise<SubmitResult & { readonly schedule: ScheduleStatus }>;
  /** Works without a quorum, and is stale then. */
  list(): Promise<{ readonly schedules: readonly ScheduleStatus[]; readonly stale: boolean }>;
  /** False if there is no such schedule. */
  remove(id: string, attempt?: Attempt): Promise<boolean>;
}

/** The mounts, rules and schedules of a cluster, as people write them. */
export type Setup = Required<ValueOf<typeof schemas.setup>>;
export type SetupEntry = Readonly<Record<string, unknown>>;
export type SetupChange = ValueOf<typeof schemas.setupApplied>['changes'][number];

export interface SetupService {
  /** Works without a quorum, and is stale then. */
  export(): Promise<{ readonly setup: Setup; readonly stale: boolean }>;
  /**
   * Checks all of the setup, and then makes the changes one by one.
   * @param setup as a client sent it
   * @throws invalid_argument with a line for each fault; conflict if a member is too old; no_leader
   */
  apply(
    setup: SetupEntry,
    options: {
      readonly dryRun: boolean;
      readonly prune: boolean;
      /** The principal. It is the maker of the snapshots of a new schedule that names none. */
      readonly by?: string;
      readonly onChange?: (change: SetupChange) => void;
    },
    attempt?: Attempt,
  ): Promise<readonly SetupChange[]>;
}
