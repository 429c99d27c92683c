/**
 * Promise 2: a peer changes the bucket only as a request asks, and destroys no version on the strength of an
 * older one (`semantics/writes.md`).
 */
import type { Model } from './model.ts';
import { causesOfRead } from './readers.ts';
import type { Causes } from './refusals.ts';
import { ABSENT, filesIn, isWithin, type Content } from './steps.ts';

/** One request that writes. */
export type Write =
  | { readonly kind: 'put'; readonly path: string; readonly content: Content }
  | { readonly kind: 'delete'; readonly path: string; readonly ifMatch: boolean }
  | { readonly kind: 'copy' | 'rename'; readonly path: string; readonly source: string };

export class Originals {
  /** The request under way. */
  write: Write | undefined;
  readonly #model: Model;
  /** The versions of the bucket beside which an older one was handed out, and those that a copy has taken. */
  readonly #passedOver = new Set<object>();
  readonly #copied = new Set<object>();

  constructor(model: Model) {
    this.#model = model;
  }

  handOut(path: string, content: Content): void {
    const newest = this.#model.bucket.newest(path);
    if (content !== ABSENT && content !== newest.content) this.#passedOver.add(newest);
  }

  /** Why a peer may refuse the write. */
  causesOf(write: Write, sinceMs: number): Causes {
    const model = this.#model;
    const common = { ufs_unavailable: model.isStoreAway(sinceMs) };
    if (write.kind === 'put') return common;
    if (write.kind === 'delete')
      return {
        ...common,
        invalid_argument:
          !write.ifMatch && (this.#mayBeHidden(write.path, sinceMs) || this.#cannotTell(sinceMs)),
      };
    const { path, source } = write;
    const sources = filesIn(source);
    const isStored = (it: string): boolean => model.bucket.has(it) !== ABSENT;
    const isHidden = sources.some((it) => this.#mayBeHidden(it, sinceMs));
    const shown = model.shownOf(sources[0]!);
    if (write.kind === 'copy')
      return {
        ...(shown.held && causesOfRead(model, source, shown, sinceMs)),
        ...common,
        ufs_not_found:
          shown.held?.versions.has(ABSENT) ||
          (!isStored(source) && (shown.mayBePlain || source === path)),
        invalid_argument: source === path && shown.held && isHidden,
      };
    const isFile = sources[0] === source;
    return {
      ...common,
      ufs_not_found: !sources.some(isStored),
      ufs_changed: isHidden && (isFile || sources.some((it) => model.shownOf(it).held)),
      conflict: !isFile && filesIn(path).some(isStored),
    };
  }

  /** Whether the members may not know if a file was loaded: two are unreachable or lost, or one beside a load. */
  #cannotTell(sinceMs: number): boolean {
    const { hosts, passes } = this.#model;
    return hosts.faultCount + hosts.awayCount(sinceMs) >= (passes.size > 0 ? 1 : 2);
  }

  /** Whether readers may get another version than the bucket has. */
  #mayBeHidden(path: string, sinceMs: number): boolean {
    const model = this.#model;
    return [...model.mayGet(path, sinceMs)].some((it) => it !== model.bucket.has(path));
  }

  /** To be called just before a peer changes the bucket. */
  check(path: string, content: Content): void {
    const model = this.#model;
    const text = `${this.write?.kind ?? 'no request'} turns v${model.bucket.has(path)} into v${content}`;
    const isAllowed = content === ABSENT ? this.#mayDelete(path) : this.#mayPut(path, content);
    model.require(isAllowed, '2 the bucket loses nothing unasked', path, text);
  }

  #mayPut(path: string, content: Content): boolean {
    const [model, write] = [this.#model, this.write];
    if (!write || write.kind === 'delete' || !isWithin(write.path, path)) return false;
    if (write.kind === 'put') return content === write.content;
    const source = write.source + path.slice(write.path.length);
    const newest = model.bucket.newest(source);
    if (content === newest.content) return !!this.#copied.add(newest);
    this.handOut(source, content);
    return source !== path && model.shownOf(source).held?.versions.has(content) === true;
  }

  #mayDelete(path: string): boolean {
    const [model, write] = [this.#model, this.write];
    const newest = model.bucket.newest(path);
    if (write?.kind === 'rename' && isWithin(write.source, path))
      return model.bucket.has(write.path + path.slice(write.source.length)) === newest.content;
    if (write?.kind !== 'delete' || write.path !== path) return false;
    const isHidden = !model.mayGet(path, model.nowMs()).has(newest.content);
    return write.ifMatch || !isHidden || !this.#passedOver.has(newest) || this.#copied.has(newest);
  }
}
