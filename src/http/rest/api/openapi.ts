/**
 * The table of Ringload's API, and the OpenAPI 3.1 document that follows from it. `docs/reference/rest.md` is
 * generated from the document.
 */
import { PROBLEM_TYPE } from '../problem.ts';
import { READER_ROUTES } from './readers.ts';
import { JSON_TYPE, replyText } from '../reply.ts';
import { methodAndPath, parametersOf, raw, route, type Operation, type Route } from '../route.ts';
import type { RouteRole } from '../access/use.ts';
import { problem } from '../../../contract/schemas/jobs.ts';
import type { Schema } from '../../../base/model/json-schema.ts';
import { BENCH_ROUTES } from './bench.ts';
import { CACHE_ROUTES } from './cache.ts';
import { CLUSTER_ROUTES } from './cluster.ts';
import { EVENT_ROUTES } from './events.ts';
import { FILE_ROUTES } from './files.ts';
import { HEALTH_ROUTES } from './health.ts';
import { JOB_ROUTES } from './jobs.ts';
import { LOCK_ROUTES } from './snapshots/lock-files.ts';
import { REPOSITORY_ROUTES } from './repository.ts';
import { USER_ROUTES } from './users.ts';
import { SETUP_ROUTES } from './setup.ts';
import { WRITE_ROUTES } from './writes.ts';
import { SHOWN_ROUTES } from './snapshots/shown-snapshots.ts';
import { DIFF_ROUTES } from './snapshots/snapshot-diff.ts';
import { NAMED_JOB_ROUTES } from './snapshots/named-jobs.ts';
import { SNAPSHOT_ROUTES } from './snapshots/snapshots.ts';
import { KEY_HEADER } from '../../../base/http/write-headers.ts';

type Json = Readonly<Record<string, unknown>>;

/** Name of the security scheme. */
const TOKEN = 'token';
const KEY_MEANING = 'a repeat with this key gets the first result';

export const API_ROUTES = [
  ...JOB_ROUTES,
  ...SETUP_ROUTES,
  ...USER_ROUTES,
  ...SNAPSHOT_ROUTES,
  ...NAMED_JOB_ROUTES,
  ...SHOWN_ROUTES,
  ...DIFF_ROUTES,
  ...LOCK_ROUTES,
  ...FILE_ROUTES,
  ...REPOSITORY_ROUTES,
  ...WRITE_ROUTES,
  ...CACHE_ROUTES,
  ...CLUSTER_ROUTES,
  ...READER_ROUTES,
  ...BENCH_ROUTES,
  ...EVENT_ROUTES,
  ...HEALTH_ROUTES,
  route('GET /openapi.json', {
    right: { role: 'read', paths: 'none' },
    summary: 'Return the OpenAPI document of this API',
    ignoresUnknown: true,
    output: { 200: raw('OpenAPI 3.1', JSON_TYPE) },
    run: (_, { ctx, deps }): void => {
      replyText(ctx, JSON_TYPE, JSON.stringify(openApiDocument(deps.version)));
    },
  }),
] satisfies readonly Route[];

export function openApiDocument(version: string): Json {
  const paths: Record<string, Record<string, Json>> = {};
  for (const entry of API_ROUTES as readonly Route[]) {
    const { operation } = entry;
    if (!operation) continue;
    const [method, path] = methodAndPath(entry);
    const item = (paths[path.replace(/:(\w+)/g, '{$1}')] ??= {});
    item[method.toLowerCase()] = describe(entry, operation);
    if (operation.head) {
      item['head'] = describe(entry, { ...operation, headers: {}, ...operation.head });
    }
  }
  const schemas = new Map<string, unknown>();
  return {
    openapi: '3.1.0',
    info: {
      title: 'Ringload',
      version,
      description: 'Every route that answers GET also answers HEAD, without a body.',
      license: { name: 'Apache-2.0' },
    },
    paths: withReferences(paths, schemas),
    components: {
      schemas: Object.fromEntries([...schemas].sort(([a], [b]) => (a < b ? -1 : 1))),
      securitySchemes: {
        [TOKEN]: {
          type: 'http',
          scheme: 'bearer',
          description:
            'Required of all callers but the user that runs the peer, unless access.anonymousRole is set. Each route states the lowest role that it needs: read, load or admin.',
        },
      },
    },
  };
}

function describe({ name, role }: Route, operation: Operation): Json {
  const { summary, headers = {}, body, output } = operation;
  const parameters = [
    ...parametersOf(name, operation).map(({ place, name, required, schema }) =>
      parameter(place, name, required, schema.description),
    ),
    ...Object.entries(headers).map(([name, meaning]) => parameter('header', name, false, meaning)),
    ...(operation.change === 'keyed' ? [parameter('header', KEY_HEADER, false, KEY_MEANING)] : []),
  ];
  return {
    summary,
    ...(parameters.length > 0 && { parameters }),
    ...(body && {
      requestBody: { required: true, content: { [JSON_TYPE]: { schema: body.schema() } } },
    }),
    responses: {
      ...output,
      default: { description: 'an error', content: { [PROBLEM_TYPE]: { schema: problem } } },
    },
    security: securityOf(role),
  };
}

function parameter(place: string, name: string, required: boolean, description = ''): Json {
  return { in: place, name, required, description, schema: { type: 'string' } };
}

function securityOf(role: RouteRole): readonly Json[] {
  if (role === 'open') return [];
  // The empty requirement says that the token is optional: `access.metrics` decides.
  return role === 'metrics' ? [{}, { [TOKEN]: ['read'] }] : [{ [TOKEN]: [role] }];
}

/** Copies a value. Each named schema in it goes to `schemas`, and a reference takes its place. */
function withReferences(value: unknown, schemas: Map<string, unknown>): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map((item) => withReferences(item, schemas));
  const { $name, ...members } = value as Schema;
  const copy = Object.fromEntries(
    Object.entries(members).map(([key, member]) => [key, withReferences(member, schemas)]),
  );
  if ($name === undefined) return copy;
  schemas.set($name, copy);
  return { $ref: `#/components/schemas/${$name}` };
}
