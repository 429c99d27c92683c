/**
 * Up to 0.8.0 a second member, the *witness*, remembered each record that had one copy. This deletes those records
 * from the catalogue, once the cluster uses a format that 0.8.0 does not read.
 */
import { errorFields } from '../base/errors.ts';
import type { Logger } from '../base/logger.ts';
import { nameOf, WITNESS_SPACE, type FileCatalog } from '../cache/file-catalog.ts';
import { TEAMS_FORMAT } from '../cluster/state/cluster-format.ts';
import type { ClusterParts } from '../coordination/cluster-parts.ts';

interface Options {
  readonly cluster: Pick<ClusterParts, 'state'>;
  readonly catalog: Pick<FileCatalog, 'scan' | 'deleteAll'>;
  readonly logger: Logger;
}

const PAGE_COUNT = 1000;

export class OldWitnesses {
  readonly #options: Options;
  #deleting: Promise<void> | undefined;
  #isClosed = false;

  constructor(options: Options) {
    const { state } = options.cluster;
    this.#options = options;
    const follow = (): void => {
      if (state.current.format >= TEAMS_FORMAT) this.#deleting ??= this.#deleteAll();
    };
    state.onChange(follow);
    follow();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#deleting;
  }

  /** The next start deletes what this one leaves. */
  async #deleteAll(): Promise<void> {
    const { catalog, logger } = this.#options;
    try {
      for (let after: string | undefined; !this.#isClosed;) {
        const page = await catalog.scan({ root: WITNESS_SPACE, after, limit: PAGE_COUNT });
        if (page.length === 0) return;
        const names = page.map(nameOf);
        await catalog.deleteAll(names);
        after = names.at(-1);
      }
    } catch (thrown) {
      logger.warn('metadata that only 0.8.0 needs is not deleted yet', errorFields(thrown));
    }
  }
}
