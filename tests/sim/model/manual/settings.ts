/** Promise 3: what a load takes from the snapshots before it, and what it is told about them. */
import { filtersOf } from './asked.ts';
import type { Model } from './model.ts';
import type { Spec } from './reports.ts';
import type { Load } from './steps.ts';

const DEFAULT_KEPT_COUNT = 2;
const SUBMIT_MAX_MS = 10_000;
const FILTERS = [
  'fileFilterRegex',
  'include',
  'exclude',
  'minSizeBytes',
  'maxSizeBytes',
  'modifiedAfterMs',
  'modifiedBeforeMs',
] as const;

/** Whether the load names a filter that the earlier one lacks, or has with another value. A date may move. */
export function changesFilters(load: Load, earlier: Spec): boolean {
  const had = filtersOf(earlier);
  return Object.entries(load).some(([option, value]) => {
    if (!/^(?:fileFilterRegex|..clude|m..Size|modified.*)$/.test(option)) return false;
    const isDate = option.startsWith('modified') && [had[option], value].some(Number.isFinite);
    return isDate
      ? had[option] === undefined
      : JSON.stringify(had[option]) !== JSON.stringify(value);
  });
}

/** @param before the loads that have made the snapshots which the path had at the submit, oldest first */
export function checkSettings(
  model: Model,
  load: Load,
  spec: Spec,
  before: ReturnType<Model['publishersOf']>,
  warnings: readonly string[],
): void {
  const { path } = spec;
  const says = (words: string): boolean => warnings.some((it) => it.includes(words));
  const text = warnings.length > 0 ? `the warnings ${JSON.stringify(warnings)}` : 'no warning';
  if (load.keep && (spec.snapshot ?? before.length > 0))
    model.require(says('ends no snapshot'), '3 a pin says that it ends no snapshot', path, text);
  const isUnseen = !spec.snapshot && before.length > 0 && !model.rules.isLive;
  model.require(!isUnseen, '3 a published directory takes no plain load', path, text);
  if (!spec.snapshot) return;
  // A directory remembers a request for one copy, but not a lack of room or peers.
  const wantsOne = before.length > 0 && model.asked.hasHadOneCopy(path);
  const isCopied = wantsOne || 'replicas' in load || model.hosts.count < 2;
  const copies = `it has ${spec.replicaCount}`;
  model.require(
    isCopied || spec.replicaCount > 1 || !!spec.on,
    '3 a snapshot has two copies',
    path,
    copies,
  );
  const own = before.findLast((it) => it.spec.owner === spec.owner)?.spec.keepSnapshots ?? 0;
  const count = load['keepSnapshots'] ?? Math.max(DEFAULT_KEPT_COUNT, own);
  const promise = '3 a load inherits its number of snapshots';
  model.require(
    spec.keepSnapshots === count,
    promise,
    path,
    `it is ${spec.keepSnapshots}, not ${count as number}`,
  );
  const current = before.find((it) => it.current)?.spec ?? spec;
  for (const field of load['reset'] ? [] : [...FILTERS, 'when' as const])
    model.require(
      current[field] === undefined || spec[field] !== undefined,
      '3 a load remembers the marker and the filters',
      path,
      `it lacks ${field}`,
    );
  const isChange = !load['reset'] && changesFilters(load, current);
  model.require(!isChange, '3 only a reset changes the filters', path, JSON.stringify(load));
  const { modifiedAfterAgeMs: ageMs, modifiedAfterMs = 0 } = spec;
  const isMoved = ageMs === undefined || model.nowMs() - modifiedAfterMs - ageMs < SUBMIT_MAX_MS;
  model.require(isMoved, '3 an age stays an age', path, `it means ${modifiedAfterMs}`);
  const differs = JSON.stringify(filtersOf(current)) !== JSON.stringify(filtersOf(spec));
  model.require(
    says('was made with') === differs,
    '3 a load warns of other filters',
    path,
    `the filters ${differs ? 'differ' : 'are the same'}, and it gets ${text}`,
  );
  const omits = current.when !== undefined && spec.when === undefined;
  model.require(
    says('for the marker') === omits,
    '3 a load warns of an omitted marker',
    path,
    `it omits ${omits ? 'the' : 'no'} marker, and gets ${text}`,
  );
}
