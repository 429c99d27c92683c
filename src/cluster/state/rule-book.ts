/**
 * Which rules apply to a path. A rule applies to its own path and to everything below it, compared by
 * whole names: a rule for `s3://b/a` does not apply to `s3://b/ab`. When several rules that apply set the
 * same field, the one with the longest path wins. Quotas are the exception: all of them apply.
 *
 * In a live store the freshness is `always`, unless a rule says `skip`. Any other rule would hide versions.
 */
import {
  decidingRule,
  type PathRule,
  parseFreshness,
  type Freshness,
} from '../../base/model/path-rule.ts';
import { isAtOrBelow, canonicalRoot } from '../../stores/path.ts';
import { LiveStores, NO_LIVE_STORES } from './live-stores.ts';
import type { WrittenMount } from '../../stores/live-paths.ts';

export type Effective = Omit<PathRule, 'path' | 'quotaBytes'>;

export interface Quota {
  readonly path: string;
  readonly quotaBytes: number;
}

const ALWAYS = parseFreshness('always');

export class RuleBook {
  readonly rules: readonly PathRule[];
  readonly live: LiveStores;
  readonly #byPath: ReadonlyMap<string, PathRule>;
  readonly #effective = new Map<string, Effective>();

  /** @param rules when two rules of one path set the same field, the later one wins */
  constructor(rules: Iterable<PathRule>, live = NO_LIVE_STORES) {
    this.live = live;
    const byPath = new Map<string, PathRule>();
    for (const rule of rules) byPath.set(rule.path, { ...byPath.get(rule.path), ...rule });
    this.#byPath = byPath;
    this.rules = [...byPath.values()];
  }

  /**
   * Path of the innermost rule at or above `path`; empty when there is none. The same rules apply to all
   * paths with the same response.
   */
  groupOf(path: string): string {
    if (this.#byPath.size === 0) return '';
    for (const candidate of ruledUpwards(path)) if (this.#byPath.has(candidate)) return candidate;
    return '';
  }

  effective(path: string): Effective {
    const ruled = this.#ofGroup(this.groupOf(path));
    const isAsked = this.live.has(path) && ruled.freshness !== 'skip';
    return isAsked ? { ...ruled, freshness: ALWAYS } : ruled;
  }

  #ofGroup(group: string): Effective {
    const known = this.#effective.get(group);
    if (known) return known;
    const rules = [...this.#above(group)];
    const fields = rules.flatMap(({ path: _path, quotaBytes: _quota, ...rest }) =>
      Object.keys(rest),
    );
    const merged: Effective = Object.fromEntries(
      (fields as (keyof Effective)[]).map((field) => [field, decidingRule(rules, field)?.[field]]),
    );
    this.#effective.set(group, merged);
    return merged;
  }

  /** Whether the path, or anything below it, is pinned. */
  pinsAnyOf(path: string): boolean {
    const isBelow = (rule: PathRule): boolean =>
      rule.pinned === true && isAtOrBelow(path, rule.path);
    return this.effective(path).pinned === true || this.rules.some(isBelow);
  }

  /** The outermost paths that a rule pins. */
  pinnedRoots(): string[] {
    const pins = (path: string): number =>
      [...this.#above(path)].filter(({ pinned }) => pinned === true).length;
    const rules = this.rules.filter(({ path, pinned }) => pinned === true && pins(path) === 1);
    return rules.map(({ path }) => path);
  }

  /** All quotas that apply to the path, innermost first. */
  quotasOf(path: string): readonly Quota[] {
    return [...this.#above(path)].flatMap(({ path: own, quotaBytes }) =>
      quotaBytes === undefined ? [] : [{ path: own, quotaBytes }],
    );
  }

  /** Rules at and above `path`, innermost first. */
  *#above(path: string): Generator<PathRule> {
    for (const candidate of ruledUpwards(path)) {
      const rule = this.#byPath.get(candidate);
      if (rule) yield rule;
    }
  }
}

/** The rules without the pins that loads have set for a time: only an admin lifts these. */
export function adminPinsOf(rules: Iterable<PathRule>): RuleBook {
  return new RuleBook([...rules].filter(({ keepUntilMs }) => keepUntilMs === undefined));
}

/** `path` and the directories above it, up to the bucket. */
export function pathsUpwards(path: string): string[] {
  const root = path.indexOf('://') + 3;
  const paths: string[] = [];
  for (let end = path.length; end > root; end = path.lastIndexOf('/', end - 1)) {
    paths.push(path.slice(0, end));
  }
  return paths;
}

/** A mount, and so a rule, may be of a whole scheme. */
function ruledUpwards(path: string): string[] {
  return [...pathsUpwards(path), path.slice(0, path.indexOf('://') + 3)];
}

/** The part of the cluster state that has the rules. */
interface RuledState {
  readonly rules: ReadonlyMap<string, PathRule>;
}

/** A mount, and its freshness as text. */
export interface RuledMount extends WrittenMount {
  readonly freshness?: string;
}

const NO_MOUNTS: readonly RuledMount[] = [];

/** The rules of all paths: those from the settings of mounts, and those that users have set. */
export class RulesInForce {
  readonly #state: () => RuledState;
  readonly #mounts: () => readonly RuledMount[];
  #seenMounts: readonly RuledMount[] | undefined;
  #seen: RuledState['rules'] | undefined;
  #book = new RuleBook([]);

  /** @param mounts gives the same array until a mount changes */
  constructor(state: () => RuledState, mounts = () => NO_MOUNTS) {
    this.#state = state;
    this.#mounts = mounts;
  }

  /** Returns the same object until a rule changes. */
  get book(): RuleBook {
    const { rules } = this.#state();
    const mounts = this.#mounts();
    if (rules !== this.#seen || mounts !== this.#seenMounts) {
      const live = mounts === this.#seenMounts ? this.#book.live : new LiveStores(mounts);
      this.#seen = rules;
      this.#seenMounts = mounts;
      this.#book = new RuleBook([...mounts.flatMap(ruleOfMount), ...rules.values()], live);
    }
    return this.#book;
  }

  /** The same object until a mount changes. */
  get live(): LiveStores {
    return this.book.live;
  }

  freshnessOf(path: string): Freshness {
    return this.explicitFreshnessOf(path) ?? 'immutable';
  }

  /** The freshness that a rule or a mount sets; undefined: none. */
  explicitFreshnessOf(path: string): Freshness | undefined {
    return this.book.effective(path).freshness;
  }

  isPinned(path: string): boolean {
    return this.book.effective(path).pinned === true;
  }

  /** Whether a rule lets the bytes of the file expire. */
  expires(path: string): boolean {
    return this.book.effective(path).ttlMs !== undefined;
  }
}

function ruleOfMount({ path, freshness }: RuledMount): PathRule[] {
  if (freshness === undefined) return [];
  return [{ path: canonicalRoot(path), freshness: parseFreshness(freshness) }];
}
