/**
 * Sizes and durations as text. Inside the program a size is a whole number of bytes and a duration
 * is a number of milliseconds. Text is parsed and printed only where it enters or leaves the
 * program.
 */
import { invalidArgument } from './errors.ts';

export const KIB = 1024;
export const MIB = 1024 * KIB;
export const GIB = 1024 * MIB;

const IEC_UNITS = ['KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB'] as const;

const BYTE_UNITS: Readonly<Record<string, number>> = { k: 1, m: 2, g: 3, t: 4, p: 5 };
/** Every spelling of a unit of time is matched by one of these. */
const DURATION_UNITS_MS: readonly (readonly [RegExp, number])[] = [
  [/^(?:ms|msecs?|milliseconds?)?$/, 1],
  [/^(?:s|secs?|seconds?)$/, 1_000],
  [/^(?:m|mins?|minutes?)$/, 60_000],
  [/^(?:h|hrs?|hours?)$/, 3_600_000],
  [/^(?:d|days?)$/, 86_400_000],
  [/^(?:w|weeks?)$/, 604_800_000],
];

/**
 * Parses `4096`, `1,000`, `64k`, `64 KiB` or `1.5gb`: powers of 1024, in upper or lower case, rounded
 * down to whole bytes.
 * @throws invalid_argument with Alluxio's wording, `Fail to parse <value> to bytes`.
 */
export function parseBytes(text: string): number {
  const [, digits = '', unit = ''] =
    /^(\d+(?:\.\d+)?|\d{1,3}(?:,\d{3})+(?:\.\d+)?) ?(?:b|bytes?|([kmgtp])(?:b|i|ib)?)?$/i.exec(
      text,
    ) ?? [];
  const count = digits === '' ? Number.NaN : Number(digits.replaceAll(',', ''));
  const bytes = Math.floor(count * 1024 ** (BYTE_UNITS[unit.toLowerCase()] ?? 0));
  if (!Number.isSafeInteger(bytes)) {
    const hint = /^\d+,\d/.test(text) ? ': write a decimal point, not a comma' : '';
    throw invalidArgument(`Fail to parse ${text} to bytes${hint}`);
  }
  return bytes;
}

/** `0 B`, `1023 B`, `1.5 KiB`, `117 GiB`: three significant digits, powers of 1024. */
export function formatSize(bytes: number): string {
  if (!Number.isFinite(bytes)) return '-';
  if (Math.abs(bytes) < 1024) return `${Math.round(bytes)} B`;
  let value = bytes;
  let unit = '';
  for (unit of IEC_UNITS) {
    value /= 1024;
    // Why this limit: 1023.96 would be printed as `1024` of the smaller unit.
    if (Math.abs(value) < 1023.5) break;
  }
  const digits = value < 9.995 ? 2 : value < 99.95 ? 1 : 0;
  return `${value.toFixed(digits)} ${unit}`;
}

/** Alluxio's format: a value keeps its unit until it exceeds 5×1024 of it. 5121 → `5.00KB`. */
export function formatBytes(bytes: number): string {
  if (bytes <= 5 * 1024) return `${Math.trunc(bytes)}B`;
  let value = bytes;
  for (const unit of ['KB', 'MB', 'GB', 'TB', 'PB']) {
    value /= 1024;
    if (value <= 5 * 1024) return `${value.toFixed(2)}${unit}`;
  }
  return `${(value / 1024).toFixed(2)}EB`;
}

/** In the largest unit in which the number is whole, so that parsing gives the same value: `90s`. */
export function formatExactDuration(durationMs: number): string {
  return inWholeUnit(durationMs, { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 });
}

/** In the largest unit in which the number is whole, so that parsing gives the same value: `1536MiB`. */
export function formatExactSize(bytes: number): string {
  return bytes === 0
    ? '0'
    : inWholeUnit(bytes, { TiB: 1024 * GIB, GiB: GIB, MiB: MIB, KiB: KIB, B: 1 });
}

function inWholeUnit(value: number, units: Readonly<Record<string, number>>): string {
  const [name, size] = Object.entries(units).find(([, each]) => value % each === 0) ?? ['', 1];
  return `${value / size}${name}`;
}

/** `250ms`, `1.5m`, `2 hours`, `1h30m`, `7d`, `1w`, or a plain number of milliseconds. */
export function parseDurationMs(text: string): number {
  const parts = [...text.matchAll(/(\d+(?:\.\d+)?) ?([a-z]*) ?/gy)];
  const isWhole = parts.map(([part]) => part).join('') === text && !text.endsWith(' ');
  const sizes = parts.map(([, , unit = '']) => {
    // A number without a unit is clear only if it stands alone.
    if (unit === '' && parts.length > 1) return Number.NaN;
    return DURATION_UNITS_MS.find(([spelling]) => spelling.test(unit))?.[1] ?? Number.NaN;
  });
  const isInOrder = sizes.every((size, at) => at === 0 || size < (sizes[at - 1] ?? 0));
  if (!isWhole || !isInOrder || sizes.length === 0 || sizes.some(Number.isNaN)) {
    throw invalidArgument(`'${text}' is not a duration such as 250ms, 2s or 1h30m`);
  }
  return parts.reduce((sum, [, count], at) => sum + Number(count) * (sizes[at] ?? 0), 0);
}
