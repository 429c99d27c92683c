/** Every version that the bucket has had, and when it has responded. */
import { ABSENT, type Content } from './steps.ts';

export interface Version {
  readonly content: Content;
  readonly mtimeMs: number;
  readonly sinceMs: number;
}

const NONE: Version = { content: ABSENT, mtimeMs: 0, sinceMs: -Infinity };

export class Bucket {
  readonly isVersioned: boolean;
  /** The end of its last outage. */
  awayUntilMs = -Infinity;
  readonly #versions = new Map<string, Version[]>();

  constructor(isVersioned: boolean) {
    this.isVersioned = isVersioned;
  }

  put(path: string, version: Version): void {
    this.#versions.set(path, [...this.since(path, -Infinity), version]);
  }

  newest(path: string): Version {
    return this.#versions.get(path)?.at(-1) ?? NONE;
  }

  has(path: string): Content {
    return this.newest(path).content;
  }

  /** The version of that time, and all later ones. */
  since(path: string, ms: number): Version[] {
    const all = this.#versions.get(path) ?? [NONE];
    return all.slice(all.findLastIndex(({ sinceMs }) => sinceMs <= ms));
  }
}
