/** The table and the closing line of a benchmark, with what one needs to judge them. */
import { cpus, loadavg, release, totalmem } from 'node:os';
import { type Comparison, type Sample, cpuPerUnit, median, rateOf } from './pairs.ts';

const COLUMNS = [
  '',
  'MB/s',
  'objects/s',
  'CPU-s/GB',
  'CPU us/object',
  'peak MB',
  'seconds',
  'first / this',
];

/**
 * A figure as every benchmark prints it: the median, with the lowest and the highest round, as in
 * `5.5 (5.3–5.9)`. A single round has no brackets, and a figure that was not measured is `-`.
 */
export function spread(rounds: readonly number[], digits: number): string {
  if (rounds.length === 0 || !rounds.every(Number.isFinite)) return '-';
  // Rounded first, so that a tiny negative difference is not printed as -0.
  const text = (value: number): string => Number(value.toFixed(digits)).toFixed(digits);
  const middle = text(median(rounds));
  if (rounds.length === 1) return middle;
  return `${middle} (${text(Math.min(...rounds))}–${text(Math.max(...rounds))})`;
}

/** What one round has measured, and with how many decimals it is printed. */
export type Figure = readonly [name: string, value: number, digits: number];

/** A line for each figure, with its {@link spread}. */
export function printFigures(title: string, rounds: readonly (readonly Figure[])[]): void {
  const all = rounds.flat();
  const digitsByName = new Map(all.map(([name, , digits]) => [name, digits]));
  const lines = [...digitsByName].map(([name, digits]) => {
    const values = all.filter(([other]) => other === name).map(([, value]) => value);
    return [name, spread(values, digits)];
  });
  printTable([[title, ''], ...lines]);
}

/** With `json`, one document in place of the table; the closing line stays the last line. */
export function printReport(
  name: string,
  comparison: Comparison,
  notes: readonly string[],
  { json = false }: { readonly json?: boolean } = {},
): void {
  if (json) {
    console.log(JSON.stringify(documentOf(name, comparison, notes), undefined, 2));
    console.log(closingLine(name, comparison));
    return;
  }
  const rows = [...comparison.samples].map(([contender, samples]) => [
    contender.name,
    ...figures(samples),
    ratioTo(samples, comparison),
  ]);
  console.log(`\n${name}\n`);
  printTable([COLUMNS, ...rows]);
  console.log(`\n${[hostLine(), ...notes].join('\n')}`);
  console.log(closingLine(name, comparison));
}

/** `name ratio=… cpu_ratio=… limit=…`: what scripts read. */
export function closingLine(name: string, { ratio, cpuRatio, limitRatio }: Comparison): string {
  const limit = limitRatio === undefined ? 'none' : limitRatio.toFixed(3);
  return `${name} ratio=${ratio.toFixed(3)} cpu_ratio=${cpuRatio.toFixed(3)} limit=${limit}`;
}

/** Rate of the subject, which is the first, over the rate of these samples, round by round. */
function ratioTo(samples: readonly Sample[], comparison: Comparison): string {
  const [subject = []] = comparison.samples.values();
  const ratios = subject.map((own, index) => rateOf(own) / rateOf(samples[index] ?? own));
  return spread(ratios, 2);
}

function documentOf(name: string, comparison: Comparison, notes: readonly string[]): unknown {
  const { ratio, cpuRatio, limitRatio, samples } = comparison;
  return {
    name,
    host: hostLine(),
    notes,
    ratio,
    cpuRatio,
    limitRatio,
    contenders: [...samples].map(([contender, runs]) => ({ name: contender.name, runs })),
  };
}

function figures(samples: readonly Sample[]): string[] {
  const cell = (digits: number, figure: (sample: Sample) => number): string =>
    spread(samples.map(figure), digits);
  const hasBytes = samples.some(({ bytes }) => bytes > 0);
  const hasPeak = samples.some(({ peakBytes }) => peakBytes > 0);
  return [
    hasBytes ? cell(0, ({ bytes, seconds }) => bytes / seconds / 1e6) : '-',
    cell(0, ({ objects, seconds }) => objects / seconds),
    hasBytes ? cell(2, (sample) => 1e9 * cpuPerUnit(sample)) : '-',
    cell(0, ({ cpuSeconds, objects }) => (1e6 * cpuSeconds) / objects),
    hasPeak ? cell(0, ({ peakBytes }) => peakBytes / 1e6) : '-',
    cell(2, ({ seconds }) => seconds),
  ];
}

/** First column to the left, figures to the right. */
export function printTable(rows: readonly (readonly string[])[]): void {
  const widths = (rows[0] ?? []).map((_, column) =>
    Math.max(...rows.map((row) => (row[column] ?? '').length)),
  );
  for (const row of rows) {
    const cells = widths.map((width, column) => {
      const cell = row[column] ?? '';
      return column === 0 ? cell.padEnd(width) : cell.padStart(width);
    });
    console.log(cells.join('  ').trimEnd());
  }
}

/** The machine, and how busy it is just now. */
export function hostLine(): string {
  const [first] = cpus();
  const memory = (totalmem() / 2 ** 30).toFixed(0);
  const load = loadavg()
    .map((value) => value.toFixed(1))
    .join(' ');
  return `${cpus().length} × ${first?.model ?? 'unknown CPU'}, ${memory} GiB, Linux ${release()}, Node ${process.version}, load average ${load}`;
}
