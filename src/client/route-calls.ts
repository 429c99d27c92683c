/** Requests to the routes of the REST API, typed by its table, and responses that end with a report. */
import { RingloadError, type ErrorCode } from '../base/errors.ts';
import type { MASTER_ROUTES } from '../http/alluxio/enterprise.ts';
import type { API_ROUTES } from '../http/rest/api/openapi.ts';
import * as files from '../contract/schemas/files.ts';
import type { Schema } from '../base/model/json-schema.ts';
import { checked } from './responses.ts';
import { discard, linesOf, type PeerRequest } from './exchange.ts';
import type { CallOptions, PeerCaller } from './peer-caller.ts';
import { addressOf } from './peer-list.ts';

/** The types of each route of the table, by its name. */
export type Routes = {
  [Entry in (typeof API_ROUTES | typeof MASTER_ROUTES)[number] as Entry['name']]: NonNullable<
    Entry['$types']
  >;
};

/** A request to a route, and the schema against which its response is checked. */
export interface Call<Name extends keyof Routes> extends PeerRequest {
  readonly name: Name;
  readonly schema: Routes[Name]['schema'];
}

/** The last line of a stream has the report or an error; the first one may be empty. */
interface LastLine<Report> {
  readonly report?: Report;
  readonly error?: { readonly code: ErrorCode; readonly detail: string };
}
type ReportOf<Line> = Line extends { readonly report: infer Report } ? Report : never;

/**
 * Makes the request for a route. The schema is an argument because the command line imports only the
 * types of the table.
 * @param input parameters of the path and of the query
 */
export function call<Name extends keyof Routes>(
  name: Name,
  schema: Routes[Name]['schema'],
  input: Routes[Name]['input'],
  body?: Routes[Name]['body'],
): Call<Name> {
  const [method, path] = name.split(' ') as [PeerRequest['method'], string];
  let target = path;
  const query: string[] = [];
  for (const [key, value] of Object.entries<string | undefined>(input)) {
    if (value === undefined) continue;
    const encoded = encodeURIComponent(value);
    if (path.includes(`:${key}`)) target = target.replace(`:${key}`, encoded);
    else query.push(`${key}=${encoded}`);
  }
  if (query.length > 0) target += `?${query.join('&')}`;
  const hasBody = method === 'POST' || method === 'PATCH';
  return { name, method, target, schema, ...(hasBody && { body: body ?? {} }) };
}

export function send<Name extends keyof Routes>(
  caller: PeerCaller,
  request: Call<Name>,
  options?: CallOptions,
): Promise<Routes[Name]['response']> {
  return caller.call(request, request.schema as Schema<Routes[Name]['response']>, options);
}

/** The call of a route that takes only a body. */
export function sender<Name extends keyof Routes>(
  caller: PeerCaller,
  name: Name,
  schema: Routes[Name]['schema'],
) {
  return (body: Routes[Name]['body']) => send(caller, call(name, schema, {}, body));
}

/** Reads lines until one contains a report. */
export async function readReport<Name extends keyof Routes>(
  caller: PeerCaller,
  request: Call<Name>,
  onLine?: (line: Routes[Name]['response']) => void | Promise<void>,
): Promise<ReportOf<Routes[Name]['response']>> {
  const { properties } = request.schema;
  // Why: a newer peer may send an error code that this version does not know.
  const schema: Schema<LastLine<ReportOf<Routes[Name]['response']>>> = {
    type: 'object',
    properties: { ...properties, error: files.lineError },
  };
  const { body, origin } = await caller.openBody(request);
  try {
    for await (const text of linesOf(body)) {
      const line = checked(schema, JSON.parse(text));
      await onLine?.(line);
      if (line.error) throw new RingloadError(line.error.code, line.error.detail);
      if (line.report) return line.report;
    }
  } catch (thrown) {
    throw caller.broken(origin, thrown);
  } finally {
    discard(body);
  }
  const message = `${addressOf(origin)} ended its answer without a report`;
  throw new RingloadError('peer_unreachable', message);
}
