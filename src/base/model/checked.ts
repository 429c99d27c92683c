/** When the store was asked about loaded files, for a client that remembers them. Both count from the response. */
export interface Checked {
  readonly ageMs: number;
  /** The client may serve them for so long. */
  readonly leftMs: number;
}

/** What holds for all of them. Undefined: none has a limit. */
export function checkedOfAll(all: readonly (Checked | undefined)[]): Checked | undefined {
  return all.reduce(
    (sum, it) =>
      sum && it
        ? { ageMs: Math.max(sum.ageMs, it.ageMs), leftMs: Math.min(sum.leftMs, it.leftMs) }
        : (sum ?? it),
    undefined,
  );
}
