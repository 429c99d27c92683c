/**
 * Gathers the facts of a change for `rule.ts`, the cheapest first. A file that follows its store costs no request,
 * a loaded one costs one look at the store, and only a hidden version costs a question to all peers.
 *
 * A change that is admitted gets the version that was looked at as its condition.
 */
import type { Clock } from '../../base/clock.ts';
import { toRingloadError, type RingloadError } from '../../base/errors.ts';
import type { MountReads, OpenedFile } from '../../base/http/mount-reads.ts';
import type { NextSnapshot } from '../../base/model/snapshot-risk.ts';
import type { LookUp, ShownVersion } from '../../read/engine/records/shown-version.ts';
import type { MountConfig } from '../../stores/mounts.ts';
import { mountOf } from '../../stores/path.ts';
import type { UfsObject, UnderStores } from '../../stores/under-store.ts';
import type { ChangesInForce } from '../../versions/changes-in-force.ts';
import type { WriteOrder } from '../changes/write-order.ts';
import type { Over } from '../objects/writes.ts';
import type { HandedOut, HandOuts } from './hand-outs.ts';
import { hiddenRefusal, type OlderVersionCause } from './refusals.ts';
import { isRefused, type Act, type ChangeFacts } from './rule.ts';
import type { Switches } from './switches.ts';

export interface VersionGuardOptions {
  readonly files: { shownVersionOf(path: string, lookUp: LookUp): Promise<ShownVersion> };
  readonly handOuts: Pick<HandOuts, 'ask'>;
  readonly changes: Pick<ChangesInForce, 'isChanging' | 'isUnordered' | 'numberOf'>;
  readonly switches: Pick<Switches, 'lastMsOf'>;
  readonly order: Pick<WriteOrder, 'begin' | 'untilNumberedAt'>;
  readonly stores: UnderStores;
  readonly mounted: { readonly inForce: readonly MountConfig[] };
  readonly nextSnapshotOf: (root: string) => NextSnapshot;
  readonly clock: Clock;
}

/** What a client has asked for, and what is known of it beside the versions. */
export type RequestedChange = Pick<ChangeFacts, 'act'> &
  Partial<Pick<ChangeFacts, 'isBound' | 'fitsHidden'>>;

const NEVER_ABORTS = new AbortController().signal;

export class VersionGuard {
  readonly #options: VersionGuardOptions;

  constructor(options: VersionGuardOptions) {
    this.#options = options;
  }

