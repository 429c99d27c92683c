/** Promise 3: a request that succeeds has had the effect of each of its options, and one that fails has a reason. */
import { filtersOf } from './asked.ts';
import { only, passes, type Held, type Model, type Pass } from './model.ts';
import type { Disks, Job, Spec } from './reports.ts';
import { ABSENT, filesIn, INDEXES, LABEL, mayLoad, mayRead, msOf, rootsOf } from './steps.ts';
import type { Content, Load, Request, RuleChange } from './steps.ts';

const PRIORITIES = ['low', 'medium', 'high'];

export function copiesOn({ cached }: Disks, path: string, content: Content): number {
  const layouts = cached.filter((it) => it.path === path && it.content === content);
  return Math.max(
    0,
    ...layouts.map(({ segments }) => Math.min(...segments.map((it) => it.copies))),
  );
}

/** Whether the paths or the role of its principal rule the request out, whatever the cluster has. */
export function isForbidden(request: Request): boolean {
  const isStart = request.kind === 'load' && !!request.load['ifMissing'];
  const onlyReads = isStart || ['read', 'hold', 'release', 'startJob'].includes(request.kind);
  if (request.kind === 'handOver' && request.by !== 'admin') return true;
  const moved = request.kind === 'move' || request.kind === 'rename' ? [request.source] : [];
  const changed = onlyReads ? [] : [...moved, ...namedBy(request)];
  return isOutside(request) || changed.some((path) => !mayLoad(request.by, path));
}

export function isOutside(request: Request): boolean {
  const paths = 'source' in request ? [request.source, ...namedBy(request)] : namedBy(request);
  return paths.some((path) => !mayRead(request.by, path));
}

function namedBy(request: Request): readonly string[] {
  return request.kind === 'load' ? rootsOf(request.load) : [request.path];
}

/**
 * @param spec of the job or the schedule that the response names for the request
 * @param warnings of the response, if the request has joined a job
 */
export function checkOptions(
  model: Model,
  load: Load,
  spec: Spec,
  warnings?: readonly string[],
): void {
  const lost = warnings?.find((it) => it.includes('has joined')) ?? '';
  const {
    path: _path,
    paths: _paths,
    index: _index,
    keep: _keep,
    every: _every,
    reset: _reset,
    ...options
  } = load;
  for (const [option, value] of Object.entries(options)) {
    const { warning, inSpec = option } = model.loadOptions[option]!;
    const has: unknown = filtersOf(spec)[option] ?? spec[inSpec as keyof Spec];
    const { on = [] } = spec;
    const isMet =
      option === 'replicas' || option === 'on'
        ? on.includes('*') ||
          on.includes((value === 'all' ? load['on'] : value) as string) ||
          spec.replicaCount >= Number(value)
        : option === 'priority'
          ? PRIORITIES.indexOf((has ?? 'medium') as string) >= PRIORITIES.indexOf(value as string)
          : (!!warning && lost.includes(warning)) ||
            // It only says whether the job reloads, and one that does serves every request.
            (!!warnings && option === 'skipIfExists' && spec.reload) ||
            JSON.stringify(has) === JSON.stringify(value);
    const text = `${option} is ${JSON.stringify(has)}, not ${JSON.stringify(value)}${warnings ? ` in the job that it has joined, and the warnings are ${JSON.stringify(warnings)}` : ''}`;
    model.require(isMet, `3 a load has its option ${option}`, rootsOf(load)[0]!, text);
  }
}

/** Call it before a load, and the result with the warnings of the response. */
export function beginWarnings(model: Model, load: Load): (warnings: readonly string[]) => void {
  const isPartial = !!(load['fit'] ?? load['metadataOnly']) && !load.index;
  const pinned = model
    .filesIn(...rootsOf(load))
    .find(
      (it) =>
        it.pass &&
        !it.pass.spec.index &&
        only(it) !== ABSENT &&
        model.rules.pinsOf(it.path).length > 0,
    );
  return (warnings) => {
    const warns = warnings.some((it) => it.includes('replaces pinned files'));
    const isRight = warns ? isPartial : !isPartial || !pinned || !!pinned.pass?.spec.snapshot;
    const promise = '3 a partial load warns that it replaces pinned files';
    model.require(isRight, promise, rootsOf(load)[0]!, JSON.stringify(warnings));
  };
}

/** @param rule as the response has it */
export function checkRule(
  model: Model,
  path: string,
  change: RuleChange,
  rule: object | null,
): void {
  const { pinned: _pinned, keep, ttl, quota, ...words } = change;
  const wanted = {
    ...words,
    ttlMs: ttl && msOf(ttl),
    quotaBytes: quota && 1024 * Number.parseInt(quota, 10),
  };
  const shown: Record<string, unknown> = { ...rule };
  for (const [field, value] of Object.entries(wanted))
    model.require(
      value === undefined || value === (shown[field] ?? null),
      `3 a rule has its field ${field}`,
      path,
      `the rule is ${JSON.stringify(rule)}, whose ${field} is not ${value}`,
    );
  const isPinned = !keep || shown['pinned'] === true;
  model.require(
    isPinned,
    '3 a rule has its field keep',
    path,
    `the rule is ${JSON.stringify(rule)}, and not pinned`,
  );
}

