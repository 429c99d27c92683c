/**
 * The metrics as one caller may see them.
 *
 * A series keeps its value and loses the labels that name a path of others, so the alerts fire for every
 * scraper. Series that are then equal become one. A path is known by its form, so a new metric is covered too.
 */
import { CONTROL_CHARACTER, printable } from '../../base/text/printable.ts';
import { NOBODY, partsOf, type Principal } from '../../read/rights/principal.ts';
import { METRIC_PREFIX, type MetricName, metricRow } from './metric-table.ts';

type Label = readonly [name: string, value: string];

const SERIES = new RegExp(`^${METRIC_PREFIX}(\\w+)\\{(.*)\\} (\\S+)$`, 's');
const LABEL = /(\w+)="((?:[^"\\]|\\.)*)"/gs;
/** Their values have a meaning only together with the path, or are made from it. */
const OF_A_PATH = ['schedule', 'snapshot'];
const MERGES = { sum: (a: number, b: number) => a + b, min: Math.min, max: Math.max };

/**
 * @param caller undefined: it has no token
 * @param text in the format of Prometheus
 */
export function metricsSeenBy(caller: Principal | undefined, text: string): string {
  const lines: string[] = [];
  const merged = new Map<string, { readonly at: number; value: number }>();
  for (const line of text.split('\n')) {
    const [, metric, listed = '', figure = ''] = SERIES.exec(line) ?? [];
    const labels = Array.from(listed.matchAll(LABEL), labelOf);
    if (labels.some((label) => isOfOtherPrincipal(caller, label))) continue;
    const seen = seenLabels(caller, labels);
    if (seen === labels && !labels.some(([, value]) => CONTROL_CHARACTER.test(value))) {
      lines.push(line);
      continue;
    }
    const series = `${METRIC_PREFIX}${metric ?? ''}${seen.length > 0 ? `{${seen.map(textOf).join()}}` : ''}`;
    const known = merged.get(series);
    const merge = MERGES[metricRow(metric as MetricName).merged ?? 'sum'];
    const value = known ? merge(known.value, Number(figure)) : Number(figure);
    const at = known?.at ?? lines.length;
    merged.set(series, { at, value });
    lines[at] = `${series} ${value}`;
  }
  return lines.join('\n');
}

function isOfOtherPrincipal(caller: Principal | undefined, [name, value]: Label): boolean {
  return name === 'principal' && caller?.role !== 'admin' && value !== caller?.name;
}

/** The same list if the caller may see all of it. */
function seenLabels(caller: Principal | undefined, labels: readonly Label[]): readonly Label[] {
  const isHidden = ([name, value]: Label): boolean => {
    if (name === 'route' || name === 'fuse') return false;
    // A directory of the peer's host.
    if (value.startsWith('/')) return caller === undefined;
    return value.includes('://') && partsOf(caller ?? NOBODY, value).length === 0;
  };
  return labels.some(isHidden)
    ? labels.filter((label) => !isHidden(label) && !OF_A_PATH.includes(label[0]))
    : labels;
}

function labelOf([, name = '', text = '']: RegExpMatchArray): Label {
  return [name, text.replace(/\\(.)/gs, (_, next: string) => (next === 'n' ? '\n' : next))];
}

function textOf([name, value]: Label): string {
  return `${name}="${printable(value).replace(/["\\]/g, '\\$&')}"`;
}
