/**
 * `/openapi.json`: the OpenAPI 3.1 document of Ringload's API. The APIs of Alluxio are not part of it. A
 * test compares its paths with the routes of the router. `docs/REST.md` is generated from it.
 */
import { roleOfRoute } from '../access/route-roles.ts';
import { FRAMES } from '../batch/frames.ts';
import { TAR } from '../batch/tar.ts';
import type { HttpDeps, HttpRouter } from '../context.ts';
import { PROBLEM_TYPE } from '../problem.ts';
import { JSON_TYPE, replyText } from '../reply.ts';
import { LINES_TYPE } from '../stream-lines.ts';
import { ref, SCHEMAS } from './openapi-schemas.ts';

type Json = Readonly<Record<string, unknown>>;

interface Operation {
  readonly summary: string;
  readonly parameters?: readonly Json[];
  /** Schema name of the request body. */
  readonly takes?: string;
  /** Answers by HTTP status. All other statuses have an error document. */
  readonly gives: Readonly<Record<string, Json>>;
}

/** Name of the security scheme. */
const TOKEN = 'token';
const idParameter = parameter('path', 'id', 'a UUID');
const pathParameter = parameter('query', 'path', 'a URI such as s3://bucket/key, encoded once');
const content: Json = {
  description: 'the bytes; if they cannot be sent completely, the connection is cut',
  content: { 'application/octet-stream': {} },
};

const batch: Json = {
  description:
    'a tar archive or frames; if a file cannot be sent completely, the connection is cut',
  content: { [TAR.type]: {}, [FRAMES.type]: {} },
};

const events: Json = {
  description:
    'events `job`, `member`, `mount` and `rule`; after `reset` everything is told again from the start',
  content: { 'text/event-stream': {} },
};

const liveness: Operation = {
  summary: 'Check that the process is alive',
  gives: { 200: json('Health', 'alive') },
};