  /** @param reads of the mount that asks @throws a refusal; as the store's `stat` */
  async admitDelete(path: string, reads?: MountReads): Promise<Over> {
    if (!this.#isProtected(path)) return undefined;
    const view = await this.#viewAt(path, reads);
    const { stored } = view;
    if (stored && (view.maxAgeMs !== undefined || this.#refuses({ act: 'delete' }, path, view))) {
      const { root, maxAgeMs } = view;
      const question = { path, version: stored.version, root, maxAgeMs, mount: reads?.mount };
      const out = await this.#options.handOuts.ask(question);
      const cause = causeOf(view, out, reads, this.#ageOf(stored));
      const facts = { wasCopied: out.wasCopied === true, mayBeHandedOut: cause !== undefined };
      if (this.#refuses({ act: 'delete', ...facts }, path, withPeers(view, out)))
        throw this.#refusal('delete', path, view, cause);
    }
    return overOf(view);
  }

  /** For a change that would take the place of whatever the path has. @throws as {@link admitDelete} */
  async admitReplace(path: string, reads: MountReads | undefined): Promise<Over> {
    if (reads?.agoMs === undefined || !this.#isProtected(path)) return undefined;
    const view = await this.#viewAt(path, reads);
    const wasOpened = !reads.opened || reads.opened.version !== view.stored?.version;
    const asked = await this.#withPeers(path, view);
    if (this.#refuses({ act: 'replace', wasOpened }, path, asked))
      throw this.#refusal('replace', path, view);
    return overOf(view);
  }

  /** What readers get in place of the store's object. */
  async viewOf(stored: UfsObject): Promise<ShownVersion> {
    const { path } = stored;
    return this.#withPeers(path, await this.#viewAt(path, undefined, stored));
  }

  /**
   * After the store has refused the condition of a client, which would name the same version again for ever. If
   * readers get another state than the store has, the log takes the store's as a write. Never rejects.
   */
  async reveal(path: string): Promise<void> {
    try {
      const { shown } = await this.#withPeers(path, await this.#viewAt(path));
      if (shown !== 'older' && shown !== 'deleted') return;
      const notice = await this.#options.order.begin([path], 'write');
      const stored = await this.#stat(path).catch(() => undefined);
      const left = stored && { ...stored, etag: stored.version };
      await notice.end(left === undefined || new Map([[path, left]]));
    } catch {
      // The client's next attempt comes here again.
    }
  }

  /** @throws a refusal */
  require(change: RequestedChange, path: string, view: ShownVersion): void {
    if (this.#refuses(change, path, view)) throw this.#refusal(change.act, path, view);
  }

  #refusal(
    act: Act,
    path: string,
    { root, isUnsure = false }: ShownVersion,
    cause?: OlderVersionCause,
  ): RingloadError {
    const snapshot = root === undefined ? root : { ...this.#options.nextSnapshotOf(root), root };
    return hiddenRefusal(act, path, { isUnsure, cause, snapshot });
  }

  #refuses(
    change: Partial<ChangeFacts> & { readonly act: Act },
    path: string,
    { shown, root }: ShownVersion,
  ): boolean {
    const isProtected = this.#isProtected(path);
    return isRefused({ isBound: false, ...change, shown, isProtected, isInSnapshot: !!root });
  }

  #isProtected(path: string): boolean {
    const { stores, mounted } = this.#options;
    const own = mountOf(path, stores.mounts);
    const mount = mounted.inForce.find((each) => each.path === own);
    return mount?.['protectHidden'] !== false && mount?.writes !== 'live';
  }

  /** @param known the store's object, if it was just looked at */
  async #viewAt(path: string, reads?: MountReads, known?: UfsObject): Promise<ShownVersion> {
    const { files, order } = this.#options;
    const lookUp: LookUp = async () => known ?? this.#stat(path);
    let view = await files.shownVersionOf(path, lookUp);
    // The store may have a write that was acknowledged, and whose end the log lacks yet.
    if (view.shown !== 'stored' && this.#isWritten(path)) {
      await order.untilNumberedAt(path);
      view = await files.shownVersionOf(path, lookUp);
    }
    return view.shown === 'stored' && reads?.opened
      ? this.#atMount(path, view, reads.opened)
      : view;
  }

  /**
   * A mount shows a file that is not loaded for a while, and a loaded one until it hears of the next load. So a
   * version can be hidden there alone. After a write through a peer, the last host to store the file wins.
   */
  async #atMount(path: string, view: ShownVersion, opened: OpenedFile): Promise<ShownVersion> {
    const { switches, clock } = this.#options;
    const isSinceSwitch = clock.nowMs() - opened.agoMs >= switches.lastMsOf(path);
    if (!isSinceSwitch || this.#isWritten(path)) return view;
    const stored = view.stored === undefined ? await this.#stat(path) : view.stored;
    if (this.#isWritten(path)) return view;
    const isNewer = !!stored && stored.version !== opened.version && stored.sizeBytes > 0;
    return { ...view, stored, shown: isNewer ? 'older' : 'stored' };
  }

  /** Whether the file may have been written through a peer. */
  #isWritten(path: string): boolean {
    const { changes } = this.#options;
    return changes.numberOf(path) > 0 || changes.isChanging(path) || changes.isUnordered(path);
  }

  async #withPeers(path: string, view: ShownVersion): Promise<ShownVersion> {
    const { stored, maxAgeMs } = view;
    if (!stored || maxAgeMs === undefined) return view;
    const question = { path, version: stored.version, maxAgeMs };
    return withPeers(view, await this.#options.handOuts.ask(question));
  }

  async #stat(path: string): Promise<UfsObject | null> {
    try {
      return await this.#options.stores.storeOf(path).stat(path, NEVER_ABORTS);
    } catch (thrown) {
      if (['ufs_not_found', 'invalid_argument'].includes(toRingloadError(thrown).code)) return null;
      throw thrown;
    }
  }

  /** By the store's clock. Infinity: its time cannot be true. */
  #ageOf({ path, mtimeMs }: UfsObject): number {
    const { stores, clock } = this.#options;
    const ageMs = clock.wallMs() + (stores.storeOf(path).aheadMs?.() ?? 0) - mtimeMs;
    return ageMs < 0 ? Infinity : ageMs;
  }
}

function withPeers(view: ShownVersion, { servesOther }: HandedOut): ShownVersion {
  return servesOther === true ? { ...view, shown: 'older' } : view;
}

function overOf({ stored }: ShownVersion): Over {
  return stored && stored.version;
}

/** Undefined: nobody has got the older version within that time. */
function causeOf(
  { sizeBytes }: ShownVersion,
  out: HandedOut,
  reads: MountReads | undefined,
  ageMs: number,
): OlderVersionCause | undefined {
  const isSince = (agoMs: number | undefined): boolean => agoMs !== undefined && agoMs <= ageMs;
  if (isSince(out.readAgoMs) || isSince(reads?.agoMs)) return 'read';
  if (sizeBytes === 0) return 'empty';
  if (out.isPartial === true) return 'silent';
  if (isSince(out.blindAgoMs)) return 'blind';
  return out.wasUsed === true && isSince(out.mountedAgoMs) ? 'mounted' : undefined;
}
