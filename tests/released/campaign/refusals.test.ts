/**
 * A peer of the previous release and one of this build get the same requests, and have to refuse the same ones in
 * the same way. Each request follows the document of that release, but for one parameter or field.
 */
import { execFileSync } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Schema } from '../../../src/base/model/json-schema.ts';
import { Cluster, DEFAULT_PROGRAM } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { tempFolder } from '../../support/temp-folder.ts';
import { missingFor, PREVIOUS, releasedProgram } from '../releases.ts';

type Values = Record<string, unknown>;
interface Operation {
  parameters?: { in: string; name: string; required: boolean }[];
  requestBody?: { content: Record<string, { schema: { $ref: string } }> };
}
interface OpenApi {
  paths: Record<string, Record<string, Operation>>;
  components: { schemas: Record<string, Schema> };
}

const ID = '00000000-0000-4000-8000-000000000000';
const ODD_TEXTS = [undefined, '', 'TRUE', '2', '-1', 'odd'];
const ODD_VALUES = [...ODD_TEXTS, null, true, 0, 1.5, '2h', [], ['odd'], {}];
/** Other statuses depend on what the earlier requests have set going. */
const REFUSALS = [400, 401, 403, 405, 411, 413, 415, 500];
/** They take seconds once they are accepted. */
const SLOW = /^\/v1\/(?:bench|doctor$)/;

/** Requests that this build has given a meaning. */
const ADDED: readonly string[] = [];

function* variantsOf(usual: Values, names: string[], odd: unknown[]): Generator<Values> {
  for (const name of names) for (const value of odd) yield { ...usual, [name]: value };
  yield { ...usual, unknown: '1' };
}

function* requestsOf({ paths, components }: OpenApi, path: string) {
  const known: Values = {
    ...{ path, root: path, from: path, to: `${path}2`, files: [path], lost: [ID] },
    ...{ id: ID, holder: 'h', every: '1h', placement: 'ring' },
  };
  const usual = (names: readonly string[]): Values =>
    Object.fromEntries(names.map((name) => [name, known[name] ?? '1']));
  for (const [route, item] of Object.entries(paths)) {
    const methods = { ...(item['get'] && { head: item['get'] }), ...item };
    for (const [method, { parameters = [], requestBody }] of Object.entries(methods)) {
      const inQuery = parameters.filter((it) => it.in === 'query');
      const needed = inQuery.filter((it) => it.required || it.name === 'path');
      const query = usual(needed.map(({ name }) => name));
      const reference = requestBody?.content['application/json']?.schema.$ref;
      const schema = reference ? components.schemas[reference.split('/').at(-1)!] : undefined;
      const fields = Object.keys(schema?.properties ?? {});
      const body =
        schema && usual(fields.filter((it) => it === 'path' || schema.required?.includes(it)));
      const request = (values: Values, sent = body) => {
        const given = Object.entries(values).filter(([, value]) => value !== undefined);
        const search = new URLSearchParams(given as [string, string][]).toString();
        const target = `${route.replace('{id}', ID)}?${search}`;
        return {
          route,
          method: method.toUpperCase(),
          target,
          body: sent ? JSON.stringify(sent) : null,
        };
      };
      yield request(query);
      const names = inQuery.map(({ name }) => name);
      for (const odd of variantsOf(query, names, ODD_TEXTS)) yield request(odd);
      for (const odd of body ? variantsOf(body, fields, ODD_VALUES) : []) yield request(query, odd);
    }
  }
}

requires(missingFor(PREVIOUS))(
  'REST refuses what the previous release refuses, with its codes',
  async (t) => {
    await using folder = await tempFolder('refusals');
    const [file, store] = [join(folder.path, 'access.yaml'), join(folder.path, 'store')];
    const [own, foreign] = [`file://${store}/own`, `file://${store}/foreign`];
    await mkdir(store);
    await writeFile(join(store, 'other'), 'bytes');
    const program = releasedProgram(PREVIOUS);
    const tokenOf = (name: string, role: string, ...more: string[]): string => {
      const words = [
        program,
        'access',
        'token',
        name,
        '--role',
        role,
        ...more,
        '--file',
        file,
        '--json',
      ];
      return (
        JSON.parse(execFileSync(process.execPath, words, { encoding: 'utf8' })) as { token: string }
      ).token;
    };
    const tokens = {
      root: tokenOf('root', 'admin'),
      admin: tokenOf('admin', 'admin', '--path', own),
      load: tokenOf('load', 'load', '--path', own),
    };
    const options = {
      peers: 1,
      mounts: [`file://${store}`],
      token: tokens.root,
      env: { RINGLOAD_ACCESS_FILE: file },
    };
    await using old = await Cluster.start({ ...options, program });
    await using current = await Cluster.start({ ...options, program: DEFAULT_PROGRAM });
    const send = ({ peers }: Cluster, token: string, target: string, init: RequestInit = {}) =>
      fetch(`http://${peers[0]!.advertisedAddress}${target}`, {
        ...init,
        headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
      });
    const outcomeOf = async (response: Response): Promise<string> => {
      if (REFUSALS.includes(response.status))
        return `${response.status} ${/"code":"(\w+)"/.exec(await response.text())?.[1] ?? ''}`;
      await response.body?.cancel();
      return 'accepted';
    };
    const document = (await (await send(old, tokens.root, '/openapi.json')).json()) as OpenApi;
    const differences: string[] = [];
    const seen = new Set<string>();
    for (const [who, path] of [
      ['load', foreign],
      ['admin', foreign],
      ['load', own],
      ['root', own],
    ] as const) {
      for (const { route, target, ...init } of requestsOf(document, path)) {
        if ((who !== 'load' && SLOW.test(route)) || ADDED.includes(target)) continue;
        const [was, is] = await Promise.all(
          [old, current].map((cluster) => send(cluster, tokens[who], target, init).then(outcomeOf)),
        );
        seen.add(was!);
        if (was !== is)
          differences.push(`${who} ${init.method} ${target} ${init.body}: ${was} → ${is}`);
      }
    }
    t.deepEqual(differences, []);
    for (const outcome of ['accepted', '400 invalid_argument', '403 forbidden'])
      t.true(seen.has(outcome));
  },
);
