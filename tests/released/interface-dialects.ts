/**
 * The routes that speak as Alluxio does are in no OpenAPI document. So a server with a cluster of
 * doubles behind it is asked, and what it reads of the query and answers is written down.
 */
import { Query } from '../../src/http/rest/query.ts';
import type { WorkerServices } from '../../src/http/alluxio/worker/directory.ts';
import { TestServer } from '../http/rest/fake-services.ts';
import { routesOf } from '../http/rest/route-table.ts';
import type { Facts } from './interface.ts';

const PATH = 'path=s3://b/p';

/** In this order: later requests find the jobs of earlier ones. */
const REQUESTS = [
  'GET /health',
  ...['&dialect=reference', '&dialect=worker'].flatMap((dialect) => [
    `POST /v1/load?opType=submit&${PATH}${dialect}`,
    `GET /v1/load?opType=progress&format=JSON&${PATH}${dialect}`,
    `GET /v1/load?opType=progress&format=TEXT&${PATH}${dialect}`,
    `POST /v1/load?opType=stop&${PATH}${dialect}`,
  ]),
  `POST /api/v1/master/submit_job/load?${PATH}`,
  `GET /api/v1/master/progress_job/load?format=JSON&${PATH}`,
  'GET /api/v1/master/list_job',
  `POST /api/v1/master/stop_job/load?${PATH}`,
  `POST /api/v1/master/submit_job/free?${PATH}`,
  `GET /api/v1/master/progress_job/free?${PATH}`,
  `POST /api/v1/master/stop_job/free?${PATH}`,
  'POST /api/v1/load {"path":"s3://b/p"}',
  'GET /api/v1/load',
  `GET /api/v1/load?${PATH}`,
  `DELETE /api/v1/load?${PATH}`,
] as const;

export async function observeDialects(): Promise<Facts> {
  await using server = await TestServer.start();
  const facts: Record<string, Facts> = {};
  for (const request of REQUESTS) {
    const [method, target, body] = request.split(' ') as [string, string, string?];
    const reads = new Set<string>();
    using _ = watchQuery(reads);
    const response = await fetch(`${server.url}${target}`, { method, body: body ?? null });
    facts[request] = {
      parameters: [...reads].sort(),
      status: String(response.status),
      type: response.headers.get('content-type') ?? 'none',
      members: membersOf(parsed(await response.text()), ''),
    };
  }
  return facts;
}

/** `METHOD /path` of every route, by the port that serves it; parameters have no names. */
export function servedPaths(): Facts {
  const worker = {} as WorkerServices;
  const ports = {
    rest: routesOf(),
    worker: routesOf({ port: 'worker', worker }),
  };
  return Object.fromEntries(
    Object.entries(ports).map(([port, routes]) => [
      port,
      routes.map((route) => route.replace(/:\w+/g, ':')),
    ]),
  );
}

/** Adds the name of each parameter that a route looks for to `names`. */
function watchQuery(names: Set<string>): Disposable {
  const { get } = Query.prototype;
  Query.prototype.get = function (this: Query, name: string) {
    names.add(name);
    return get.call(this, name);
  };
  return {
    [Symbol.dispose]: () => {
      Query.prototype.get = get;
    },
  };
}

/** Reports are JSON, JSON in a JSON string, or text. */
function parsed(text: string): unknown {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === 'string' ? parsed(value) : value;
  } catch {
    return text;
  }
}

function membersOf(value: unknown, place: string): Record<string, string> {
  if (Array.isArray(value)) {
    const items = value.map((item) => membersOf(item, `${place}[]`));
    return Object.assign({ [place || '(answer)']: 'list' }, ...items) as Record<string, string>;
  }
  if (typeof value !== 'object' || value === null) return { [place || '(answer)']: typeof value };
  const members = Object.entries(value).map(([name, member]) =>
    membersOf(member, place === '' ? name : `${place}.${name}`),
  );
  return Object.assign({}, ...members) as Record<string, string>;
}
