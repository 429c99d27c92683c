/** The responses of the hub's API, and the checks of their form. Each check throws a SyntaxError. */
import * as z from 'zod';
import { REF_LISTS } from '../repository-index.ts';
import { MalformedDocument } from '../kit/failures.ts';
import { isObject, isText, jsonOf, listOf, memberOf, membersOf } from '../kit/json.ts';

/** Descriptions are written as JSON again, for which the stack has to be deep enough. */
const DEPTH_MAX = 100;

const GitId = z.string().regex(/^[0-9a-f]{40,64}$/);
const Revision = z.looseObject({ sha: GitId, siblings: z.unknown().optional() });
const Entry = z.object({
  type: z.string(),
  path: z.string().min(1).refine(isText),
  size: z.int().min(0),
  oid: GitId,
  lfs: z.object({ oid: z.string().regex(/^[0-9a-f*]{64}$/), size: z.int().min(0) }).optional(),
  xetHash: z
    .string()
    .regex(/^[0-9a-f]{64}$/)
    .optional()
    .catch(undefined),
  isUnhashed: z.boolean().optional(),
});

export type Entry = z.infer<typeof Entry>;

interface Response {
  readonly text: string;
}

export function revisionIn(response: Response): z.infer<typeof Revision> {
  return checked(Revision, valueIn(response), []);
}

/** The files that a description names. It may name none, and does not name all of a large repository. */
export function siblingsOf({ siblings }: z.infer<typeof Revision>): string[] {
  const all: unknown[] = Array.isArray(siblings) ? siblings : [];
  return all.map((each) => membersOf(each)['rfilename']).filter(isText);
}

/** One at a time, because zod would keep a report of each wrong entry. */
export function entriesIn(response: Response): Entry[] {
  return listIn(response).map((entry, at) => checked(Entry, entry, [at]));
}

/** What the door of the hub passes on. @param question what follows the repository in the address */
export function apiValueIn(response: Response, question: string): unknown {
  if (question === '/auth-check') return undefined;
  if (question.startsWith('/commits/')) return listIn(response);
  const value = valueIn(response);
  if (!isObject(value)) throw new MalformedDocument('it is no object');
  if (question.startsWith('/refs'))
    for (const list of REF_LISTS) memberOf(value, list, listOf(isRef));
  return value;
}

function isRef(value: unknown): value is { readonly name: string } {
  return isText(membersOf(value)['name']);
}

function listIn(response: Response): unknown[] {
  const value = valueIn(response);
  if (Array.isArray(value)) return value;
  throw new MalformedDocument('it is no list');
}

function valueIn(response: Response): unknown {
  const value = jsonOf(response);
  if (!isDeeper(value, DEPTH_MAX)) return value;
  throw new MalformedDocument(`it has more than ${DEPTH_MAX} levels`);
}

function isDeeper(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return false;
  const inner: unknown[] = Array.isArray(value) ? value : Object.values(value);
  return depth === 0 || inner.some((each) => isDeeper(each, depth - 1));
}

function checked<T>(schema: z.ZodType<T>, value: unknown, above: readonly number[]): T {
  const result = schema.safeParse(value);
  if (result.success) return result.data;
  const place = [...above, ...(result.error.issues[0]?.path ?? [])].join('.');
  throw new MalformedDocument(`the hub has no valid value at '${place}'`);
}
