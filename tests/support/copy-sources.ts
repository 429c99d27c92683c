/** The members that a loader copies from, as a test sets them. */
import type { CopySources } from '../../src/transfer/peers/copy-sources.ts';
import type { SegmentLoader } from '../../src/transfer/segment-loader.ts';

export class SetSources implements Pick<CopySources, keyof CopySources> {
  draining: readonly string[] = [];
  readonly #suspects = new Set<string>();
  #listener: Parameters<CopySources['watchSuspects']>[0] = () => undefined;

  static of(loader: SegmentLoader): SetSources {
    const sources = new SetSources();
    loader.connect(sources);
    return sources;
  }

  suspect(endpoint: string): void {
    this.#suspects.add(endpoint);
    this.#listener((each) => each === endpoint);
  }

  drainingEndpoints(): readonly string[] {
    return this.draining;
  }

  isSuspect(endpoint: string): boolean {
    return this.#suspects.has(endpoint);
  }

  hasMissedReload(): boolean {
    return false;
  }

  noteCopied(): void {}

  watchSuspects(listener: Parameters<CopySources['watchSuspects']>[0]): void {
    this.#listener = listener;
  }
}
