import { CORES } from '../../scripts/budget.mjs';
import { builtOf, SOURCES, withImporters } from './importers.js';

const CROWDED = /timers: 'quick'|\bpeers: (?:[5-9]|\d\d)\b/;
const crowded = [...SOURCES.keys()].filter((path) => CROWDED.test(SOURCES.get(path)));
const CROWDS = new Set([...withImporters(crowded)].map(builtOf));

/** The share of the run's budget for a file that starts real peers. */
export const coresOf = (file) => (CROWDS.has(file) ? CORES.crowd : CORES.usual);
