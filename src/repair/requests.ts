/** What repair has to check besides the files that the ring moves. */
import type { JobId } from '../base/ids.ts';
import { WaitingNames } from './catalogue-pages.ts';

export class Requests {
  isAll = false;
  /** Segments may be back that count as missing. */
  isRestored = false;
  readonly names = new WaitingNames();
  /** Paths of ended jobs, below which the segments have to be restored. */
  readonly roots = new Set<string>();
  /** By path, the pass that has succeeded. Further copies get its number, which no sum shows. */
  readonly passes = new Map<string, JobId>();

  get size(): number {
    return this.names.size + this.roots.size + this.passes.size + Number(this.isRestored);
  }

  addAll({ isAll, isRestored, names, roots, passes }: Requests): void {
    this.isRestored ||= isRestored;
    this.isAll ||= isAll;
    this.names.addAll(names);
    for (const root of roots) this.roots.add(root);
    for (const [root, pass] of passes) this.passes.set(root, this.passes.get(root) ?? pass);
  }
}
