/**
 * A peer that is cut off may serve outdated files, such as a snapshot that was rolled back. So its response counts only
 * if no other known peer responds without being cut off. This finds such a peer.
 *
 * All candidates are probed at once. One that has lately failed its probe is probed again, but nobody waits for that,
 * so reads stay fast in a cluster without a quorum.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { CUT_OFF_FIELD } from '../base/http/cut-off.ts';

/** A finding is used for so long without a new probe. */
const FRESH_MS = 2000;
/** For so long after a failed probe, nobody waits for the next one. */
const LATELY_MS = 60_000;

interface Finding {
  readonly isCurrent: boolean | Promise<boolean>;
  readonly atMs: number;
}

export function saysCutOff(headers: IncomingHttpHeaders): boolean {
  return headers[CUT_OFF_FIELD[0]] === CUT_OFF_FIELD[1];
}

export class CurrentPeers {
  readonly #probe: (origin: string) => Promise<IncomingHttpHeaders>;
  readonly #findings = new Map<string, Finding>();

  /** @param probe resolves with the headers of any response of that peer, or rejects soon */
  constructor(probe: (origin: string) => Promise<IncomingHttpHeaders>) {
    this.#probe = probe;
  }

  /** One of the candidates that responds, and is not cut off. Never rejects. */
  async otherThan(cutOff: string, candidates: readonly string[]): Promise<string | undefined> {
    this.#note(cutOff, false);
    const asked = candidates.map(async (origin) => {
      if (await this.#isCurrent(origin)) return origin;
      throw new Error('it is no better');
    });
    return Promise.any(asked).catch(() => undefined);
  }

  #isCurrent(origin: string): Finding['isCurrent'] {
    const known = this.#findings.get(origin);
    const ageMs = performance.now() - (known?.atMs ?? -Infinity);
    if (known && ageMs < FRESH_MS) return known.isCurrent;
    const probed = this.#probe(origin)
      .then(
        (headers) => !saysCutOff(headers),
        () => false,
      )
      .then((isCurrent) => this.#note(origin, isCurrent));
    return this.#note(origin, known?.isCurrent === false && ageMs < LATELY_MS ? false : probed);
  }

  #note<Value extends Finding['isCurrent']>(origin: string, isCurrent: Value): Value {
    this.#findings.set(origin, { isCurrent, atMs: performance.now() });
    return isCurrent;
  }
}