/** Of a job that has just ended. */
export function checkEnd(
  model: Model,
  { spec, state, failure, stagedId }: Job,
  { roots, sinceMs, isRetry }: Pass,
): void {
  const listed = (path: string) => model.bucket.since(path, sinceMs);
  const files = filesIn(...roots);
  if (state === 'SUCCEEDED' && spec.snapshot && !isRetry) {
    const current = model
      .snapshotsOf(spec.path)
      .find((it) => (stagedId ? it.id === stagedId : it.current));
    for (const path of files) {
      const wanted = listed(path).map((it) => (passes(spec, path, it) ? it.content : ABSENT));
      const isShown = wanted.some((it) => current?.files.get(path)?.versions.has(it));
      model.require(
        isShown,
        '3 a load publishes its files',
        path,
        `${current?.id} lacks v${wanted.join()}`,
      );
    }
  }
  if (state !== 'FAILED') return;
  if (failure?.code === 'files_rejected') {
    const mayHave = (path: string, { versions }: Held): boolean =>
      listed(path).some((it) => versions.has(passes(spec, path, it) ? it.content : ABSENT));
    const isFound = model.rejected
      .possibleIn(spec.path)
      .some((it) => [...it.files].every(([path, held]) => mayHave(path, held)));
    model.require(isFound, '3 a load fails only for a reason', spec.path, failure.message);
    return;
  }
  const isEmpty = (root: string): boolean =>
    filesIn(root).every((it) => listed(it).some(({ content }) => content === ABSENT));
  const isOnlyAdded = (path: string): boolean =>
    !!spec.ignoreNew && listed(path).length === 2 && listed(path)[0]!.content === ABSENT;
  const mayFail =
    failure?.code === 'path_not_mounted' ||
    // A start's load spares a cached file, which the store may have changed before this run.
    (failure?.code === 'pending' &&
      files.some((it) => model.bucket.since(it, -Infinity).length > 2)) ||
    model.isStoreAway(sinceMs) ||
    roots.some(isEmpty) ||
    files.some(
      (it) =>
        (listed(it).length > 1 && !isOnlyAdded(it)) ||
        model.rules.of(it, 'quota') ||
        model.rules.of(it, 'freshness') === 'skip',
    ) ||
    (spec.snapshot && !files.some((it) => passes(spec, it, model.bucket.newest(it)))) ||
    (spec.fit && model.isFull) ||
    model.crowdedUntilMs >= sinceMs ||
    model.hosts.mayLack(spec.replicaCount, spec.on?.includes(LABEL) === true, sinceMs);
  model.require(
    mayFail || files.length === 0,
    '3 a load fails only for a reason',
    spec.path,
    JSON.stringify(failure),
  );
}

/** Of a load that has just succeeded, and was alone on its files. */
export function checkLoaded(
  model: Model,
  { spec, isResumed }: Pick<Job, 'spec'> & { readonly isResumed: boolean },
  sinceMs: number,
  counters: Readonly<Record<string, number | undefined>>,
  disks: Disks,
): void {
  const { path } = spec;
  // A job counts the bytes of all its runs.
  if (spec.metadataOnly && !isResumed)
    model.require(
      counters['ufsBytes'] === 0,
      '3 a load has its option metadataOnly',
      path,
      'it has fetched bytes',
    );
  if (spec.reload && !spec.metadataOnly && !spec.fit)
    model.require(
      counters['skippedFiles'] === 0,
      '3 a load has its option reload',
      path,
      'it has skipped files',
    );
  for (const file of model.filesIn(...(spec.paths ?? INDEXES[path] ?? [path]))) {
    if (file.risk || only(file) === ABSENT || (file.pass?.sinceMs ?? 0) < sinceMs) continue;
    const count = copiesOn(disks, file.path, only(file));
    model.require(
      count >= spec.replicaCount,
      '3 a load leaves its copies',
      file.path,
      `${count} of ${spec.replicaCount}`,
    );
  }
}

/** Of a free that has just succeeded. */
export function checkFreed(model: Model, root: string, sinceMs: number, { cached }: Disks): void {
  for (const { path, forgottenMs } of model.filesIn(root).filter((it) => it.forgottenMs >= sinceMs))
    model.require(
      !cached.some((it) => it.path === path),
      '3 a free frees',
      path,
      `freed at ${forgottenMs}, and cached`,
    );
}
