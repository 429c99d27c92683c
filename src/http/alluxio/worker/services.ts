/** What the routes of the worker port need in addition to the services of every port. */

export interface UfsInfo {
  /** Path at the S3 endpoint: `/bucket`. */
  readonly alluxioPath: string;
  readonly endpoint: string;
  /** Empty unless the operator allows clients to read the credentials. */
  readonly accessKey: string;
  readonly secretKey: string;
}

export interface WorkerServices {
  /** The paths of the mounts. */
  readonly mounts: () => readonly string[];
  /** The path at the S3 endpoint, `/bucket/key`; undefined if it does not serve the path. */
  readonly alluxioPathOf: (path: string) => string | undefined;
  /** The path that belongs to `/bucket/key`; undefined if no mount contains it. */
  readonly pathOf: (alluxioPath: string) => string | undefined;
  /** By mounted path, the longest first. */
  readonly ufsInfo: () => Promise<ReadonlyMap<string, UfsInfo>>;
  /** Size of the pages in which clients read files. */
  readonly pageSizeBytes: number;
  /** HTTP status for a missing file at `/v1/info`: 404, or 500 for older clients. */
  readonly missingStatus: 404 | 500;
  /** The number of the worker port. */
  readonly port: () => number;
}
