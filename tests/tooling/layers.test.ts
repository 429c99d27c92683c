import { execFile } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { projectCopy } from './project-copy.ts';

interface Violation {
  readonly from: string;
  readonly rule: { readonly name: string };
}

interface Cruise {
  readonly summary: { readonly violations: readonly Violation[] };
  readonly modules: readonly {
    readonly source: string;
    readonly dependencies: readonly { readonly resolved: string }[];
  }[];
}

/** The folder of a file below `src/`, what it imports, and the rule that has to object; none if it may. */
type Planted = readonly [from: string, statement: string, rule?: string];

/** `value`, `type` and `dynamic` import a file that is planted in that folder below `src/`. */
const PLANTED: readonly Planted[] = [
  // Folders.
  ['base', 'value raft', 'layer-base'],
  ['ring', 'value raft', 'layer-ring'],
  ['ring', 'type raft', 'layer-ring'],
  ['cache', 'value load/job', 'layer-cache'],
  ['stores', 'value cluster/state', 'layer-stores'],
  ['cluster/state', 'type load/job', 'layer-cluster'],
  ['cluster/links', 'value load/job', 'layer-cluster'],
  ['cluster/membership', 'type load/job', 'layer-cluster'],
  ['coordination', 'type load/job'],
  ['coordination', 'value load/job', 'layer-coordination-types-only'],
  ['versions', 'type read/engine', 'layer-versions'],
  ['transfer/io', 'value ring', 'layer-transfer'],
  ['repair/verify', 'type load/job'],
  ['repair/verify', 'value load/job', 'layer-repair-types-only'],
  ['http/rest', 'value load/job/spec'],
  ['http/rest', 'value load/job', 'layer-http'],
  ['client', 'value contract'],
  ['client', 'value http/rest', 'layer-client-types-only'],
  ['client', 'value cli', 'layer-client'],
  ['fuse', 'value cli', 'layer-fuse'],
  ['csi', 'value cli', 'layer-csi'],
  ['csi', 'value fuse', 'layer-csi'],
  ['peer', 'value cli/sample', 'layer-peer'],
  ['.', 'value raft', 'known-folder'],

  // Wings.
  ['load/job', 'value transfer'],
  ['transfer', 'type load/job', 'layer-transfer'],
  ['cluster/state', 'value cluster/membership', 'wings-cluster'],
  ['base', 'value base/net', 'wings-base'],
  ['http/s3', 'value http/rest', 'wings-http'],
  ['cli/sample', 'value cli', 'wings-cli'],

  // io.
  ['cache', 'value cache/io', 'core-never-io'],
  ['stores', 'type stores/kit', 'core-never-io'],
  ['cluster/membership', 'value cluster/links', 'core-never-io'],
  ['read/engine', 'value base/tls', 'core-never-io'],
  ['http/rest', 'value cache/io', 'io-only-from-wiring'],
  ['admin/mounts', 'value stores/s3', 'io-only-from-wiring'],
  ['load/job/leader/io', 'value cache/io', 'io-of-load'],
  ['fuse', 'value cache/io', 'io-of-fuse'],
  ['read/server/io', 'value transfer/io'],
  ['cache/io', 'value cache/io'],
  ['peer', 'value stores/kit'],

  // Purity.
  ['load/job', "import 'node:fs';", 'pure-core'],
  ['raft', "import 'node:timers/promises';", 'pure-core'],
  ['auth', "import 'node:fs';", 'pure-core'],
  ['stores', "import 'undici';", 'pure-core'],
  ['cache', "import type { Dispatcher } from 'undici'; export type X = Dispatcher;", 'pure-core'],
  ['cluster/state', "import 'no-such-package';", 'no-unresolvable'],
  ['base', "import 'node:assert'; import 'node:crypto';"],
  ['cache/io', "import 'node:fs';"],
  ['stores/kit', "import 'node:fs';"],

  // Packages.
  ['cache', "import 'hashring';", 'package-hashring'],
  ['peer', "import '@coaty/consensus.raft';", 'package-coaty-consensus-raft'],
  ['load/job', "import 're2js';", 'package-re2js'],
  ['cluster/links', "import 'koa';", 'package-koa'],
  ['admin/doctor', "import 'classic-level';", 'named-packages'],
  ['peer', "import 'fast-check';", 'no-dev-package-in-src'],

  // The command line.
  ['cli', 'value peer', 'dynamic-peer'],
  ['cli', 'value cli/sample', 'dynamic-cli-sample'],
  ['cli', 'dynamic peer'],

  // The assembly of a peer.
  ['peer/parts', 'value peer/host', 'assembly-without-host'],
  ['peer/parts', "import 'node:fs/promises';", 'assembly-without-host'],
  ['peer/parts', 'type peer/ports'],
  ['../tests/sim/cluster', 'type peer/parts', 'simulators-open-peers'],
  ['../tests/sim/fleet', 'value services', 'simulators-build-no-service'],
  ['../tests/sim/cluster', 'value read/engine', 'simulators-build-no-service'],
  ['../tests/sim/cluster', 'type services'],
  ['../tests/sim/cluster', 'value stores'],

  ['peer', 'value ../tests', 'src-stays-in-src'],
];

