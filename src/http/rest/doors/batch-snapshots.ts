/**
 * Keeps the files of one batch in one snapshot of each published directory: that of the first file that is found.
 * It costs a lookup for each file, until a record shows that the directory has been switched meanwhile.
 */
import { choiceOf, chosenPath } from '../../../base/model/snapshots/chosen-snapshots.ts';
import { rootOfId } from '../../../base/model/snapshots/snapshot-path.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import type { GatheredRange, WantedRange } from '../../../read/engine/gatherer.ts';
import type { Principal } from '../../../read/rights/principal.ts';
import { type InnerEngine, readInner } from './inner-read.ts';

export class BatchSnapshots {
  readonly #engine: InnerEngine;
  readonly #principal: Principal;
  /** The ids of the batch's snapshots, by their roots. */
  readonly #byRoot = new Map<string, string>();
  readonly #ids = new Set<string>();
  /** By their roots, the choices of those that are no longer current. */
  readonly #left = new Map<string, string>();
  #choices: string | undefined;

  constructor(engine: InnerEngine, principal: Principal) {
    this.#engine = engine;
    this.#principal = principal;
  }

  /** @throws as {@link readInner} */
  readonly read = (wanted: WantedRange): Promise<GatheredRange> => {
    const path = chosenPath(this.#choices, wanted.path);
    if (path !== wanted.path) return readInner(this.#engine, this.#principal, { ...wanted, path });
    return readInner(this.#engine, this.#principal, wanted, this.#rule).catch((thrown: unknown) => {
      if (chosenPath(this.#choices, path) === path) throw thrown;
      return this.read(wanted);
    });
  };

  readonly #rule = {
    admits: ({ path, snapshot }: FileRecord): boolean => {
      if (snapshot === undefined || this.#ids.has(snapshot)) return true;
      const root = rootOfId(snapshot, path);
      if (root === undefined) return true;
      const id = this.#byRoot.getOrInsert(root, snapshot);
      this.#ids.add(id);
      if (id === snapshot) return true;
      this.#left.set(root, choiceOf({ root, id }));
      this.#choices = [...this.#left.values()].join('');
      return false;
    },
  };
}
