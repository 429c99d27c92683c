import { CORES } from '../../scripts/budget.mjs';
import { builtOf, SOURCES, withImporters } from './importers.js';

const CROWDED = /timers: 'quick'|\bpeers: (?:[5-9]|\d\d)\b/;
const crowded = [...SOURCES.keys()].filter((path) => CROWDED.test(SOURCES.get(path)));
/** Their clients and peers compute at the same time. */
const COMPUTING = ['s3-clients', 'fuse-torch', 'hub-clients', 'python-package'].map(
  (name) => `tests/extended/${name}.test.ts`,
);
const CROWDS = new Set([...withImporters(crowded), ...COMPUTING].map(builtOf));

/** The share of the run's budget for a file that starts real peers. */
export const coresOf = (file) => (CROWDS.has(file) ? CORES.crowd : CORES.usual);
