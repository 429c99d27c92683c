import type { ErrorCode } from '../../errors.ts';

/** What the leader knows of its checks of a loaded path against the store. Times are dates. */
export interface PathCheck {
  readonly path: string;
  /** When the last whole round began. Absent: this leader has made none, or the path has no loaded file. */
  readonly checkedAtMs?: number;
  /** Present until a round succeeds, or gets past the failure. */
  readonly failure?: {
    readonly sinceMs: number;
    readonly code: ErrorCode;
    readonly message: string;
  };
  /**
   * Why no rounds are made.
   * - `upgrade`: a member or a guest runs the previous release.
   * - `pin`: an admin had pinned the path before the upgrade.
   * - `setting`: `ufs.checksPerSecond` is 0.
   */
  readonly skipped?: 'upgrade' | 'pin' | 'setting';
}
