/** Where the certificates of a peer are. Plain values, so that threads can be given them. */
export interface TlsFiles {
  /** PEM: the certificate of this peer, followed by those between it and its authority. */
  readonly certFile: string;
  /** PEM: the private key of that certificate. */
  readonly keyFile: string;
  /**
   * PEM: the authorities whose certificates other peers must have. Empty: other peers are not
   * verified.
   */
  readonly caFile: string;
}

/** What a port takes besides plain connections. */
export interface TlsPort {
  readonly files: TlsFiles;
  /** Connections without TLS are refused. */
  readonly isRequired: boolean;
  /** Except those that do not leave this host. */
  readonly sparesOwnHost?: boolean;
}
