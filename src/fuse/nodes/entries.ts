/** Makes entries, with their nodes, of the files and directories that peers report. */
import type { Logger } from '../../base/logger.ts';
import type { Checked } from '../../base/model/checked.ts';
import { ON_SELECTED } from '../../client/peer-choice.ts';
import type { ChildrenPage } from '../../contract/values.ts';
import type { Counters } from '../settings.ts';
import type { Deadline } from './name-index.ts';
import { isAlias } from './names.ts';
import { directoryFacts, nameOf, type Node, type NodeTable } from './node-table.ts';
import type { Refetched } from './refetched.ts';

export interface Entry {
  readonly node: Node;
  readonly name: string;
  readonly isLoaded: boolean;
  /** Of a loaded file that follows its store: as a peer has told it, or as the index of names has it. */
  readonly checked?: Checked | undefined;
  readonly deadline?: Deadline;
}

export type ListedFile = ChildrenPage['files'][number];

export interface EntriesOptions {
  readonly table: NodeTable;
  readonly counters: Counters;
  readonly logger: Logger;
}

export class Entries {
  readonly #options: EntriesOptions;
  readonly #refetched: Refetched;

  constructor(options: EntriesOptions, refetched: Refetched) {
    this.#options = options;
    this.#refetched = refetched;
  }

  ofFile(
    parent: Node,
    file: ListedFile,
    checked?: Checked,
    layout = file.loaded,
    isLoaded = !!layout,
  ): Entry {
    const facts = {
      parentId: parent.id,
      path: file.path,
      isDirectory: false,
      isShadowed: false,
      version: file.version,
      sizeBytes: file.sizeBytes,
      mtimeMs: file.mtimeMs,
      segmentSizeBytes: layout?.segmented === true ? layout.segmentSizeBytes : 0,
      replicaCount: isLoaded && layout ? (layout.on ? ON_SELECTED : layout.replicaCount) : 0,
    };
    const node = this.#options.table.intern(facts, this.#refetched.isOutdated);
    return this.#entry(node, isLoaded, isLoaded ? checked : undefined);
  }

  ofDirectory(parent: Node, path: string, isShadowed: boolean): Entry {
    const facts = directoryFacts(parent.id, path, isShadowed, parent.mtimeMs);
    return this.#entry(this.#options.table.intern(facts), false);
  }

  #entry(node: Node, isLoaded: boolean, checked?: Checked): Entry {
    const { counters, logger } = this.#options;
    const name = nameOf(node);
    if (isAlias(name)) {
      counters.aliases++;
      logger.warn('a key cannot be the name of a file, and has an alias', {
        path: node.path,
        name,
      });
    }
    return { node, name, isLoaded, checked };
  }
}
