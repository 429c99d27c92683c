/** The public exports of the package: the client of a cluster, and the types of its responses. */
export { type ErrorCode, ERROR_TABLE, RingloadError } from './base/errors.ts';
export type { SubmitAnswer } from './client/responses.ts';
export { RingloadClient, type SubmitRequest } from './client/client.ts';
export type { ClientOptions } from './client/peer-caller.ts';
export type { FileRecord } from './cache/file-catalog.ts';
export type { FileChange, SnapshotDiff } from './base/model/reports/file-changes.ts';
export type {
  ClusterView,
  FilePlacement,
  FileStat,
  MemberView,
  SnapshotStatus,
} from './contract/values.ts';
export type { JobState, JobStatus } from './load/job/report/job-status.ts';
export type { PathLoad } from './load/job/report/path-load.ts';
