/** The pins of the cluster, as repair needs them. */
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { othersAt } from '../cluster/state/narrow-pins.ts';
import { RuleBook } from '../cluster/state/rule-book.ts';
import { firstNumberOf } from '../versions/record-order.ts';
import type { Pins } from './repair-page.ts';

export function pinsOf(state: () => ClusterState): () => Pins {
  let known: { readonly rules: ClusterState['rules']; readonly pins: Pins } | undefined;
  const otherJobOf: Pins['otherJobOf'] = (record) => {
    const others = othersAt(state(), record.path);
    return others?.ids.find(
      (id) => id === record.loadedBy && firstNumberOf(record) > others.afterChange,
    );
  };
  return () => {
    const { rules } = state();
    if (known?.rules === rules) return known.pins;
    const book = new RuleBook(rules.values());
    const has = (path: string): boolean => book.effective(path).pinned === true;
    return (known = { rules, pins: { roots: book.pinnedRoots(), has, otherJobOf } }).pins;
  };
}
