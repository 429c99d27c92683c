/** Pages and code stay together: what a page names is there. */
import test from 'ava';
import type { CommandSpec } from '../../../src/cli/command.ts';
import { commonOptions } from '../../../src/cli/help.ts';
import { ROOT as PROGRAM } from '../../../src/cli/tree.ts';
import { OTHER_ENV_NAMES } from '../../../src/admin/config/sources/text-sources.ts';
import { CONFIG_OPTIONS } from '../../../src/admin/config/schema/schema.ts';
import { METRIC_TABLE } from '../../../src/admin/obs/metric-table.ts';
import {
  allPages,
  anchorsOf,
  codeLines,
  codeSpans,
  exists,
  foldersOf,
  textBelow,
  textOf,
  writtenPages,
} from './written-pages.ts';

/** Of a written page: a look-up page that is longer is two topics. */
const PAGE_MAX_BYTES = 20 * 1024;
/** The one page for all rules, so that a reader searches in one place. */
const BEHAVIOUR = { name: 'docs/behaviour.md', maxBytes: 40 * 1024 };

test('pages: none that is written is longer than its limit', async (t) => {
  for (const { name, text } of await writtenPages()) {
    const maxBytes = name === BEHAVIOUR.name ? BEHAVIOUR.maxBytes : PAGE_MAX_BYTES;
    t.true(Buffer.byteLength(text) <= maxBytes, `${name}: ${Buffer.byteLength(text)} bytes`);
  }
});

