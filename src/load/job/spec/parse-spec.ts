/**
 * Makes a {@link JobSpec} from the fields of a request: spellings, quoted or typed values, defaults
 * and limits. Pure. The caller handles transport and JSON syntax. Every refusal is an
 * invalid_argument with the field as the caller spelled it, its value and the rule.
 *
 * The dialects treat missing fields differently. Ringload's own API refuses unknown fields and
 * wrong booleans, and skips resident files unless told otherwise. Alluxio's API ignores unknown
 * fields and reads every boolean other than `true` as false; `skipIfExists=false` does not cause a
 * reload there.
 */
import { invalidArgument } from '../../../base/errors.ts';
import { JOB_DEFAULTS, JOB_LIMITS, type JobSpec } from './spec.ts';
import { SpecFields, type SpecDialect } from './spec-fields.ts';

/** Defaults that depend on the cluster, in addition to {@link JOB_DEFAULTS}. */
export interface SpecBounds {
  readonly defaultSegmentSizeBytes: number;
}

/**
 * @param input one value for each spelling. `undefined`, `null` and, in Alluxio's dialects, empty
 * text count as missing.
 * @throws invalid_argument
 */
export function parseJobSpec(
  input: Readonly<Record<string, unknown>>,
  bounds: SpecBounds,
  dialect: SpecDialect = 'ringload',
): JobSpec {
  const fields = new SpecFields(input, dialect);
  const fileFilterRegex = fields.fileFilterRegex();
  const bandwidthBps = fields.bandwidthBps();
  return {
    ...fields.roots(),
    ...given('alias', fields.alias()),
    ...fields.copies(),
    ...(dialect === 'alluxio' && { joinsOnly: true }),
    segmentSizeBytes: fields.segmentSizeBytes(bounds.defaultSegmentSizeBytes),
    segmented: fields.boolean('segmented') ?? JOB_DEFAULTS.segmented,
    ...skipOptions(fields, dialect),
    metadataOnly: fields.boolean('metadataOnly') ?? JOB_DEFAULTS.metadataOnly,
    verify: fields.boolean('verify') ?? JOB_DEFAULTS.verify,
    partialListing: fields.boolean('partialListing') ?? JOB_DEFAULTS.partialListing,
    ...deletionOptions(fields),
    ...given('fit', fields.fit()),
    ...fields.snapshot(),
    ...given('fileFilterRegex', fileFilterRegex),
    ...pathFilters(fields),
    ...given('priority', fields.priority()),
    ...given('keepMs', fields.keepMs()),
    ...given('bandwidthBps', bandwidthBps),
    batchSize: fields.integer('batchSize', {
      fallback: JOB_DEFAULTS.batchSize,
      min: 1,
      max: JOB_LIMITS.batchMaxSize,
    }),
  };
}

function given<Name extends string, T>(
  name: Name,
  value: T | undefined,
): { readonly [K in Name]?: T } {
  const none: { readonly [K in Name]?: T } = {};
  return value === undefined ? none : { ...none, [name]: value };
}

function pathFilters(fields: SpecFields): Partial<JobSpec> {
  const minSizeBytes = fields.sizeBytes('minSize');
  const maxSizeBytes = fields.sizeBytes('maxSize');
  const modifiedAfterMs = fields.timeMs('modifiedAfter');
  const modifiedBeforeMs = fields.timeMs('modifiedBefore');
  if ((minSizeBytes ?? 0) > (maxSizeBytes ?? Infinity)) {
    const rule = `minSize ${minSizeBytes} is more than maxSize ${maxSizeBytes}: no file would be loaded`;
    throw invalidArgument(rule);
  }
  if ((modifiedAfterMs ?? -Infinity) >= (modifiedBeforeMs ?? Infinity)) {
    const rule = `modifiedAfter ${modifiedAfterMs} is not before modifiedBefore ${modifiedBeforeMs}: no file would be loaded`;
    throw invalidArgument(rule);
  }
  return {
    ...given('include', fields.globs('include')),
    ...given('exclude', fields.globs('exclude')),
    ...given('minSizeBytes', minSizeBytes),
    ...given('maxSizeBytes', maxSizeBytes),
    ...given('modifiedAfterMs', modifiedAfterMs),
    ...given('modifiedBeforeMs', modifiedBeforeMs),
  };
}

function deletionOptions(fields: SpecFields): Pick<JobSpec, 'keepDeleted' | 'evenPinned'> {
  const keepDeleted = fields.boolean('keepDeleted') === true;
  const evenPinned = fields.boolean('evenPinned') === true;
  if (keepDeleted && evenPinned) {
    throw invalidArgument('keepDeleted and evenPinned are both true: they exclude each other');
  }
  return { ...(keepDeleted && { keepDeleted }), ...(evenPinned && { evenPinned }) };
}

function skipOptions(
  fields: SpecFields,
  dialect: SpecDialect,
): Pick<JobSpec, 'skipIfExists' | 'reload'> {
  const skip = fields.boolean('skipIfExists');
  const reload = fields.boolean('reload');
  if (skip === true && reload === true) {
    throw invalidArgument('skipIfExists and reload are both true: they exclude each other');
  }
  if (dialect === 'alluxio') {
    return {
      skipIfExists: skip ?? JOB_DEFAULTS.skipIfExists,
      reload: reload ?? JOB_DEFAULTS.reload,
    };
  }
  const skipIfExists = skip ?? reload !== true;
  return { skipIfExists, reload: reload ?? !skipIfExists };
}