const OPERATIONS: Readonly<Record<string, Readonly<Record<string, Operation>>>> = {
  '/v1/jobs': {
    post: {
      summary:
        'Load paths, or the files that an index file lists. If an active job loads the same, return it',
      takes: 'JobRequest',
      gives: { 202: json('JobAccepted', 'committed; Location names the job') },
    },
    get: {
      summary: 'List jobs',
      parameters: [
        parameter('query', 'state', 'states, separated by commas', false),
        parameter('query', 'path', 'only jobs of this path', false),
        parameter('query', 'index', 'only jobs of this index file', false),
        parameter('query', 'alias', 'only jobs with this alias', false),
      ],
      gives: { 200: json('JobList', 'jobs') },
    },
  },
  '/v1/jobs/lookup': {
    post: {
      summary: 'Show the newest job of a path, of several paths, or of an index file',
      takes: 'JobName',
      gives: { 200: json('JobStatus', 'the job') },
    },
  },
  '/v1/jobs/{id}': {
    get: {
      summary: 'Show state and progress of a job',
      parameters: [
        idParameter,
        parameter(
          'query',
          'wait',
          'answer when the job has ended, or after this time: up to 5m',
          false,
        ),
      ],
      gives: { 200: json('JobStatus', 'the job') },
    },
  },
  '/v1/jobs/{id}/stop': {
    post: {
      summary: 'Stop a job. A new submit of the same path resumes it',
      parameters: [idParameter],
      gives: { 200: json('Stopped', 'whether the job was running') },
    },
  },
  '/v1/jobs/{id}/retry': {
    post: {
      summary: 'Load the failed files of a job again',
      parameters: [idParameter],
      gives: { 202: json('JobAccepted', 'committed; Location names the job') },
    },
  },
  '/v1/jobs/{id}/verify': {
    post: {
      summary:
        'Read all copies that the job has loaded from the disks and compare them with its certificate',
      parameters: [
        idParameter,
        parameter('query', 'repair', 'true restores missing and damaged copies', false),
      ],
      gives: {
        200: {
          description: 'one VerifyEvent per line: progress, and the report at the end',
          content: { [LINES_TYPE]: { schema: ref('VerifyEvent') } },
        },
      },
    },
  },
  '/v1/plan': {
    post: {
      summary: 'Tell what a load would do: nothing is moved, and the store is only listed',
      parameters: [
        parameter(
          'query',
          'within',
          'answer after this time with the files that were listed so far: up to 5m, default 30s',
          false,
        ),
      ],
      takes: 'JobRequest',
      gives: { 200: json('LoadPlan', 'the plan') },
    },
  },
  '/v1/cluster': {
    get: {
      summary:
        'Show members, leader and ring. The header `Ringload-Body-Max-Bytes` has the size of the largest request body that this peer takes',
      gives: { 200: json('Cluster', 'cluster') },
    },
  },
  '/v1/cluster/audit': {
    get: {
      summary: 'List the last 1,000 changes that clients made, with who made them',
      gives: { 200: json('Audit', 'changes, oldest first') },
    },
  },
  '/v1/cluster/transfer': {
    post: {
      summary: 'Make another member the leader',
      takes: 'TransferRequest',
      gives: { 200: json('Transferred', 'the new leader') },
    },
  },
  '/v1/cluster/members/{id}': {
    delete: {
      summary: 'Drain and remove a member',
      parameters: [
        idParameter,
        parameter('query', 'force', 'true removes a dead member without a drain', false),
      ],
      gives: { 200: json('Removed', 'removed') },
    },
  },
  '/v1/self': {
    get: {
      summary: 'Show this peer. Works without a quorum',
      gives: { 200: json('Self', 'this peer') },
    },
  },
  '/v1/files': {
    get: {
      summary: "Show a file's metadata. With a Range header, return those bytes of the file",
      parameters: [pathParameter, parameter('header', 'Range', 'one range of bytes', false)],
      gives: { 200: json('FileStat', 'metadata'), 206: content },
    },
  },
  '/v1/files/content': {
    get: {
      summary:
        "Return a file's bytes. Range, If-Range and the conditional headers of RFC 9110 are supported",
      parameters: [pathParameter, parameter('header', 'Range', 'one range of bytes', false)],
      gives: {
        200: content,
        206: content,
        304: { description: 'the client already has this version' },
      },
    },
    head: {
      summary: 'Return size, ETag and date of a file as headers',
      parameters: [pathParameter],
      gives: { 200: { description: 'headers only' }, 304: { description: 'not modified' } },
    },
  },
  '/v1/events': {
    get: {
      summary:
        'Follow the changes of jobs, members, mounts and rules as Server-Sent Events. Their ids are the same on all peers',
      parameters: [
        parameter(
          'query',
          'after',
          'id of the last event; absent: begin with all that there is',
          false,
        ),
        parameter('query', 'kind', 'job, member, mount or rule', false),
        parameter('query', 'id', 'id of a job or member, path of a mount or rule', false),
      ],
      gives: { 200: events },
    },
  },
  '/v1/history': {
    get: {
      summary:
        'Show what each peer read and loaded in the last hour, in steps of 10 seconds. Works without a quorum',
      parameters: [
        parameter('query', 'steps', 'only so many of the newest steps, 1 to 360', false),
      ],
      gives: { 200: json('History', 'amounts per step, newest last') },
    },
  },
  '/v1/doctor': {
    post: {
      summary:
        'Let every peer check itself: disks, limits, mounts, the way to the others, and what is open to whom. Takes 10 seconds at most',
      gives: { 200: json('Checks', 'what is wrong, what could be better, and what is in order') },
    },
  },
  '/v1/support': {
    get: {
      summary: 'Return the last log lines, metrics, settings and state of a peer, without secrets',
      parameters: [
        parameter('query', 'peer', 'id of a member; absent: the peer that is asked', false),
      ],
      gives: { 200: json('PeerReport', 'files') },
    },
  },
  '/v1/files/batch': {
    post: {
      summary:
        'Return many files in one answer, in the order asked. A file that cannot be given is an empty entry that tells why',
      takes: 'BatchRequest',
      gives: { 200: batch },
    },
  },
  '/v1/files/list': {
    get: {
      summary: 'List the cached files of the cluster in the order of their UTF-8 bytes',
      parameters: [
        parameter('query', 'root', 'file or directory to list'),
        parameter('query', 'after', '`next` of the previous page', false),
        parameter('query', 'limit', '1 to 1000, default 1000', false),
      ],
      gives: { 200: json('FileList', 'a page') },
    },
  },
  '/v1/files/children': {
    get: {
      summary:
        'List a directory of the under store. While the store is unreachable, a directory that is completely loaded is listed from the caches',
      parameters: [
        parameter('query', 'path', 'directory'),
        parameter(
          'query',
          'recursive',
          '`true`: the files at every depth, and no directories',
          false,
        ),
        parameter('query', 'after', '`next` of the previous page', false),
        parameter('query', 'limit', '1 to 1000, default 1000', false),
      ],
      gives: { 200: json('Children', 'a page') },
    },
  },
  '/v1/files/placement': {
    get: {
      summary: 'Show where each segment of a file belongs and where it is, 10,000 segments a page',
      parameters: [
        pathParameter,
        parameter('query', 'from', 'index of the first segment, 0 by default', false),
      ],
      gives: { 200: json('Placement', 'segments') },
    },
  },
  '/v1/cache/free': {
    post: {
      summary: 'Remove all cached data of a path on all peers. The under store does not change',
      takes: 'FreeRequest',
      gives: { 200: lines('FreeEvent', 'progress, and the report at the end') },
    },
  },
  '/v1/cache/check': {
    get: {
      summary:
        'Show how much of each file of a path is cached, in how many copies, and on which peers',
      parameters: [
        parameter('query', 'path', 'file or directory'),
        parameter(
          'query',
          'store',
          'false lists the files from the catalogues of the peers instead of the under store',
          false,
        ),
        parameter(
          'query',
          'list',
          'files (default): every file; children: files directly in the path, and sums of its directories; none: the report alone',
          false,
        ),
      ],
      gives: { 200: lines('CheckEvent', 'files and directories, and the report at the end') },
    },
  },
  '/v1/cache/rules': {
    get: {
      summary: 'List the cache rules of paths: pins, priorities, times to live, quotas, freshness',
      parameters: [parameter('query', 'path', 'only rules that apply to this path', false)],
      gives: { 200: json('RuleList', 'rules') },
    },
    post: {
      summary: "Change a path's cache rule. null removes a field; a rule without fields is deleted",
      takes: 'RuleChange',
      gives: { 200: json('RuleAnswer', 'the new rule, or null if it was deleted') },
    },
  },
  '/v1/mounts': {
    get: {
      summary: 'List the mounts, and whether each peer can use their stores',
      gives: { 200: json('MountList', 'mounts') },
    },
    post: {
      summary: 'Mount a bucket or a prefix of it on all peers',
      takes: 'Mount',
      gives: { 200: json('MountAnswer', 'in force') },
    },
    patch: {
      summary: 'Change settings of a mount of the cluster',
      takes: 'MountChange',
      gives: { 200: json('MountAnswer', 'in force') },
    },
    delete: {
      summary:
        'Remove a mount from the cluster. Loads below it end, and what is cached of it is freed; the under store does not change',
      parameters: [parameter('query', 'path', 'path of the mount')],
      gives: { 200: json('MountRemoved', 'removed') },
    },
  },
  '/healthz': { get: liveness },
  '/livez': { get: liveness },
  '/readyz': {
    get: {
      summary: 'Check whether this peer can accept loads, or serve reads of cached files',
      parameters: [
        parameter('query', 'check', 'loads (default) or reads; load and read mean the same', false),
      ],
      gives: { 200: json('Readiness', 'ready'), 503: json('Readiness', 'not ready, and why') },
    },
  },
  '/metrics': {
    get: {
      summary: 'Return the metrics of this peer',
      gives: {
        200: {
          description: 'metrics in the text format of Prometheus',
          content: { 'text/plain': {} },
        },
      },
    },
  },
  '/version': {
    get: { summary: "Return Ringload's version", gives: { 200: json('Version', 'version') } },
  },
  '/openapi.json': {
    get: {
      summary: 'Return the OpenAPI document of this API',
      gives: { 200: { description: 'OpenAPI 3.1', content: { [JSON_TYPE]: {} } } },
    },
  },
};

