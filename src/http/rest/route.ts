/**
 * An entry of the table of routes.
 *
 * `route()` makes an entry of Ringload's API. These follow from it:
 * - the router's entry and the check of the caller's role (`app.ts`);
 * - the refusal of unknown, missing and bad parameters, and the types of what `run` gets;
 * - the operation in the OpenAPI document (`api/openapi.ts`), and with it `docs/reference/rest.md`;
 * - the types of the client's request and response (`client/route-calls.ts`).
 *
 * The type checker compares what `run` returns with the schema of the output, so a response cannot have
 * a member that the document lacks.
 *
 * `foreignRoute()` makes an entry for a protocol that others have defined: Alluxio's and the hub's. It
 * has a role, reads its request itself, ignores unknown parameters, and is not in the document.
 */
import * as z from 'zod';
import type { Principal, Role } from '../../read/rights/principal.ts';
import { invalidArgument } from '../../base/errors.ts';
import { quoted } from '../../load/job/spec/canonical-path.ts';
import { readJsonObject } from './body.ts';
import type { HttpContext, HttpDeps, HttpState } from './context.ts';
import { JSON_TYPE, LINES_TYPE, replyJson, streamLines, type Lines } from './reply.ts';
import type { Schema } from '../contract/schemas/json-schema.ts';
import type { JsonObject } from '../contract/strict-json.ts';

/**
 * `read` looks at something, `load` changes what is cached, `admin` changes rules and the cluster. `open`
 * needs no token, and `metrics` needs one only if `access.metrics` is `token`.
 */
export type RouteRole = Role | 'open' | 'metrics';

/** A route for GET also serves HEAD. */
type Method = 'GET' | 'PUT' | 'POST' | 'PATCH' | 'DELETE';
export type RouteName = `${Method} /${string}`;
export type RouteContext = HttpContext & { readonly params: Readonly<Record<string, string>> };

export interface Route<Name extends string = string, Types = unknown> {
  /** `METHOD /path` */
  readonly name: Name;
  /** Replaces the path of the name in the router. */
  readonly pattern?: RegExp;
  readonly role: RouteRole;
  /** The role for requests with Alluxio's `opType=progress`. Default: `role`. */
  readonly progressRole?: Role;
  /**
   * For a request without a valid token: the principal whose grant it has. Undefined: it has no grant.
   * @throws for a grant that is not valid
   */
  readonly granteeOf?: (ctx: RouteContext) => Principal | undefined;
  /** Absent for a foreign route. */
  readonly operation?: Operation;
  /** Resolves with the value to send as JSON, or with undefined if it has set the response itself. */
  readonly handle: (ctx: RouteContext, deps: HttpDeps) => unknown;
  /** Only the type checker sees this member. */
  readonly $types?: Types;
}

/** Each schema parses the text of a parameter. Its error message is the rule: `must be …`. */
type Parameters = Readonly<Record<string, z.ZodType<unknown, string | undefined>>>;

export interface Operation {
  readonly summary: string;
  /** The route is refused after a pause of the peer. `keyed`: it also takes an `Idempotency-Key`. */
  readonly change?: 'keyed' | 'unkeyed';
  /** Parameters of the path (`:name`) and of the query. */
  readonly input?: Parameters;
  /** For probes and scrapers, which add parameters of their own. */
  readonly ignoresUnknown?: true;
  /** Meanings of the optional request headers that `run` reads. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: { readonly schema: Schema };
  /** Responses by status. The lowest is sent unless `run` sets another. */
  readonly output: Readonly<Record<number, Output>>;
  /** Describes HEAD as an operation of its own. */
  readonly head?: Pick<Operation, 'summary' | 'output'>;
}

export interface Output<Value = unknown> {
  readonly description: string;
  readonly content?: Readonly<Record<string, { readonly schema?: Schema<Value> }>>;
}

interface Body<Sent, Parsed> {
  readonly schema: Schema<Sent>;
  readonly parse: (body: JsonObject, deps: HttpDeps) => Parsed;
}

