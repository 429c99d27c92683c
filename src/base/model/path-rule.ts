/**
 * Rules that users set for a path and everything below it, and their text form.
 * `cluster/state/rule-book.ts` decides which rule applies to a path. Readers apply `freshness`; the
 * segment cache applies the other fields.
 */
import { invalidArgument, toRingloadError } from '../errors.ts';
import { parseBytes, parseDurationMs } from '../units.ts';

/** Eviction order: `low` first, `high` last. A path without a rule is `medium`. */
export const PRIORITIES = ['high', 'medium', 'low'] as const;
export type Priority = (typeof PRIORITIES)[number];

/**
 * How long a reader may use what the cache knows of a file. `immutable`: for ever.
 * `revalidateAfterMs`: the reader asks the under store for the version again when the last response
 * is older than this; 0: for each read. `skip`: the file is never cached.
 */
export type Freshness = 'immutable' | 'skip' | { readonly revalidateAfterMs: number };

export interface PathRule {
  /** Canonical, without trailing slash. */
  readonly path: string;
  /** Never evicted. */
  readonly pinned?: boolean;
  readonly priority?: Priority;
  /** Files are evicted when they have been in a cache for this long. */
  readonly ttlMs?: number;
  /** Limit for the bytes on all peers together; each copy counts. */
  readonly quotaBytes?: number;
  readonly freshness?: Freshness;
  /**
   * Set by a load with `keep`: the rule pins the path until this wall-clock time in milliseconds. Absent
   * from a rule that pins for ever. Without `pinned`, the pin exceeds the limit of its owner and is lifted.
   */
  readonly keepUntilMs?: number;
}

/** The fields of a rule besides its path. */
export const RULE_FIELDS = ['pinned', 'priority', 'ttlMs', 'quotaBytes', 'freshness'] as const;
export type RuleField = (typeof RULE_FIELDS)[number];

/** Of the rules at and above one path, the one whose value of the field applies there. */
export function decidingRule<Rule extends { readonly path: string }>(
  rules: readonly Rule[],
  field: keyof Rule,
): Rule | undefined {
  const setting = rules.filter((rule) => rule[field] !== undefined);
  return setting.sort((a, b) => b.path.length - a.path.length)[0];
}

/** A change of one rule. `null` removes a field. */
export type RuleChanges = {
  readonly [Field in RuleField]?: PathRule[Field] | null;
};

/**
 * Longest time that a rule can contain: about a year. To keep a file longer, leave the rule out.
 */
export const RULE_TIME_MAX_MS = 366 * 86_400_000;
/** Shorter times are not possible, because expired files are looked for every few seconds. */
export const TTL_MIN_MS = 1000;

/** `immutable`, `always`, `skip`, or a duration such as `30s`. @throws invalid_argument */
export function parseFreshness(text: string): Freshness {
  if (text === 'immutable' || text === 'skip') return text;
  if (text === 'always') return { revalidateAfterMs: 0 };
  const revalidateAfterMs = Math.round(durationOf(text));
  if (revalidateAfterMs >= 0 && revalidateAfterMs <= RULE_TIME_MAX_MS) return { revalidateAfterMs };
  throw invalidArgument(
    `freshness '${text.slice(0, 50)}' is not immutable, always, skip, or a duration such as 30s`,
  );
}

/** The inverse of {@link parseFreshness}. */
export function formatFreshness(freshness: Freshness): string {
  if (typeof freshness === 'string') return freshness;
  const { revalidateAfterMs } = freshness;
  if (revalidateAfterMs === 0) return 'always';
  return revalidateAfterMs % 1000 === 0
    ? `${String(revalidateAfterMs / 1000)}s`
    : `${String(revalidateAfterMs)}ms`;
}

/** @throws invalid_argument */
export function parsePriority(text: string): Priority {
  const priority = PRIORITIES.find((known) => known === text.toLowerCase());
  if (priority) return priority;
  throw invalidArgument(`priority '${text.slice(0, 50)}' is not high, medium or low`);
}

/** @throws invalid_argument */
export function parseTtlMs(text: string, name = 'ttl'): number {
  const ttlMs = Math.round(durationOf(text));
  if (ttlMs >= TTL_MIN_MS && ttlMs <= RULE_TIME_MAX_MS) return ttlMs;
  throw invalidArgument(`${name} '${text.slice(0, 50)}' is not a duration from 1s to 366d`);
}

/** @throws invalid_argument */
export function parseQuotaBytes(text: string): number {
  let quotaBytes: number;
  try {
    quotaBytes = parseBytes(text);
  } catch (thrown) {
    throw invalidArgument(`quota: ${toRingloadError(thrown).message}`);
  }
  if (quotaBytes > 0) return quotaBytes;
  throw invalidArgument(`quota '${text}' has to be at least one byte`);
}

/** NaN for other text. */
export function durationOf(text: string): number {
  try {
    return parseDurationMs(text);
  } catch {
    return Number.NaN;
  }
}
