/** The caches as one caller may use them. */
import { mayUse } from '../../access/principal.ts';
import type { PathRule } from '../../base/path-rule.ts';
import type { FreeStatus } from '../../cached/report.ts';
import type { CacheService, CheckRequest, FreeRequest } from '../services.ts';
import { requirePath, type Use } from './use.ts';

export class CallerCache implements CacheService {
  readonly #cache: CacheService;
  readonly #use: Use;

  constructor(cache: CacheService, use: Use) {
    this.#cache = cache;
    this.#use = use;
  }

  free(request: FreeRequest, signal: AbortSignal): ReturnType<CacheService['free']> {
    requirePath(this.#use, request.path);
    const events = this.#cache.free(request, signal);
    this.#noteFree(request);
    return events;
  }

  submitFree(request: FreeRequest): FreeStatus {
    requirePath(this.#use, request.path);
    const status = this.#cache.submitFree(request);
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

  async setRule(...request: Parameters<CacheService['setRule']>): Promise<PathRule | null> {
    const [path, changes] = request;
    requirePath(this.#use, path);
    const rule = await this.#cache.setRule(path, changes);
    this.#use.note({ action: 'rule', subject: path, details: JSON.stringify(changes) });
    return rule;
  }

  #noteFree({ path, evenPinned }: FreeRequest): void {
    const details = evenPinned ? { details: 'even pinned' } : {};
    this.#use.note({ action: 'free', subject: path, ...details });
  }
}