export function mountOpenApi(router: HttpRouter, deps: HttpDeps): void {
  const body = JSON.stringify(openApiDocument(deps.version));
  router.get('/openapi.json', (ctx) => {
    replyText(ctx, JSON_TYPE, body);
  });
}

export function openApiDocument(version: string): Json {
  return {
    openapi: '3.1.0',
    info: {
      title: 'Ringload',
      version,
      description: 'Every route that answers GET also answers HEAD, without a body.',
      license: { name: 'Apache-2.0' },
    },
    paths: mapValues(OPERATIONS, (item, path) =>
      mapValues(item, (operation, method) => ({
        ...describe(operation),
        security: securityOf(method, path),
      })),
    ),
    components: {
      schemas: SCHEMAS,
      securitySchemes: {
        [TOKEN]: {
          type: 'http',
          scheme: 'bearer',
          description:
            'Wanted once the peer has principals (access.file). Routes name the least role that they want: read, load or admin.',
        },
      },
    },
  };
}

/** The least role that an operation wants, or no requirement for an open one. */
function securityOf(method: string, path: string): readonly Json[] {
  const role = roleOfRoute(method.toUpperCase(), path.replace(/\{(\w+)\}/g, ':$1'));
  if (role === undefined || role === 'open') return [];
  // The empty requirement says that the token is optional: `access.metrics` decides.
  return role === 'metrics' ? [{}, { [TOKEN]: ['read'] }] : [{ [TOKEN]: [role] }];
}

function describe(operation: Operation): Json {
  return {
    summary: operation.summary,
    ...(operation.parameters ? { parameters: operation.parameters } : {}),
    ...(operation.takes
      ? {
          requestBody: {
            required: true,
            content: { [JSON_TYPE]: { schema: ref(operation.takes) } },
          },
        }
      : {}),
    responses: {
      ...operation.gives,
      default: {
        description: 'an error',
        content: { [PROBLEM_TYPE]: { schema: ref('Problem') } },
      },
    },
  };
}

function json(schema: string, description: string): Json {
  return { description, content: { [JSON_TYPE]: { schema: ref(schema) } } };
}

function lines(schema: string, what: string): Json {
  return {
    description: `one ${schema} per line: ${what}; the last line is repeated until there is a new one`,
    content: { [LINES_TYPE]: { schema: ref(schema) } },
  };
}

function parameter(place: string, name: string, description: string, required = true): Json {
  return { in: place, name, required, description, schema: { type: 'string' } };
}

function mapValues<V, W>(
  record: Readonly<Record<string, V>>,
  map: (value: V, key: string) => W,
): Readonly<Record<string, W>> {
  return Object.fromEntries(Object.entries(record).map(([key, value]) => [key, map(value, key)]));
}