interface Call {
  /** The services as the caller may use them. */
  readonly services: HttpState['services'];
  readonly ctx: HttpContext;
  readonly deps: HttpDeps;
}

type ResponseOf<Result> = Result extends Lines<infer Line> ? Line : Exclude<Result, void>;

/** The names of all members at any depth, such as `spec.path`. An index signature of unknown values has none. */
type MemberNames<T> = T extends string | number | boolean
  ? never
  : T extends readonly (infer Item)[]
    ? MemberNames<Item>
    : unknown extends T[keyof T]
      ? NamesIn<{ [Key in keyof T as string extends Key ? never : Key]: T[Key] }>
      : NamesIn<T>;
type NamesIn<T> = { [Key in keyof T & string]-?: Key | `${Key}.${MemberNames<T[Key]>}` }[keyof T &
  string];

/** The services remove these members from every job and record before they return it. */
type Internal =
  | 'space'
  | 'spaces'
  | `${string}ifMissing${string}`
  | `${string}.${'linksWithin' | 'hasOneCopy' | 'joinsOnly' | 'indexWithin' | 'keepMs' | 'space' | 'spaces'}`;

/** `Entry` if the schema describes the response. Otherwise a type that no table of routes accepts. */
type Checked<Response, Value, Entry> = [Response] extends [Value]
  ? Exclude<MemberNames<Response>, MemberNames<Value> | Internal> extends infer Names
    ? [Names] extends [never]
      ? Entry
      : { readonly theSchemaLacks: Names }
    : never
  : { readonly theResponse: Response; readonly doesNotFit: Value };

type ParsedInput<Input extends Parameters> = { [Name in keyof Input]: z.output<Input[Name]> };

export function route<
  Name extends RouteName,
  Result,
  // oxlint-disable-next-line typescript/no-empty-object-type -- a route without parameters
  Input extends Parameters = {},
  Value = never,
  Sent = never,
  Parsed = undefined,
>(
  name: Name,
  entry: Omit<Operation, 'input' | 'body' | 'output'> & {
    readonly role: RouteRole;
    readonly input?: Input;
    readonly body?: Body<Sent, Parsed>;
    readonly output: Readonly<Record<number, Output<Value>>>;
    readonly run: (input: ParsedInput<Input> & { body: Parsed }, call: Call) => Result;
  },
): Checked<
  ResponseOf<Awaited<Result>>,
  Value,
  Route<
    Name,
    {
      input: z.input<z.ZodObject<Input>>;
      body: Sent;
      schema: Schema<Value>;
      response: ResponseOf<Awaited<Result>>;
    }
  >
> {
  const parameters = parametersOf(name, entry);
  const inQuery = parameters.filter(({ place }) => place === 'query');
  const inPath = parameters.filter(({ place }) => place === 'path');
  const known = inQuery.map((parameter) => parameter.name);
  const status = Number(Object.keys(entry.output)[0]);

  const handle = async (ctx: RouteContext, deps: HttpDeps): Promise<unknown> => {
    const { query, services } = ctx.state;
    if (!entry.ignoresUnknown) query.allowOnly(...known);
    const input: Record<string, unknown> = {};
    for (const { name, required, schema } of inQuery) {
      input[name] = parseParameter(name, schema, required ? query.require(name) : query.get(name));
    }
    for (const { name, schema } of inPath) {
      input[name] = parseParameter(name, schema, ctx.params[name]);
    }
    if (entry.body) input['body'] = entry.body.parse(await readJsonObject(ctx, deps), deps);
    ctx.status = status;
    const result = await entry.run(input as never, { services, ctx, deps });
    return typeof result === 'function' ? streamLines(ctx, deps, result as Lines<unknown>) : result;
  };
  return { name, role: entry.role, operation: entry, handle } satisfies Route as never;
}

export function foreignRoute<Name extends RouteName, Result>(
  name: Name,
  role: RouteRole,
  handle: (ctx: RouteContext, deps: HttpDeps) => Result,
): Route<
  Name,
  {
    input: Readonly<Record<string, string>>;
    body: JsonObject;
    schema: Schema;
    response: Awaited<Result>;
  }
