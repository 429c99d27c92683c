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

/** The two ends of a connection. */
export interface Ends {
  readonly remoteAddress?: string | undefined;
  readonly localAddress?: string | undefined;
}

const LOOPBACK = /^(?:::1$|(?:::ffff:)?127\.)/;

/** Both ends count: a sidecar such as Istio's forwards the requests of other hosts from loopback to the pod's address. */
export function isOverLoopback({ remoteAddress = '', localAddress = '' }: Ends): boolean {
  return LOOPBACK.test(remoteAddress) && LOOPBACK.test(localAddress);
}

export function isWithinHost(ends: Ends): boolean {
  const { remoteAddress = '', localAddress } = ends;
  return (remoteAddress !== '' && remoteAddress === localAddress) || isOverLoopback(ends);
}