/** Text by path, and what is expected of each file. */
function plant(): { texts: Record<string, string>; expected: Map<string, string | undefined> } {
  // A circle is reported once, at its first file.
  const texts: Record<string, string> = {
    'src/ring/circle-a.ts': "import './circle-b.ts';",
    'src/ring/circle-b.ts': "import './circle-a.ts';",
  };
  const expected = new Map<string, string | undefined>([['src/ring/circle-a.ts', 'no-cycles']]);
  for (const [index, [from, statement, rule]] of PLANTED.entries()) {
    const path = join('src', from, `planted-${index}.ts`);
    const [, way, to] = /^(value|type|dynamic) (.*)/.exec(statement) ?? [];
    expected.set(path, rule);
    texts[path] = statement;
    if (to === undefined) continue;
    const target = join('src', to, 'target.ts');
    const name = `'./${relative(dirname(path), target)}'`;
    texts[target] = 'export const value = 1; export type Type = 1;';
    expected.set(target, undefined);
    texts[path] = {
      value: `import { value } from ${name}; export const x = value;`,
      type: `import type { Type } from ${name}; export type X = Type;`,
      dynamic: `export const load = () => import(${name});`,
    }[way!]!;
  }
  return { texts, expected };
}

type Table = Readonly<Record<string, readonly string[]>>;

const LAYERS = createRequire(import.meta.url)(join(process.cwd(), 'scripts/layers.cjs')) as Record<
  'IMPORTS' | 'WINGS' | 'IO_OF' | 'PACKAGES',
  Table
> &
  Record<
    | 'CORE'
    | 'BESIDE_CORE'
    | 'IO'
    | 'WIRING'
    | 'DYNAMIC_IN_CLI'
    | 'ASSEMBLY'
    | 'HOST'
    | 'SERVICES'
    | 'PLATFORM_PARTS',
    readonly string[]
  >;

const placeOf = (entry: string): string => entry.replace(/^types:/, '');

/** What dependency-cruiser says of `src` and the simulators in a folder. */
async function cruise(cwd: string): Promise<Cruise> {
  const cruiser = join(process.cwd(), 'node_modules/dependency-cruiser/bin/dependency-cruiser.mjs');
  const { stdout } = await promisify(execFile)(
    process.execPath,
    [cruiser, '--config', '.dependency-cruiser.cjs', '--output-type', 'json', 'src', 'tests/sim'],
    { cwd, maxBuffer: 256 * 1024 * 1024 },
  );
  return JSON.parse(stdout) as Cruise;
}

test('layers: a planted violation of every kind is reported, and nothing else', async (t) => {
  t.timeout(300_000);
  const { texts, expected } = plant();
  await using folder = await projectCopy(texts);
  const { violations } = (await cruise(folder.path)).summary;
  const reported = new Map<string, string[]>();
  for (const { from, rule } of violations) {
    reported.set(from, [...(reported.get(from) ?? []), rule.name]);
  }
  for (const [path, rule] of expected) {
    const rules = reported.get(path) ?? [];
    if (rule === undefined) t.deepEqual(rules, [], `${path} is allowed`);
    else t.true(rules.includes(rule), `${path}: ${rule} expected, reported: ${rules.join(', ')}`);
  }
});

test('layers: every permission of the table is needed by an import', async (t) => {
  t.timeout(300_000);
  const { modules } = await cruise(process.cwd());
  const { IMPORTS, IO_OF } = LAYERS;
  const rows = [IMPORTS, IO_OF].flatMap((table) => Object.entries(table));
  const unused = rows.flatMap(([folder, imports]) => {
    const used = modules
      .filter(({ source }) => source.startsWith(`src/${folder}/`))
      .flatMap(({ dependencies }) => dependencies.map(({ resolved }) => resolved));
    return imports
      .filter((entry) => !used.some((path) => `${path}/`.startsWith(`src/${placeOf(entry)}/`)))
      .map((entry) => `${folder}: ${entry}`);
  });
  t.deepEqual(unused, []);
});

test('layers: a folder imports only earlier ones, and every place that is named exists', (t) => {
  const { IMPORTS, WINGS, PACKAGES, CORE, BESIDE_CORE, IO, WIRING, DYNAMIC_IN_CLI } = LAYERS;
  const folders = Object.keys(IMPORTS);
  for (const [index, folder] of folders.entries()) {
    const earlier = folders.slice(0, index);
    const outward = IMPORTS[folder]!.filter(
      (entry) => !earlier.includes(placeOf(entry).split('/')[0]!),
    );
    t.deepEqual(outward, [], folder);
  }
  const wings = Object.entries(WINGS).flatMap(([folder, names]) =>
    names.map((name) => `${folder}/${name}`),
  );
  const places = [
    folders,
    wings,
    ...Object.values(PACKAGES),
    CORE,
    BESIDE_CORE,
    IO,
    WIRING,
    DYNAMIC_IN_CLI,
    LAYERS.ASSEMBLY,
    LAYERS.HOST,
    LAYERS.SERVICES,
    LAYERS.PLATFORM_PARTS,
  ].flat();
  t.deepEqual(
    places.filter((place) => !place.includes('*') && !existsSync(`src/${place}`)),
    [],
  );
});

test('layers: the assembly of a peer assigns no function to a part that is already built', (t) => {
  const assignsFunction = /^.*\w\)?\.\w+ = (?:async )?\(.*\)(?:: .+)? =>.*$/gm;
  t.truthy('  cache.onDamaged = ({ path }) => news.tell(path);'.match(assignsFunction));
  const files = readdirSync('src/peer/parts', { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => join('src/peer/parts', name));
  t.deepEqual(
    files.flatMap((file) => readFileSync(file, 'utf8').match(assignsFunction) ?? []),
    [],
  );
});
