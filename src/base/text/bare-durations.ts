/** A duration without a unit counts as milliseconds, but people mean seconds. So they are told. */

/** Zero is the same in every unit. */
export function isBareDuration(value: unknown): value is string | number {
  if (typeof value !== 'string' && typeof value !== 'number') return false;
  return /^\d+(?:\.\d+)? ?$/.test(String(value)) && Number(value) > 0;
}

/** One warning for each of the values that has no unit, by their names. */
export function bareDurationWarnings(values: Readonly<Record<string, unknown>>): string[] {
  return Object.entries(values).flatMap(([name, value]) => {
    if (!isBareDuration(value)) return [];
    const count = Number(value);
    const read = count >= 1000 ? ` (${count / 1000} s)` : '';
    return `${name} ${count} has no unit, so it means ${count} milliseconds${read}; for seconds, write ${count}s`;
  });
}

/** Of the settings of stores. All other settings have the unit in their names. */
export function storeDurationWarnings(
  stores: readonly { readonly path?: unknown; readonly freshness?: unknown }[],
): string[] {
  return stores.flatMap(({ path, freshness }) =>
    bareDurationWarnings({ [`${String(path)}: freshness`]: freshness }),
  );
}
