/**
 * An entry of the table of routes.
 *
 * `route()` makes an entry of Ringload's API. These follow from it:
 * - the router's entry (`app.ts`), and the check of the caller's right;
 * - the refusal of unknown, missing and bad parameters and fields, their defaults, and the types of what `run` gets;
 * - the operation in the OpenAPI document (`api/openapi.ts`), and with it `docs/reference/rest.md`;
 * - the types of the client's request and response (`client/route-calls.ts`).
 *
 * The type checker compares what `run` returns with the schema of the output, so a response cannot have
 * a member that the document lacks.
 *
 * `foreignRoute()` makes an entry for a protocol that others have defined: Alluxio's and the hub's. It
 * has a role, reads its request itself, ignores unknown parameters, and is not in the document.
 *
 * To add a route:
 * 1. Add its entry to a list in `api`. `access/use.ts` explains its right. A route that the log decides has
 *    `change: 'keyed'`, and passes its `attempt` to the service. `run` calls `note` for the audit trail.
 * 2. Add a new method of `src/services` also to `tests/unit/http/rest/fake-services.ts`.
 * 3. Add a test, and a row in `tests/e2e/fault/callers/table.ts`. Unless its method is GET, it also needs a
 *    row in `tests/sim/model/declared.ts`. The tests of roles and of random requests find it by themselves.
 * 4. Run `npm run docs`.
 */
import * as z from 'zod';
import type { Principal, Role } from '../../read/rights/principal.ts';
import { readJsonObject } from './body.ts';
import type { HttpContext, HttpDeps, HttpState } from './context.ts';
import { JSON_TYPE, LINES_TYPE, replyJson, streamLines, type Lines } from './reply.ts';
import type { Schema } from '../../base/model/json-schema.ts';
import type { JsonObject } from '../../contract/strict-json.ts';
import { parseField } from '../../load/job/spec/fields.ts';
import { requireRight, type Right, type RouteRole, type Use } from './access/use.ts';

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
  /** Present if a grant can stand in for a token. */
  readonly grant?: {
    readonly textIn: (ctx: RouteContext) => string;
    /** Undefined: the text is no grant. @throws for a grant that is not valid */
    readonly granteeOf: (text: string, ctx: RouteContext) => Principal | undefined;
  };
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
  readonly right: Right;
  readonly summary: string;
  /** The route is refused after a pause of the peer. `keyed`: it also takes an `Idempotency-Key`. */
  readonly change?: 'keyed' | 'unkeyed';
  /** Parameters of the path (`:name`) and of the query. */
  readonly input?: Parameters;
  /** For probes and scrapers, which add parameters of their own. */
  readonly ignoresUnknown?: true;
  /** Meanings of the optional request headers that `run` reads. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: { readonly schema: () => Schema };
  /** Responses by status. The lowest is sent unless `run` sets another. */
  readonly output: Readonly<Record<number, Output>>;
  /** Describes HEAD as an operation of its own. */
  readonly head?: Pick<Operation, 'summary' | 'output'>;
}

export interface Output<Value = unknown> {
  readonly description: string;
  readonly content?: Readonly<Record<string, { readonly schema?: Schema<Value> }>>;
}

export interface Call extends Use {
  readonly services: HttpDeps['services'] & HttpState['services'];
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
  | `${string}.${'linksWithin' | 'hasOneCopy' | 'sparesCached' | 'evenPinned' | 'reset' | 'joinsOnly' | 'asOwner' | 'movesAnyTag' | 'omitsKeptCount' | 'indexWithin' | 'keepMs' | 'space' | 'spaces'}`;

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
  entry: Omit<Operation, 'right' | 'input' | 'body' | 'output'> & {
    readonly right: NoInfer<
      Right<'path' extends keyof Input | keyof Parsed ? 'named' | 'partly' : never>
    >;
    readonly input?: Input;
    readonly body?: {
      readonly schema: () => Schema<Sent>;
      readonly parse: (body: JsonObject, deps: HttpDeps) => Parsed;
    };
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
    const { query, use } = ctx.state;
    if (!entry.ignoresUnknown) query.allowOnly(...known);
    const input: Record<string, unknown> = {};
    for (const { name, required, schema } of inQuery) {
      input[name] = parseField(
        `parameter ${name}`,
        schema,
        required ? query.require(name) : query.get(name),
      );
    }
    for (const { name, schema } of inPath) {
      input[name] = parseField(`parameter ${name}`, schema, ctx.params[name]);
    }
    const body = entry.body?.parse(await readJsonObject(ctx, deps), deps);
    const { path } = { ...body, ...input } as { readonly path?: string };
    requireRight(entry.right, use.caller, ctx.req.socket, path);
    ctx.status = status;
    const services = { ...deps.services, ...ctx.state.services };
    const result = await entry.run({ ...input, body } as never, { ...use, services, ctx, deps });
    return typeof result === 'function' ? streamLines(ctx, deps, result as Lines<unknown>) : result;
  };
  return { name, role: entry.right.role, operation: entry, handle } satisfies Route as never;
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
