/** How a response says that its peer was cut off: see `versions/leases/currency.ts`. */
export const CUT_OFF_FIELD = ['x-ringload-cut-off', 'true'] as const;

/**
 * @param phaseNow a number that grows when the peer is cut off, and again when that ends. It begins at 0.
 * @returns whether the peer was cut off at any moment since this call
 */
export function watchCutOff(phaseNow: () => number): () => boolean {
  const first = phaseNow();
  return () => first % 2 === 1 || phaseNow() !== first;
}
