/**
 * Requests of users about the caches. Rules are changed through Raft; all other requests go to the
 * peers.
 */
import { pollUntil } from '../base/clock.ts';
import type { PathRule, RuleChanges } from '../base/path-rule.ts';
import type { CacheService } from '../http/services.ts';
import { isAtOrBelow } from '../ufs/path.ts';
import { type CachedPathOptions, CachedPathService } from './cached-path-service.ts';
import type { RulesInForce } from '../cluster/rules-in-force.ts';

const COMMIT_DEADLINE_MS = 15_000;
/** Longest time to wait until this peer has applied the change that the leader committed. */
const APPLY_WAIT_MS = 2000;

export interface CacheServiceOptions extends CachedPathOptions {
  readonly rules: RulesInForce;
}

export class NodeCacheService extends CachedPathService implements CacheService {
  readonly #options: CacheServiceOptions;

  constructor(options: CacheServiceOptions) {
    super(options);
    this.#options = options;
  }

  rules(): readonly PathRule[] {
    return this.#options.rules.book.rules;
  }

  rulesFor(path: string): readonly PathRule[] {
    return this.rules().filter((rule) => isAtOrBelow(rule.path, path));
  }

  async setRule(path: string, changes: RuleChanges): Promise<PathRule | null> {
    const { proposer, stores, state, clock } = this.#options;
    stores.storeOf(path);
    const command = { kind: 'rule.set', path, changes } as const;
    const { rule } = (await proposer.commit(command, COMMIT_DEADLINE_MS)) as {
      rule: PathRule | null;
    };
    // The next request to this peer should see the rule.
    const wanted = JSON.stringify(rule);
    const isApplied = () => JSON.stringify(state.current.rules.get(path) ?? null) === wanted;
    await pollUntil(clock, APPLY_WAIT_MS, isApplied);
    return rule;
  }
}
