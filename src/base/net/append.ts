/** What a FUSE mount tells the others when it has stored a file that has only gained bytes at its end. */
export interface Append extends SizedVersion {
  readonly path: string;
  /** Of two versions with the same id, the longer one begins with the shorter one. */
  readonly logId: string;
  /** The last versions with which this one begins. With them and the id, a mount may miss some appends. */
  readonly earlier: readonly SizedVersion[];
}

export interface SizedVersion {
  readonly version: string;
  readonly sizeBytes: number;
}

export const EARLIER_MAX_COUNT = 8;
/** How long a writer waits for the peers to hear of its append. */
export const APPEND_TELL_MS = 1000;

export function isSameVersion(left: SizedVersion, right: SizedVersion): boolean {
  return left.version === right.version && left.sizeBytes === right.sizeBytes;
}
