/** The fields that the routes for snapshots and for named jobs share. */
import * as z from 'zod';
import { parseSelectors } from '../../../../base/model/copies.ts';
import { parseDurationMs } from '../../../../base/units.ts';
import { canonicalRoot } from '../../../../load/job/spec/canonical-path.ts';
import { pathText } from '../../../../load/job/spec/fields.ts';
import { tagName } from '../../../../load/job/spec/spec-fields.ts';

const HOLD_MIN_MS = 1000;
export const HOLD_DEFAULT_MS = 5 * 60_000;
const HOLD_MAX_MS = 86_400_000;
const HOLDER_MAX_LENGTH = 256;
const START_MAX_LENGTH = 16;
/** Each has a mount too, and the snapshots of a directory take no more holders. */
export const JOB_HOST_MAX_COUNT = 2000;

export const path = pathText.transform((text) => canonicalRoot(text));
export const id = z
  .string('must be the id of a snapshot, its number as text, a tag, or current')
  .describe('the id of a snapshot, the number that it begins with, a tag, or `current`');
export const tag = tagName.describe('a name that begins with a letter');
const PLACES_RULE = 'must be a list of text';
export const places = z
  .array(z.string(PLACES_RULE).meta({ examples: ['role=serve'] }), PLACES_RULE)
  .transform((given) => (given.length > 0 ? parseSelectors('on', given) : []));
const HOLDER_RULE = `must be a name of 1 to ${HOLDER_MAX_LENGTH} characters`;
export const holder = z
  .string(HOLDER_RULE)
  .min(1, HOLDER_RULE)
  .max(HOLDER_MAX_LENGTH, HOLDER_RULE)
  .describe('a name for the holder, such as its host and mount point');
const HOLD_RULE = 'must be a duration from 1s to 1d';
export const holdTime = z
  .string(HOLD_RULE)
  .transform((text) => Math.round(parseDurationMs(text)))
  .refine((ms) => ms >= HOLD_MIN_MS && ms <= HOLD_MAX_MS, HOLD_RULE);
const START_RULE = `must be a text of 1 to ${START_MAX_LENGTH} characters`;
export const start = z.string(START_RULE).min(1, START_RULE).max(START_MAX_LENGTH, START_RULE);
const JOB_RULE = `must have a hostCount from 1 to ${JOB_HOST_MAX_COUNT}, a host from 0 to below that, and a start`;
export const hostOfJob = z
  .strictObject(
    {
      hostCount: z.int(JOB_RULE).min(1, JOB_RULE).max(JOB_HOST_MAX_COUNT, JOB_RULE),
      host: z.int(JOB_RULE).min(0, JOB_RULE),
      start,
      isRenewal: z.literal(true, JOB_RULE).optional(),
      isUnique: z.literal(true, JOB_RULE).optional(),
    },
    JOB_RULE,
  )
  .refine(({ host, hostCount }) => host < hostCount, JOB_RULE);
