/** The caches as one caller may use them. */
import { ANYONE, mayUse } from '../../../read/rights/principal.ts';
import type { PathRule, RuleChanges } from '../../../base/model/path-rule.ts';
import type { FreeStatus } from '../../../retention/cache-report.ts';
import { adminPinsOf } from '../../../cluster/state/rule-book.ts';
import type { CacheService, CheckRequest, FreeRequest } from '../../contract/services.ts';
import { requireAdmin, requirePath, type Use } from './use.ts';
import type { CallerSnapshots } from './caller-snapshots.ts';

export class CallerCache implements Omit<CacheService, 'endPin'> {
  readonly #cache: CacheService;
  readonly #use: Use;
  readonly #snapshots: CallerSnapshots;

  constructor(cache: CacheService, use: Use, snapshots: CallerSnapshots) {
    this.#snapshots = snapshots;
    this.#cache = cache;
    this.#use = use;
  }

  free(request: FreeRequest, signal: AbortSignal): ReturnType<CacheService['free']> {
    this.#requireFree(request);
    const events = this.#cache.free(this.#owned(request), signal, this.#use.attempt());
    this.#noteFree(request);
    return events;
  }

  submitFree(request: FreeRequest): FreeStatus {
    this.#requireFree(request);
    const status = this.#cache.submitFree(this.#owned(request), this.#use.attempt());
    this.#noteFree(request);
    return status;
  }

  async freeStatus(path: string): Promise<FreeStatus | undefined> {
    requirePath(this.#use, path);
    return this.#cache.freeStatus(path);
  }

  stopFree(path: string): boolean {
    requirePath(this.#use, path);
    const stopped = this.#cache.stopFree(path);
    if (stopped) this.#use.note({ action: 'stop', subject: path, details: 'free' });
    return stopped;
  }

  check(request: CheckRequest, signal: AbortSignal): ReturnType<CacheService['check']> {
    requirePath(this.#use, request.path);
    if (!this.#use.links.concern(request.path)) return this.#cache.check(request, signal);
    return this.#checkWithinLinks(request, signal);
  }

  async *#checkWithinLinks(
    request: CheckRequest,
    signal: AbortSignal,
  ): ReturnType<CacheService['check']> {
    const { links } = this.#use;
    const limit = await links.limit([request.path]);
    yield* this.#cache.check(
      { ...request, ...limit, shows: (record) => links.allow(record) },
      signal,
    );
  }

  rules(): readonly PathRule[] {
    return this.#cache.rules().filter(({ path }) => mayUse(this.#use.caller, path));
  }

  /** Includes rules of directories above the caller's paths, because they apply to these too. */
  rulesFor(path: string): readonly PathRule[] {
    requirePath(this.#use, path);
    return this.#cache.rulesFor(path);
  }

  async setRule(path: string, changes: RuleChanges): Promise<PathRule | null> {
    const { caller } = this.#use;
    const isUnpin = changes.pinned === null && Object.keys(changes).length === 1;
    if (!isUnpin) requireAdmin(this.#use, 'change a rule');
    requirePath(this.#use, path);
    // The role load may end the pins of its own loads.
    let rule =
      caller.role === 'admin'
        ? undefined
        : await this.#cache.endPin(path, caller.name, this.#use.attempt());
    if (rule === undefined) {
      requireAdmin(this.#use, `unpin ${path}, which none of its loads has pinned`);
      rule = await this.#cache.setRule(
        path,
        changes,
        caller === ANYONE ? undefined : caller.name,
        this.#use.attempt(),
      );
    }
    this.#use.note({ action: 'rule', subject: path, details: JSON.stringify(changes) });
    return rule;
  }

  async keep(path: string, keepMs: number): Promise<PathRule | null> {
    const { caller } = this.#use;
    requirePath(this.#use, path);
    const owner = caller === ANYONE ? undefined : caller.name;
    const rule = await this.#cache.keep(path, keepMs, owner, this.#use.attempt());
    this.#use.note({ action: 'rule', subject: path, details: JSON.stringify({ keepMs }) });
    return rule;
  }

  /** The role load may free what loads have pinned for a time, but not what an admin has pinned. */
  #requireFree({ path, evenPinned }: FreeRequest): void {
    requirePath(this.#use, path);
    if (evenPinned) this.#snapshots.requireFree(path);
    if (!evenPinned || !adminPinsOf(this.#cache.rules()).pinsAnyOf(path)) return;
    requireAdmin(this.#use, `free what an admin has pinned of ${path}`);
  }

  #owned(request: FreeRequest): FreeRequest {
    const { caller } = this.#use;
    return caller === ANYONE ? request : { ...request, owner: caller.name };
  }

  #noteFree({ path, evenPinned }: FreeRequest): void {
    const details = evenPinned ? { details: 'even pinned' } : {};
    this.#use.note({ action: 'free', subject: path, ...details });
  }
}
