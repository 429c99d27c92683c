/** Whether a connection stays within this host. */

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
