/**
 * What stores may ask about the caches. Stores are opened before the cluster, since the data endpoint needs
 * them. Until the cluster can be asked, nothing counts as cached.
 */
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { recordsAround } from '../../cluster/state/records/loaded-paths.ts';
import { snapshotSetAt } from '../../cluster/state/snapshots/snapshot-record.ts';
import type { RulesInForce } from '../../cluster/state/rule-book.ts';
import type { FileReader } from '../engine/file-reader.ts';
import type { SnapshotNames } from './snapshot-names.ts';
import type { LoadedVersions } from '../../stores/store-versions.ts';

export interface CachedVersionsParts {
  readonly state: () => ClusterState;
  readonly names: Pick<SnapshotNames, 'get'>;
  readonly files: Pick<FileReader, 'list' | 'listRecords' | 'keptRecordOf'>;
  readonly rules: Pick<RulesInForce, 'expires'>;
}

export class CachedVersions implements LoadedVersions {
  readonly #open: () => CachedVersionsParts | undefined;

  constructor(open: () => CachedVersionsParts | undefined) {
    this.#open = open;
  }

  get #parts(): CachedVersionsParts | undefined {
    return this.#open();
  }

  /** Whether the caches have a file at or below the path. */
  async has(root: string): Promise<boolean> {
    const page = await this.#parts?.files.list({ root, limit: 1 });
    return page !== undefined && page.files.length > 0;
  }

  async isInSnapshot(path: string, version: string): Promise<boolean> {
    for await (const each of this.#inSnapshots(path)) if (each === version) return true;
    return false;
  }

  async staysOn(path: string, version: string): Promise<boolean> {
    if (!this.#parts || this.#parts.rules.expires(path)) return false;
    const kept = await this.#parts.files.keptRecordOf(path);
    return kept?.loadedBy !== undefined && kept.version === version;
  }

  async *commitsOf(file: Parameters<LoadedVersions['commitsOf']>[0]): AsyncGenerator<string> {
    if (!this.#parts) return;
    const { state, files } = this.#parts;
    const { path, root, indexPath } = file;
    yield* recordsAround(state(), path)
      .flatMap(({ commits }) => commits?.[root] ?? [])
      .reverse();
    // Snapshots, and the loads of earlier releases, have their commit only as the version of the index.
    yield* this.#inSnapshots(indexPath);
    const page = await files.listRecords({ root: indexPath, limit: 1 });
    yield* page.files.map(({ version }) => version);
  }

  async *#inSnapshots(path: string): AsyncGenerator<string> {
    if (!this.#parts) return;
    const { state, names } = this.#parts;
    for (const snapshot of snapshotSetAt(state(), path)?.snapshots.toReversed() ?? []) {
      // A snapshot that has lost its metadata says nothing about the others.
      const record = await names.get(snapshot, path).catch(() => undefined);
      if (record) yield record.version;
    }
  }
}
