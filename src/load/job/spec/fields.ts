/**
 * The fields of a request's body, as zod schemas. The checks, the defaults, the types and the JSON Schema
 * of the body follow from them. The error of a schema is its rule (`must be …`), and `.describe()`
 * documents it.
 */
import * as z from 'zod';
import { invalidArgument, type RingloadError } from '../../../base/errors.ts';
import type { Schema } from '../../../base/model/json-schema.ts';
import { quoted } from './canonical-path.ts';

type Fields = Readonly<Record<string, z.ZodType>>;
type Values = Readonly<Record<string, unknown>>;

/** Written out member by member, so that the declarations of the package need no zod. */
type Plain<T> = T extends object ? { readonly [Key in keyof T]: Plain<T[Key]> } : T;

export interface Body<Sent, Parsed> {
  readonly schema: () => Schema<Sent>;
  /** @throws invalid_argument */
  readonly parse: (body: Values) => Parsed;
  /** The same, for a client that has sent the fields under other names. */
  readonly parseAs: (body: Values, spelled: (field: string) => string) => Parsed;
}

export type ParsedBy<B> = B extends Body<unknown, infer Parsed> ? Plain<Parsed> : never;

type ParsedFields<Shape extends Fields> = { [Name in keyof Shape]: z.output<Shape[Name]> };

/**
 * A body that has these fields and no others.
 * @param $name its name in the OpenAPI document
 * @param faultOf names a broken rule that concerns several fields
 */
export function fields<Shape extends Fields>(
  $name: string,
  shape: Shape,
  {
    faultOf,
    ...keywords
  }: Schema<never> & { readonly faultOf?: (body: ParsedFields<Shape>) => string | false } = {},
): Body<Plain<z.input<z.ZodObject<Shape>>>, ParsedFields<Shape>> {
  const names = Object.keys(shape);
  const parseAs = (body: Values, spelled: (field: string) => string): never => {
    const stray = Object.keys(body).find((name) => !names.includes(name));
    if (stray !== undefined) {
      throw invalidArgument(`field ${quoted(stray)} is unknown: use ${names.join(', ')}`);
    }
    const entries = Object.entries(shape).map(([name, field]) => [
      name,
      parseField(spelled(name), field, body[name]),
    ]);
    const parsed = Object.fromEntries(entries) as never;
    const fault = faultOf?.(parsed);
    if (fault) throw invalidArgument(fault);
    return parsed;
  };
  let schema: Schema<never> | undefined;
  return {
    schema: () => (schema ??= { ...jsonSchemaOf(shape), ...keywords, $name }),
    parse: (body) => parseAs(body, (field) => field),
    parseAs,
  };
}

function jsonSchemaOf(shape: Fields): Schema<never> {
  const { $schema: _, ...schema } = z.toJSONSchema(z.object(shape), {
    io: 'input',
    override: ({ jsonSchema }) => {
      // The alternatives of a field differ in their types.
      if (jsonSchema.anyOf) jsonSchema.oneOf = jsonSchema.anyOf;
      delete jsonSchema.anyOf;
      if (jsonSchema.maximum === Number.MAX_SAFE_INTEGER) delete jsonSchema.maximum;
    },
  });
  return schema as Schema<never>;
}

/** @throws invalid_argument with the name, the value and the rule */
export function parseField<Value>(name: string, schema: z.ZodType<Value>, value: unknown): Value {
  const { error, data } = schema.safeParse(value);
  if (!error) return data;
  if (value === undefined) throw invalidArgument(`${name} is missing`);
  throw refused(name, value, error.issues[0]?.message ?? 'is not valid');
}

export function refused(name: string, value: unknown, rule: string): RingloadError {
  const shown = quoted(typeof value === 'string' ? value : JSON.stringify(value));
  return invalidArgument(`${name} ${shown} ${rule}`);
}

/** Also accepts what `convert` turns into a value of the schema. Types and documents show only the schema. */
export function lenient<Out, In>(
  convert: (value: unknown) => unknown,
  schema: z.ZodType<Out, In>,
): z.ZodType<Out, In> {
  return z.preprocess(convert, schema) as z.ZodType<Out, In>;
}

/** A field that may be left out, for which null means the same. */
export function omissible<Out, In>(schema: z.ZodType<Out, In>) {
  return lenient((value) => value ?? undefined, schema.optional()).optional();
}

/** The members that have a value. */
export function present<T extends object>(
  values: T,
): { [Name in keyof T]?: Exclude<T[Name], undefined> } & {
  [Name in keyof T as undefined extends T[Name] ? never : Name]: T[Name];
} {
  return Object.fromEntries(Object.entries(values).filter(([, it]) => it !== undefined)) as never;
}

export const text = z.string('must be text');
export const flag = z.boolean('must be true or false');
export const pathText = text.meta({ examples: ['s3://bucket/data'] });
