/** What keeps a load from going faster. */
export const BOTTLENECKS = ['store', 'line', 'disk', 'processor', 'setting'] as const;
export type Bottleneck = (typeof BOTTLENECKS)[number];
