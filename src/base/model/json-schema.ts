/**
 * JSON Schemas of responses, which carry the type of their values.
 *
 * They are plain objects and not zod schemas, because the command line checks responses against them
 * and would start slower if it loaded zod.
 */
import type { ErrorCode } from '../errors.ts';
import type { Epoch, JobId, PeerId, Term } from '../ids.ts';

/** The keywords of JSON Schema that the API uses. */
export interface Schema<T = unknown> {
  /** Only the type checker sees this member. */
  readonly $value?: T;
  /** The name under which the OpenAPI document lists the schema. */
  readonly $name?: string;
  readonly type?: string;
  readonly format?: string;
  readonly description?: string;
  readonly pattern?: string;
  readonly enum?: readonly string[];
  readonly examples?: readonly (string | number)[];
  readonly default?: string | number | boolean;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly minLength?: number;
  readonly maxLength?: number;
  readonly minItems?: number;
  readonly maxItems?: number;
  readonly oneOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema;
  readonly required?: readonly string[];
}

/** The type of the values that a schema describes. */
export type ValueOf<S> = S extends Schema<infer T> ? T : never;

type Members = Readonly<Record<string, Schema>>;
export interface Optional {
  readonly $optional: true;
}
type Flat<T> = { [Key in keyof T]: T[Key] } & {};
export type ObjectOf<M> = Flat<
  { readonly [Key in keyof M as M[Key] extends Optional ? never : Key]: ValueOf<M[Key]> } & {
    readonly [Key in keyof M as M[Key] extends Optional ? Key : never]?: ValueOf<M[Key]>;
  }
>;

export const text: Schema<string> = { type: 'string' };
export const flag: Schema<boolean> = { type: 'boolean' };
export const count: Schema<number> = { type: 'integer', minimum: 0 };
export const number: Schema<number> = { type: 'number' };
export const path: Schema<string> = { type: 'string', examples: ['s3://bucket/data'] };
export const peerId = uuid<PeerId>();
export const jobId = uuid<JobId>();
export const epoch = count as Schema<Epoch>;
export const term = count as Schema<Term>;
/** For a member that is absent unless it is true. */
export const yes = flag as Schema<true>;
/** No choice, because a newer peer may send a code that this version does not know. */
export const errorCode = text as Schema<ErrorCode>;

export function uuid<Id extends string>(): Schema<Id> {
  return { type: 'string', format: 'uuid' };
}

export function choice<const Value extends string>(values: readonly Value[]): Schema<Value> {
  return { type: 'string', enum: values };
}

export function listOf<T>(items: Schema<T>, description?: string): Schema<readonly T[]> {
  return { type: 'array', items, ...(description !== undefined && { description }) };
}

export function either<A, B>(a: Schema<A>, b: Schema<B>): Schema<A | B> {
  return { oneOf: [a, b] };
}

export function orNull<T>(schema: Schema<T>): Schema<T | null> {
  return either<T, null>(schema, { type: 'null' });
}

export function described<T>(schema: Schema<T>, description: string): Schema<T> {
  return { ...schema, description };
}

/** Marks a member of an object that may be absent. */
export function optional<T>(schema: Schema<T>, description?: string): Schema<T> & Optional {
  return { ...schema, ...(description !== undefined && { description }), $optional: true };
}

export function object<M extends Members>(members: M): Schema<ObjectOf<M>> {
  const properties: Record<string, Schema> = {};
  const required: string[] = [];
  for (const [name, member] of Object.entries<Schema & Partial<Optional>>(members)) {
    const { $optional, ...schema } = member;
    properties[name] = schema;
    if (!$optional) required.push(name);
  }
  return { type: 'object', properties, required };
}

/** An object that has a section of its own in the OpenAPI document. */
export function named<M extends Members>(
  $name: string,
  members: M,
  keywords: Schema<never> = {},
): Schema<ObjectOf<M>> {
  return { ...object(members), ...keywords, $name };
}

/** Members that are whole numbers. */
export function counts<Name extends string>(...names: Name[]): Record<Name, Schema<number>> {
  return Object.fromEntries(names.map((name) => [name, count])) as Record<Name, Schema<number>>;
}
