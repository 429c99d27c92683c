/** A store of any kind on loopback, as the conformance suite and the fault stories drive it. */
export interface StoreServer extends AsyncDisposable {
  /** As `--mount` takes it: `az://account/container,endpoint=http://…`. */
  readonly mount: string;
  /** The variables that a peer needs for it. */
  readonly env: Readonly<Record<string, string>>;
  /** The canonical path of a directory in the mount, which is empty at first. */
  readonly root: string;
  /** Creates or replaces `root/key`, with a new version. */
  put(key: string, bytes: Uint8Array): Promise<void>;
  delete(key: string): Promise<void>;
  /** Ends its connections and refuses new ones, until {@link start}. */
  stop(): Promise<void>;
  start(): Promise<void>;

  // Only a fake can do the rest.

  readonly requestCount?: number;
  /** Bytes of objects that it has sent so far. */
  readonly sentBytes?: number;
  /** Flips a bit in what it sends of the object, and keeps its version and checksum. */
  damage?(key: string): void;
  /** Refuses all requests for so long, and announces the wait as its service does. */
  throttle?(seconds: number): void;
  /** Requests that it has refused during {@link throttle}. */
  readonly throttledCount?: number;
}
