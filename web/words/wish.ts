/** The fields of the form for a load, and how they become a request. */
import { EVERY_PEER } from '../../src/base/model/copies.ts';
import { formatExactDuration, formatExactSize } from '../../src/base/units.ts';
import type { JobSpec } from '../../src/load/job/spec/spec.ts';

export interface Wish {
  readonly path: string;
  readonly replicas: string;
  readonly on: string;
  readonly include: string;
  readonly exclude: string;
  readonly minSize: string;
  readonly maxSize: string;
  readonly priority: string;
  readonly keep: string;
  /** `files`, `snapshot` or `stage`. Empty: as a snapshot if the path has some. */
  readonly change: string;
  readonly tag: string;
  readonly moveTag: boolean;
}

export const NOTHING: Wish = {
  path: '',
  replicas: '',
  on: '',
  include: '',
  exclude: '',
  minSize: '',
  maxSize: '',
  priority: 'medium',
  keep: '',
  change: '',
  tag: '',
  moveTag: false,
};

/** A comma or a blank within braces or brackets, or after a backslash, belongs to its glob. */
const GLOB = /(?:\\.|\{[^}]*\}|\[[^\]]*\]|[^\s,])+/g;
const GLOB_PART = /\\.|\{[^}]*\}|\[[^\]]*\]|([\s,])/g;

function globsText(globs: readonly string[] = []): string {
  return globs
    .map((glob) => glob.replace(GLOB_PART, (part, gap) => (gap ? `\\${part}` : part)))
    .join(', ');
}

/** The form that repeats a load. */
export function wishOf(spec: JobSpec): Wish {
  const { path, replicaCount, on = [], priority = 'medium' } = spec;
  const sizeText = (bytes?: number): string => (bytes === undefined ? '' : formatExactSize(bytes));
  const isEverywhere = on.includes(EVERY_PEER);
  return {
    ...NOTHING,
    path,
    replicas: isEverywhere ? 'all' : replicaCount > 1 ? String(replicaCount) : '',
    on: on.length === 1 && !isEverywhere ? on.join() : '',
    include: globsText(spec.include),
    exclude: globsText(spec.exclude),
    minSize: sizeText(spec.minSizeBytes),
    maxSize: sizeText(spec.maxSizeBytes),
    priority,
    change: spec.stage ? 'stage' : spec.snapshot ? 'snapshot' : '',
    tag: spec.tag ?? '',
    moveTag: spec.moveTag === true,
  };
}

/** What else has decided which files a load took, and how it kept them. The form has no fields for it. */
export function otherFieldsOf(spec: JobSpec, change: string): object {
  const { paths, fileFilterRegex, when, ignoreNew, keepDeleted, fit, on = [] } = spec;
  const fields = {
    fileFilterRegex,
    modifiedAfter: timeText(spec.modifiedAfterMs, spec.modifiedAfterAgeMs),
    modifiedBefore: timeText(spec.modifiedBeforeMs, spec.modifiedBeforeAgeMs),
    on: on.length > 1 ? on : undefined,
    segmented: spec.segmented && undefined,
    bandwidth: spec.bandwidthBps,
    ...(change !== 'files'
      ? { when, ignoreNew }
      : {
          paths,
          index: spec.index && spec.path,
          keepDeleted,
          fit,
          metadataOnly: spec.metadataOnly || undefined,
        }),
  };
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined));
}

function timeText(atMs: number | undefined, ageMs: number | undefined): string | undefined {
  if (ageMs !== undefined) return formatExactDuration(ageMs);
  return atMs === undefined ? undefined : new Date(atMs).toISOString();
}

export function requestOf(wish: Wish): object {
  const { path, replicas, priority } = wish;
  const include = wish.include.match(GLOB);
  const exclude = wish.exclude.match(GLOB);
  const isSnapshot = wish.change === 'snapshot' || wish.change === 'stage';
  const tag = isSnapshot ? wish.tag.trim() : '';
  return {
    path: path.trim(),
    ...(replicas !== '' && { replicas: replicas === 'all' ? replicas : Number(replicas) }),
    ...(wish.on !== '' && { on: wish.on }),
    ...(include && { include }),
    ...(exclude && { exclude }),
    ...(wish.minSize.trim() !== '' && { minSize: wish.minSize.trim() }),
    ...(wish.maxSize.trim() !== '' && { maxSize: wish.maxSize.trim() }),
    ...(isSnapshot && { snapshot: true }),
    ...(wish.change === 'stage' && { stage: true }),
    ...(tag !== '' && { tag, moveTag: wish.moveTag }),
    ...(priority !== 'medium' && { priority }),
    ...(wish.keep.trim() !== '' && { keep: wish.keep.trim() }),
  };
}
