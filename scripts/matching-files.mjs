import { globSync } from 'node:fs';

/** The files of a list of patterns as ava takes it: one that begins with `!` leaves files out. */
export function matchingFiles(/** @type {readonly string[]} */ patterns) {
  const { wanted = [], unwanted = [] } = Object.groupBy(patterns, (pattern) =>
    pattern.startsWith('!') ? 'unwanted' : 'wanted',
  );
  return globSync(wanted, { exclude: unwanted.map((pattern) => pattern.slice(1)) });
}
