/** Opens what makes a client's change happen once, and not late. */
import type { Metrics } from '../../../admin/obs/metrics.ts';
import { catchUp } from '../../../admin/services/catch-up.ts';
import type { ClusterParts } from '../../../peers/cluster-parts.ts';
import { Attempts } from '../../../write/once/attempt.ts';
import { Pauses } from '../../../write/once/pauses.ts';
import type { LocalParts } from '../local-parts.ts';

interface Context {
  readonly local: Pick<LocalParts, 'clock' | 'stalls'>;
  readonly cluster: ClusterParts;
  readonly metrics: Pick<Metrics, 'count'>;
}

export function openOnceParts({ local, cluster, metrics }: Context): {
  readonly pauses: Pauses;
  readonly attempts: Attempts;
} {
  const { clock, stalls } = local;
  const onRefused = (): void => metrics.count('changes_refused_after_pause_total', {});
  const pauses = new Pauses({ clock, stalls, onRefused });
  const attempts = new Attempts({
    clock,
    pauses,
    requests: () => cluster.state.current.requests,
    catchUp: () => catchUp({ ...cluster, clock }),
  });
  return { pauses, attempts };
}
