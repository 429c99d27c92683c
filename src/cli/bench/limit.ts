/**
 * Names the limit that the rows of `ringload bench` show. Pure.
 *
 * Every host has its share of each load and of each epoch, so the limit is the part that gives some host the
 * lowest rate. Reads pass through disks and links, so they are named only when they are far below both.
 */
import type { BenchFigure, BenchRow } from '../../contract/schemas/bench.ts';
import { formatRate } from '../text/format.ts';

export interface Row extends Omit<BenchRow, 'part'> {
  readonly part: BenchRow['part'] | `${'http' | 'mount'}${1 | 32}`;
}

export interface Limit {
  readonly part: 'store' | 'disk' | 'link' | 'reads' | 'cpu' | 'setting';
  /** Absent: no host stands out. */
  readonly host?: string;
  readonly bytesPerSecond: number;
  readonly text: string;
}

/** A limit, with the rate for one host by which it is compared. */
type Candidate = Limit & { readonly rank: number };

/** A host stands out below this share of the others' rate. */
const ODD_SHARE = 0.6;
const BUSY_SHARE = 0.9;

export function slowestFirst({ part, figures }: Row): BenchFigure[] {
  return figures.toSorted((a, b) => (part === 'firstByte' ? b.value - a.value : a.value - b.value));
}

export function medianOf(sorted: readonly BenchFigure[]): number {
  const middle = (sorted.length - 1) / 2;
  return ((sorted[Math.floor(middle)]?.value ?? 0) + (sorted[Math.ceil(middle)]?.value ?? 0)) / 2;
}

export function limitOf(rows: readonly Row[]): Limit | undefined {
  const sorted = rows
    .flatMap((row) => candidateOf(row, rows) ?? [])
    .sort((a, b) => a.rank - b.rank);
  if (!sorted[0]) return undefined;
  const { rank: _rank, ...limit } = sorted[0];
  // A store is usually the slowest part, and matters only until the data is loaded.
  const isStore = limit.part === 'store' || limit.part === 'setting';
  return isStore && sorted[1]
    ? { ...limit, text: `${limit.text}. Next: ${sorted[1].text}` }
    : limit;
}

function candidateOf(row: Row, rows: readonly Row[]): Candidate | undefined {
  const figures = slowestFirst(row);
  const [slowest] = figures;
  if (!slowest) return undefined;
  const { host, directory = '', value } = slowest;
  const rate = formatRate(value);
  const isAlike = figures.length > 1 && value >= ODD_SHARE * medianOf(figures.slice(1));
  const alike = isAlike ? ', like the others' : '';
  switch (row.part) {
    case 'allPeers':
      return storeLimit(row, slowest, rows);
    case 'diskWrite':
    case 'diskRead': {
      // Segments are spread over the disks of a host, so each of them waits for the slowest.
      const rank = value * figures.filter((other) => other.host === host).length;
      const verb = row.part === 'diskWrite' ? 'writes' : 'reads';
      return at('disk', slowest, `the disk ${directory} of ${host} ${verb} ${rate}${alike}`, rank);
    }
    case 'linkSend':
    case 'linkReceive': {
      const hosts = new Set(
        rows.flatMap((it) => (it.part.startsWith('link') ? it.figures : [])).map((it) => it.host),
      );
      const verb = row.part === 'linkSend' ? 'sends' : 'receives';
      const text =
        hosts.size === 2
          ? `the link between ${[...hosts].join(' and ')} carries ${rate}`
          : `the link of ${host} ${verb} ${rate}${alike}`;
      return at('link', slowest, text);
    }
    case 'http32':
    case 'mount32':
      return at(
        'reads',
        slowest,
        `32 readers on this host get ${rate} from ${host}${alike}`,
        2 * value,
      );
    default:
      return undefined;
  }
}

/**
 * Peers share a store unevenly, so only a peer that is also slow alone is blamed. Its link comes first if
 * that is about as slow.
 */
function storeLimit(
  { figures, total = 0 }: Row,
  slowest: BenchFigure,
  rows: readonly Row[],
): Candidate {
  const alone = rows.filter(({ part }) => part === 'onePeer').flatMap(slowestFirst);
  const [odd] = alone;
  if (
    odd &&
    !odd.isBrief &&
    odd.host === slowest.host &&
    Math.max(odd.value, slowest.value) < ODD_SHARE * medianOf(alone.slice(1))
  )
    return at(
      'store',
      odd,
      `the store gives ${odd.host} only ${formatRate(odd.value)}`,
      odd.value / ODD_SHARE,
    );
  const whom = figures.length > 1 ? `all ${figures.length} peers together` : slowest.host;
  const doubt = slowest.isBrief ? ', or more with a larger sample' : '';
  const text = `the store gives ${whom} ${formatRate(total)}${doubt}`;
  const setback = [...figures, ...alone].find((it) => it.setback !== undefined)?.setback;
  const { host: _host, ...limit } = at(
    'store',
    { ...slowest, value: total, ...(setback !== undefined && { setback }) },
    text,
    total / figures.length,
  );
  return limit;
}

/** The part itself, unless a setting or a thread has held it back. A store that throttles comes first. */
function at(
  part: Limit['part'],
  figure: BenchFigure,
  text: string,
  rank = figure.value,
): Candidate {
  const { host, value: bytesPerSecond, setting, setback, busyShare = 0 } = figure;
  const facts = { host, bytesPerSecond, rank };
  if (setback !== undefined) return { part, text: `${text}, and ${setback}`, ...facts };
  if (setting !== undefined)
    return { part: 'setting', text: `the setting ${setting}, with which ${text}`, ...facts };
  if (busyShare < BUSY_SHARE) return { part, text, ...facts };
  return {
    part: 'cpu',
    text: `the CPU, because one thread is always busy while ${text}`,
    ...facts,
  };
}