test('pages: the manual has at most 35,000 words on 25 pages, in one directory', async (t) => {
  const pages = (await writtenPages()).filter(({ name }) => /^(?:docs\/|README)/.test(name));
  const wordCount = pages.flatMap(({ text }) => text.trim().split(/\s+/)).length;
  t.true(pages.length <= 25, `${pages.length} pages`);
  t.true(wordCount <= 35_000, `${wordCount} words`);
  t.deepEqual(
    pages.map(({ name }) => name).filter((name) => /^docs\/.*\//.test(name)),
    [],
  );
});

test('pages: every page that a message, a comment or the chart names exists', async (t) => {
  const anchors = new Map((await allPages()).map(({ name, text }) => [name, anchorsOf(text)]));
  const sources = ['src', 'python/src', 'deploy', 'web'].map((folder) =>
    textBelow(folder, /\.(?:ts|py|ya?ml|txt|service|sh)$/),
  );
  const named = [...(await Promise.all(sources)).join().matchAll(/(docs\/[\w/-]+\.md)#?([\w-]*)/g)];
  const broken = named.filter(([, page = '', anchor]) =>
    anchor ? anchors.get(page)?.has(anchor) !== true : !anchors.has(page),
  );
  t.deepEqual(
    broken.map(([text]) => text),
    [],
  );
  t.true(named.length > 20);
});

test('pages: every link leads to a file and a heading of this repository', async (t) => {
  const pages = await allPages();
  const anchors = new Map(pages.map(({ name, text }) => [name, anchorsOf(text)]));
  const faults: string[] = [];
  let linkCount = 0;
  for (const { name, text } of pages) {
    for (const [, target = ''] of text.matchAll(/\]\(([^)\s]+)\)/g)) {
      if (/^[a-z]+:/.test(target)) continue;
      linkCount++;
      const url = new URL(target, `file:///${name}`);
      const path = url.pathname.slice(1);
      const anchor = url.hash.slice(1);
      const hasAnchor = anchor === '' || anchors.get(path)?.has(anchor) === true;
      if (!(await exists(path)) || !hasAnchor) faults.push(`${name}: ${target}`);
    }
  }
  t.deepEqual(faults, []);
  t.true(linkCount > 50);
});

test('pages: the index leads to every page', async (t) => {
  const pages = (await allPages()).filter(({ name }) => name.startsWith('docs/'));
  const index = await textOf('docs/README.md');
  const missing = pages.filter(({ name }) => !index.includes(`](${name.slice('docs/'.length)})`));
  t.deepEqual(
    missing.map(({ name }) => name),
    ['docs/README.md'],
  );
});

test('pages: every file, folder and script that is named exists', async (t) => {
  const { scripts } = JSON.parse(await textOf('package.json')) as {
    scripts: Record<string, string>;
  };
  const faults: string[] = [];
  for (const { name, text } of await writtenPages()) {
    for (const line of codeLines(text)) {
      for (const [path] of line.matchAll(
        /(?<![\w/.-])(?:src|tests|bench|scripts|docs)\/[\w/.-]+/g,
      )) {
        if (!(await exists(path.replace(/\.$/, '')))) faults.push(`${name}: ${path}`);
      }
      for (const [, script = ''] of line.matchAll(/npm run (?:--silent )?([\w:-]+)/g)) {
        if (!Object.hasOwn(scripts, script)) faults.push(`${name}: npm run ${script}`);
      }
    }
  }
  t.deepEqual(faults, []);
});

test('pages: the tables of folders name every folder of src', async (t) => {
  const folders = await foldersOf('src');
  t.true(folders.length > 10);
  const [overview, recipes] = [
    await textOf('docs/architecture.md'),
    await textOf('CONTRIBUTING.md'),
  ];
  t.deepEqual(
    folders.filter((name) => !overview.includes(`\`src/${name}\``)),
    [],
  );
  t.deepEqual(
    folders.filter((name) => !recipes.includes(`\`${name}\``)),
    [],
  );
});

test('pages: every route that is named exists', async (t) => {
  const source = await textBelow('src/http', /\.ts$/);
  const faults: string[] = [];
  const named = new Set<string>();
  for (const { name, text } of await writtenPages()) {
    for (const span of codeSpans(text)) {
      const route =
        /^(?:[A-Z]+ )?(\/(?:api\/)?(?:v1|healthz|livez|readyz|metrics|openapi)[^?{*… ]*)/;
      const path = route.exec(span)?.[1];
      if (path === undefined) continue;
      named.add(path);
      // Routes of the master dialect are written behind the base that they share.
      const end = path.replace('/api/v1/master', '');
      if (!source.includes(end)) faults.push(`${name}: ${path}`);
    }
  }
  t.deepEqual(faults, []);
  t.true(named.size > 10);
});

test('pages: every setting, variable, metric and flag that is named exists', async (t) => {
  const settings = new Set(CONFIG_OPTIONS.map(({ key }) => key));
  const sections = new Set(CONFIG_OPTIONS.map(({ section }) => section));
  const variables = new Set([
    ...CONFIG_OPTIONS.map(({ envName }) => envName),
    ...Object.keys(OTHER_ENV_NAMES),
  ]);
  const flags = new Set([
    ...CONFIG_OPTIONS.flatMap(({ flagName }) => flagName ?? []),
    ...(await flagsOf(PROGRAM)),
  ]);
  const cluster = await textOf('local-cluster.sh');
  const tools = [
    ...(await Promise.all(['bench', 'tests'].map((folder) => textBelow(folder, /\.ts$/)))),
    await textBelow('scripts', /\.mjs$/),
  ].join('\n');
  const faults: string[] = [];
  for (const { name, text: whole } of await writtenPages()) {
    // The first column of a table of upgrade steps names what the release before had.
    const text = name === 'CHANGELOG.md' ? whole.replace(/^\|[^|\n]*/gm, '') : whole;
    for (const line of codeLines(text)) {
      for (const [variable] of line.matchAll(/\bRINGLOAD_[A-Z0-9_]+[A-Z0-9]\b/g)) {
        const isKnown = variables.has(variable) || cluster.includes(variable);
        if (!isKnown) faults.push(`${name}: ${variable}`);
      }
      for (const [, metric = ''] of line.matchAll(/\bringload_([a-z_]+[a-z])\b/g)) {
        if (!Object.hasOwn(METRIC_TABLE, metric)) faults.push(`${name}: ringload_${metric}`);
      }
      const isOurs = /^(?:\$ )?(?:ringload |--)/.test(line);
      const isTool = /^(?:\$ )?(?:npm run |--)/.test(line);
      for (const [flag] of isOurs || isTool ? line.matchAll(/(?<=^| )--[a-z][a-z-]+/g) : []) {
        const isKnown = (isOurs && flags.has(flag)) || (isTool && tools.includes(flag.slice(2)));
        if (!isKnown) faults.push(`${name}: ${flag} in ${line}`);
      }
    }
    for (const span of codeSpans(text)) {
      const [, section = ''] = /^([a-z0-9]+)\.[a-zA-Z]+$/.exec(span) ?? [];
      const isFile = /\.(?:ts|md|sh|json|yaml)$/.test(span);
      if (sections.has(section) && !isFile && !settings.has(span)) faults.push(`${name}: ${span}`);
    }
  }
  t.deepEqual(faults, []);
});

async function flagsOf(command: CommandSpec): Promise<string[]> {
  const { options = [] } = command;
  const own = typeof options === 'function' ? await options() : options;
  const flags = [...own, ...commonOptions(command)].flatMap(({ flags: names }) =>
    [...names.matchAll(/--[a-z][a-z-]+/g)].map(([flag]) => flag),
  );
  const inner = await Promise.all((command.subcommands ?? []).map(flagsOf));
  return [...flags, ...inner.flat()];
}
