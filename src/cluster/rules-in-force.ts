/**
 * The rules of all paths: those from the settings of mounts, and those that users have set.
 */
import { parseFreshness, type Freshness, type PathRule } from '../base/path-rule.ts';
import type { ClusterState } from './cluster-state.ts';
import { RuleBook } from './rule-book.ts';
import { canonicalRoot } from '../ufs/path.ts';

/** A mount, and its freshness as text. */
export interface RuledMount {
  readonly path: string;
  readonly freshness?: string;
}

export class RulesInForce {
  readonly #state: () => ClusterState;
  readonly #mounts: () => readonly RuledMount[];
  #seenMounts: readonly RuledMount[] | undefined;
  #seen: ClusterState['rules'] | undefined;
  #book = new RuleBook([]);

  /** @param mounts gives the same array until a mount changes */
  constructor(state: () => ClusterState, mounts: () => readonly RuledMount[]) {
    this.#state = state;
    this.#mounts = mounts;
  }

  /** Returns the same object until a rule changes. */
  get book(): RuleBook {
    const { rules } = this.#state();
    const mounts = this.#mounts();
    if (rules !== this.#seen || mounts !== this.#seenMounts) {
      this.#seen = rules;
      this.#seenMounts = mounts;
      this.#book = new RuleBook([...mounts.flatMap(ruleOfMount), ...rules.values()]);
    }
    return this.#book;
  }

  freshnessOf(path: string): Freshness {
    return this.explicitFreshnessOf(path) ?? 'immutable';
  }

  /** The freshness that a rule or a mount sets; undefined: none. */
  explicitFreshnessOf(path: string): Freshness | undefined {
    return this.book.effective(path).freshness;
  }
}

function ruleOfMount({ path, freshness }: RuledMount): PathRule[] {
  if (freshness === undefined) return [];
  return [{ path: canonicalRoot(path), freshness: parseFreshness(freshness) }];
}
