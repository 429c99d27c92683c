/**
 * What is wrong with a host that still runs. The part that judges a disk, a store or another peer reports
 * here. The log, the metric `ailment` with its alert, `cluster status` and `doctor` all follow from that.
 */
import type { PeerId } from './ids.ts';
import type { Logger } from './logger.ts';

/** The first word is the subject of the finding in `doctor`. */
type AilmentKind =
  | 'disk_failed'
  | 'disk_hangs'
  | 'disk_full'
  | 'disk_emptied'
  | 'disk_oversize'
  | 'store_hangs'
  | 'member_slow'
  | 'guest_stalled';

export interface Ailment {
  readonly kind: AilmentKind;
  /** The path of the directory or store, or the address of the peer. */
  readonly subject: string;
  /** A lower-case phrase. It follows the address of the host. */
  readonly text: string;
  readonly remedy: string;
  /** The peer that has the ailment. Absent: the peer that reports it. */
  readonly peer?: PeerId;
}

export class Ailments {
  readonly #logger: Logger;
  readonly #bySource = new Map<string, readonly Ailment[]>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Replaces all that `source` has reported. An ailment is logged when it begins and when it ends. */
  report(source: string, ailments: readonly Ailment[]): void {
    const before = this.#bySource.get(source) ?? [];
    if (ailments.length > 0) this.#bySource.set(source, ailments);
    else this.#bySource.delete(source);
    for (const { kind, subject } of without(before, ailments))
      this.#logger.info('an ailment has ended', { kind, subject });
    for (const { kind, subject, text, remedy } of without(ailments, before))
      this.#logger.warn('an ailment has begun', { kind, subject, reason: text, remedy });
  }

  list(): Ailment[] {
    return [...this.#bySource.values()].flat();
  }
}

export function isDiskAilment({ kind }: { readonly kind: string }): boolean {
  return kind.startsWith('disk_');
}

export function isOutOfUse(ailments: readonly Ailment[], directory: string): boolean {
  return ailments.some(
    ({ kind, subject }) =>
      subject === directory && (kind === 'disk_failed' || kind === 'disk_hangs'),
  );
}

function without(ailments: readonly Ailment[], others: readonly Ailment[]): Ailment[] {
  return ailments.filter(
    ({ kind, subject }) => !others.some((each) => each.kind === kind && each.subject === subject),
  );
}
