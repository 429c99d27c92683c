/**
 * The faults that the product is known to have. A broken promise is excused only if it is the fault's own, and the
 * history of its path has all that the fault needs. Whoever fixes a fault deletes its entry.
 */
import type { Model } from './manual/model.ts';
import type { Broken } from './manual/reports.ts';
import type { Step } from './manual/steps.ts';

interface Case extends Broken {
  readonly model: Model;
  /** The steps so far. */
  readonly played: readonly Step[];
}

export const EXCUSED: Readonly<Record<string, (it: Case) => boolean>> = {};

export function excuseOf(
  broken: Broken,
  model: Model,
  played: readonly Step[],
): string | undefined {
  return Object.keys(EXCUSED).find((kind) => EXCUSED[kind]!({ ...broken, model, played }));
}
