/** Whether a connection comes from the user that runs this process, or from root, on this host. */

/** A socket, or what stands for one in another thread. `io/socket-owner.ts` sets the field. */
export interface UserMark {
  /** Undefined: the kernel was not asked, or has named nobody. The other end is then on another host, or closed. */
  readonly isOwnUser?: boolean | undefined;
}

/** The {@link UserMark} of a socket. TLS has a socket of its own on top of the accepted one. */
export function isOfOwnUser(socket: object): boolean | undefined {
  const { isOwnUser, _parent } = socket as UserMark & { _parent?: UserMark | null };
  return isOwnUser ?? _parent?.isOwnUser;
}
