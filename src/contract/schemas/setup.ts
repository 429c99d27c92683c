/** Requests and responses of the routes for schedules and for the setup. */
import { followUpJobId, loadWarnings, outcome, shortfall } from './jobs.ts';
import { jobSpec } from '../../load/job/spec/spec.ts';
import {
  jobId,
  choice,
  count,
  described,
  flag,
  listOf,
  named,
  object,
  optional,
  text,
  uuid,
  type Schema,
} from '../../base/model/json-schema.ts';

export const schedule = named('Schedule', {
  id: uuid(),
  spec: jobSpec,
  everyMs: count,
  sinceMs: described(count, 'when the schedule got this spec'),
  running: described(flag, 'true while the job of a run is active'),
  behind: described(flag, 'true if two runs should have succeeded since the last success'),
  paused: optional(flag, 'true after the rollback of a snapshot, until the schedule is set again'),
  command: optional(
    text,
    'while it is paused: the command that sets it again with all its options',
  ),
  warning: optional(text, 'present if readers stay on a snapshot, whatever the runs load'),
  frozen: optional(flag, 'true if that is so for all its paths: readers get nothing of its runs'),
  lostRights: optional(text, 'present if its user may no longer load this, so every run fails'),
  jobId: optional(jobId, 'the newest job; a run that finds no change needs none'),
  stagedId: optional(
    text,
    'the staged snapshot whose files the runs find, so that they publish nothing',
  ),
  lastRunAtMs: optional(count, 'when the last run ended'),
  failure: optional(object({ code: text, message: text }), 'why the last run did not succeed'),
  lastSuccessAtMs: optional(count, 'when the last run that succeeded ended'),
  lastSuccessElapsedMs: optional(count, 'how long that run took'),
});

export const scheduleAccepted = named('ScheduleAccepted', {
  schedule,
  jobId,
  outcome,
  shortfall,
  followUpJobId,
  warnings: loadWarnings,
});

export const scheduleList = named('ScheduleList', {
  schedules: listOf(schedule),
  stale: described(flag, 'true if no leader has confirmed that the list is current'),
});

export const scheduleRemoved = named('ScheduleRemoved', { removed: uuid() });

const entry: Schema<Readonly<Record<string, unknown>>> = { type: 'object' };

export const setup = named('Setup', {
  mounts: optional(listOf(entry), 'each with `path` and the settings of a store'),
  rules: optional(listOf(entry), 'each with the fields of a RuleChange'),
  schedules: optional(listOf(entry), 'each with the fields of a ScheduleRequest'),
});

export const setupExported = named('SetupExported', {
  setup,
  stale: described(flag, 'true if no leader has confirmed that the setup is current'),
});

export const setupApplied = named('SetupApplied', {
  changes: listOf(
    object({
      action: choice(['add', 'change', 'remove']),
      kind: choice(['mount', 'rule', 'schedule']),
      path: text,
      fields: listOf(text, 'for a change: the fields that differ'),
      warnings: optional(listOf(text), 'what the change means for the snapshots of the path'),
    }),
    'in the order in which they are made',
  ),
});