> {
  return { name, role, handle };
}

/** Runs a route and sends the value that it returns. */
export async function serve(entry: Route, ctx: RouteContext, deps: HttpDeps): Promise<void> {
  const value = await entry.handle(ctx, deps);
  if (value !== undefined) replyJson(ctx, value, entry.operation ? ctx.status : 200);
}

export function methodAndPath({ name }: Route): readonly [method: Method, path: string] {
  return name.split(' ') as [Method, string];
}

interface Parameter {
  readonly name: string;
  readonly place: 'path' | 'query';
  readonly required: boolean;
  readonly schema: z.ZodType;
}

export function parametersOf(routeName: string, { input = {} }: Operation): readonly Parameter[] {
  return Object.entries(input).map(([name, schema]) => ({
    name,
    place: routeName.split('/').includes(`:${name}`) ? 'path' : 'query',
    required: !schema.safeParse(undefined).success,
    schema,
  }));
}

/** @throws invalid_argument */
export function parseParameter<Value>(
  name: string,
  schema: z.ZodType<Value>,
  text: string | undefined,
): Value {
  const { error, data } = schema.safeParse(text);
  if (!error) return data;
  throw invalidArgument(`parameter ${name} ${quoted(text ?? '')} ${ruleOf(error)}`);
}

function ruleOf(error: z.ZodError): string {
  return error.issues[0]?.message ?? 'is not valid';
}

/** A parameter that is `true` or `false`, in upper or lower case. */
export function boolean(fallback: boolean): z.ZodDefault<z.ZodType<boolean, string>> {
  const words = { truthy: ['true'], falsy: ['false'], error: 'must be true or false' };
  return z.stringbool(words).default(fallback);
}

/** A parameter that is a whole number from `min` to `max`. */
export function whole(rule: string, min = 0, max = Infinity): z.ZodType<number, string> {
  return z
    .string()
    .regex(/^\d{1,15}$/, rule)
    .transform(Number)
    .refine((value) => value >= min && value <= max, rule);
}

/** A parameter that is one of some words. */
export function oneOf<Word extends string>(words: readonly Word[]): z.ZodType<Word, string> {
  return z.enum(words, `is unknown: use ${words.join(', ')}`);
}

/** A request body that has the fields of its schema and no others. The error of a field is its rule. */
export function fields<Sent, Fields extends Readonly<Record<keyof Sent, z.ZodType>>>(
  schema: Schema<Sent>,
  parsers: Fields,
): Body<Sent, { [Name in keyof Fields]: z.output<Fields[Name]> }> {
  const names = Object.keys(parsers);
  const parse = (body: JsonObject): never => {
    const stray = Object.keys(body).find((name) => !names.includes(name));
    if (stray !== undefined) {
      throw invalidArgument(`field ${quoted(stray)} is unknown: use ${names.join(', ')}`);
    }
    const entries = Object.entries<z.ZodType>(parsers).map(([name, parser]) => {
      const { error, data } = parser.safeParse(body[name]);
      if (error) throw invalidArgument(`field ${name} ${ruleOf(error)}`);
      return [name, data];
    });
    return Object.fromEntries(entries) as never;
  };
  return { schema, parse };
}

export function json<Value>(schema: Schema<Value>, description: string): Output<Value> {
  return { description, content: { [JSON_TYPE]: { schema } } };
}

/** A stream with a value of the schema in each line. `run` returns {@link Lines} for it. */
export function lines<Value>(schema: Schema<Value>, what: string): Output<Value> {
  return {
    description: `one ${schema.$name ?? 'value'} per line: ${what}; the last line is repeated until there is a new one`,
    content: { [LINES_TYPE]: { schema } },
  };
}

/** A response that `run` sends itself, in one of these media types. */
export function raw(description: string, ...types: readonly string[]): Output<never> {
  const content = Object.fromEntries(types.map((type) => [type, {}]));
  return types.length === 0 ? { description } : { description, content };
}
