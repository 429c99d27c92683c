/**
 * How long the kernel and the daemon may use what the peers have said about a name.
 *
 * | an entry                                  | is valid                                 |
 * |-------------------------------------------|------------------------------------------|
 * | of a snapshot's file, or of a directory   | until a peer reports a change            |
 * | of another loaded file                    | the same, and until the peer's deadline  |
 * | of a file that was never loaded           | the same, and for `refreshMs` at most    |
 * | of a file with a bound on its freshness   | not at all: each use asks a peer         |
 * | of a directory in a live store            | not at all: see `live-directories.ts`    |
 *
 * The kernel loses such a name a quarter of the bound before its deadline. So a program's next use of the file is a
 * lookup, which the index of names answers at once, and which has its page of names renewed (`loaded-names.ts`).
 *
 * The listing of a snapshot is valid until a peer reports a change. Any other is valid for `refreshMs` at most,
 * because nobody reports the files that are added to the store.
 *
 * Before Linux 6.2 a notification cannot let a name expire, but only remove it, and with the name of a
 * directory go working directories and mounts inside. There the kernel gets such names for a moment only,
 * and the tree remembers them for as long as they are valid.
 */
import { snapshotPlaceOf } from '../../base/model/snapshots/snapshot-path.ts';
import { RuleBook } from '../../cluster/state/rule-book.ts';
import { MINOR } from '../kernel/protocol.ts';
import type { FuseSettings, KernelFacts } from '../settings.ts';
import { type ChangedPaths, touchesAny } from './changed-paths.ts';
import type { Entry } from './entries.ts';
import { kernelMsOf, NO_DEADLINE, type Deadline } from './name-index.ts';
import type { NamesFrom } from './names-from.ts';
import { directoryFacts, nameOf, type Node, type NodeTable } from './node-table.ts';

export interface ValidityOptions {
  readonly settings: Pick<FuseSettings, 'refreshMs'>;
  readonly kernel: Pick<KernelFacts, 'minor'>;
  readonly table: NodeTable;
  readonly changed: ChangedPaths;
  readonly namesFrom: NamesFrom;
  /** Whether changes are being heard of in time. */
  readonly isCurrent: () => boolean;
}

/** When the peers were asked. */
export interface AskedAt {
  readonly atMs: number;
  /** Changes that had been reported until then. */
  readonly changeCount: number;
}

const CHANGE_MAX_COUNT = 256;
/** A name that is missing may appear through a load, which has to show within a second. */
const MISSING_VALID_MS = 500;
const SELF_EXPIRY_MS = 500;

export class Validity {
  /** The rules of the cluster that touch the mount. */
  rules = new RuleBook([]);
  /** False until the rules are known. */
  areChangesReported = false;
  readonly isKernelOld: boolean;
  readonly #options: ValidityOptions;
  readonly #changes: string[] = [];

  constructor(options: ValidityOptions) {
    this.#options = options;
    this.isKernelOld = options.kernel.minor < MINOR.EXPIRE_ONLY;
  }

  stamp(): AskedAt {
    return { atMs: performance.now(), changeCount: this.#options.changed.count };
  }

  /** What was asked of the peers before now is not valid at and below the path. */
  changed(path: string): void {
    this.#options.changed.add(path);
    if (this.#changes.push(path) > CHANGE_MAX_COUNT) this.#changes.shift();
  }

  /** Whether a rule limits how old the version of the file may be. */
  isBounded(path: string): boolean {
    const { freshness } = this.rules.effective(path);
    return freshness !== undefined && freshness !== 'immutable' && !snapshotPlaceOf(path);
  }

  /** Whether peers ask the store at each lookup of the file, as in a live store. */
  isAlwaysChecked(path: string): boolean {
    const { freshness } = this.rules.effective(path);
    return (
      typeof freshness === 'object' && freshness.revalidateAfterMs === 0 && this.isBounded(path)
    );
  }

  /** How much longer the kernel may use an entry. */
  entryValidMs(entry: Entry, stamp: AskedAt): number {
    const validMs = this.changelessMs(entry, stamp);
    return Math.min(validMs, kernelMsOf(this.deadlineOf(entry, stamp), performance.now()));
  }

  /** The same without its deadline. */
  changelessMs({ node, isLoaded }: Entry, stamp: AskedAt): number {
    const validMs = this.validMs(node.path, node.isDirectory ? 'directory' : isLoaded, stamp);
    return this.limitedMs(node, validMs);
  }

  deadlineOf({ node, checked, deadline = NO_DEADLINE }: Entry, { atMs }: AskedAt): Deadline {
    if (!checked) return deadline;
    const { namesFrom } = this.#options;
    const { ageMs, leftMs } = checked;
    const isOld = atMs - ageMs < namesFrom.switchedMs || namesFrom.isOvertaken(node, atMs);
    return { untilMs: isOld ? 0 : atMs + leftMs, marginMs: (ageMs + leftMs) / 4 };
  }

  /** The part of a time for which the kernel may get the name of a node. */
  limitedMs(node: Node, validMs: number): number {
    if (!this.isKernelOld) return validMs;
    const isLimited = this.expiresByItself(node.parentId, node.path, nameOf(node));
    return isLimited ? Math.min(validMs, SELF_EXPIRY_MS) : validMs;
  }

  /** Whether the name may be a directory's on an old kernel. It must get no notification then. */
  expiresByItself(parentId: number, path: string, name: string): boolean {
    if (!this.isKernelOld) return false;
    return [false, true].some((isShadowed) => {
      const directory = this.#options.table.find(directoryFacts(parentId, path, isShadowed, 0));
      return directory !== undefined && nameOf(directory) === name;
    });
  }

  missingValidMs(path: string, stamp: AskedAt): number {
    return Math.min(MISSING_VALID_MS, this.validMs(path, false, stamp));
  }

  /** For the names of a snapshot, which no freshness rule concerns. */
  mayListFrom(directory: string, stamp: AskedAt): boolean {
    const { settings, isCurrent } = this.#options;
    const isRecent = performance.now() < stamp.atMs + settings.refreshMs;
    return isCurrent() && isRecent && !this.hasChanged(directory, stamp);
  }

  hasChanged(path: string, { changeCount }: AskedAt): boolean {
    const newCount = this.#options.changed.count - changeCount;
    if (newCount > this.#changes.length) return true;
    return newCount > 0 && touchesAny(this.#changes.slice(-newCount), path);
  }

  validMs(path: string, isLoaded: boolean | 'directory', stamp: AskedAt): number {
    if (this.hasChanged(path, stamp)) return 0;
    const isBounded = this.isBounded(path);
    // The peer's response may be as old as the rule allows, so nothing is left for the kernel. The name of
    // a directory has no version, and its lookup would cost each open two requests to the store.
    if (isBounded && (isLoaded !== 'directory' || this.isAlwaysChecked(path))) return 0;
    if (!isBounded && isLoaded !== false && this.areChangesReported) return Infinity;
    return stamp.atMs + this.#options.settings.refreshMs - performance.now();
  }
}
