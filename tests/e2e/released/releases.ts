/**
 * The builds that clusters upgrade from. Every test of this folder takes them from `RELEASES`;
 * CONTRIBUTING.md tells how to add one.
 *
 * A release is built from this repository's history. The build lies in `.cache`, which git ignores, and
 * is made once.
 *
 * CI builds only the previous release, and opens the stored data of the first and the previous one. The
 * campaign adds the others.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import type { PeerParts } from './mixed-cluster.ts';

export interface Release {
  /** Its first seven digits are the name of the release. */
  readonly commit: string;
  /** What the build calls itself. */
  readonly version: string;
}

/** The oldest is first. Each comment has the stored formats that the build was the first to release. */
export const RELEASES: readonly Release[] = [
  // Raft log 1, cluster state 1, identity 2, file catalogue 2, region index 1.
  {
    commit: '07978d1325fb5bec6a4849fe4b23ff48ebdc827b',
    version: '0.1.0',
  },
  // Cluster state 2, region summary 1, the access file. It is the first with `ringload mount`.
  {
    commit: '2cd6583a605730d75dfca0c956d19d84a88c541c',
    version: '0.1.0',
  },
  // Cluster states 3 to 5, notes of writes 1, unsent writes 1, the file of `cluster export`.
  {
    commit: '7894ce92664fc2cd8bb45f8db87c38d52aaf3eeb',
    version: '0.2.0',
  },
  // Cluster state 6, unordered writes 1, swept changes 1, the `--cache-dir` of `run`.
  {
    commit: 'b5c644eca6702d090b159777713ee351b4729309',
    version: '0.3.0',
  },
  // Cluster state 7, the catalogue's space `#`, the cache of a guest.
  {
    commit: 'd181bcccdca601b4e531c516cba0db5c6747fead',
    version: '0.4.0',
  },
  // Cluster state 8, the catalogue's space `$`, the state and the catalogue of a guest.
  {
    commit: '7d370f48f8ce39d65a5ef7c52c90c2d110df9197',
    version: '0.5.0',
  },
  // Cluster state 9, file catalogue 3, `swept.json`, `totals.json`, `mount-points.json`, `repaired` 1.
  {
    commit: '8dfca0fbe8134a122ad3af843f77aeded502331b',
    version: '0.6.0',
  },
  // Cluster state 10, `last-reads.json` 1.
  {
    commit: 'c4d087d1a3b42b62d6c8d70773a6c74a9ff6c349',
    version: '0.7.0',
  },
  // Cluster state 11, lock file 1, `locks/`.
  {
    commit: 'b2670db9a7cf787c01628b52c248426773c7c84c',
    version: '0.8.0',
  },
  // Cluster state 12, roles by path in the access file.
  {
    commit: '25c9706e89f56da1d11adcabdaa3d3bfab595610',
    version: '0.9.0',
  },
];

/** The only release whose peers run in one cluster with those of this build. */
export const PREVIOUS = RELEASES.at(-1)!;

/** On Node 26, the mounts of earlier releases respond only when a timer fires. */
export const OLD_MOUNT_ENV = {
  NODE_OPTIONS: '--import=data:text/javascript,setInterval(Object,20).unref()',
};

/** The modules below the `src` of {@link PREVIOUS} that export the {@link PeerParts}. */
const PARTS = [
  'cluster/membership/announcer',
  'peer/parts/cluster/form-cluster',
  'cluster/membership/consensus/replicated-state',
  'compat/old-log',
];

/** The releases from the one of that name on. */
export function releasesFrom(name: string): readonly Release[] {
  return RELEASES.slice(RELEASES.findIndex((release) => nameOf(release) === name));
}

export function nameOf({ commit }: Release): string {
  return commit.slice(0, 7);
}

/** What is missing to build the release; undefined when nothing is. */
export function missingFor(release: Release): string | undefined {
  try {
    execFileSync('git', ['cat-file', '-e', `${release.commit}^{commit}`], { stdio: 'ignore' });
    return undefined;
  } catch {
    return `commit ${nameOf(release)} in the history of this clone`;
  }
}

function placeOf(release: Release): string {
  return resolve('.cache/released', nameOf(release));
}

/** Writes the release's files that match the pathspecs of git into the folder. */
export function unpack({ commit }: Release, pathspecs: readonly string[], folder: string): void {
  const archive = execFileSync('git', ['archive', commit, ...pathspecs], { maxBuffer: 2 ** 30 });
  execFileSync('tar', ['-x', '-C', folder], { input: archive });
}

/** Folder of the release's source, with the program in `dist/`. */
export function folderOf(release: Release): string {
  const folder = placeOf(release);
  if (existsSync(folder)) return folder;
  const draft = `${folder}.${String(process.pid)}`;
  mkdirSync(draft, { recursive: true });
  try {
    unpack(release, [':!tests', ':!docs', ':!bench'], draft);
    execFileSync('npm', ['ci', '--ignore-scripts', '--no-audit', '--prefer-offline'], {
      cwd: draft,
    });
    execFileSync(process.execPath, ['scripts/build.mjs'], { cwd: draft });
    renameSync(draft, folder);
  } finally {
    rmSync(draft, { recursive: true, force: true });
  }
  return folder;
}

/** What a peer of {@link PREVIOUS} is made of but for sockets, disks and data; loaded into this process. */
export async function previousParts(): Promise<PeerParts> {
  const outfile = join(folderOf(PREVIOUS), 'parts.mjs');
  const errors = new URL('../../../src/base/errors.js', import.meta.url).href;
  await build({
    stdin: {
      contents: PARTS.map((name) => `export * from './src/${name}.ts';`).join('\n'),
      resolveDir: folderOf(PREVIOUS),
    },
    outfile,
    bundle: true,
    format: 'esm',
    platform: 'node',
    banner: {
      js: "import { createRequire } from 'node:module';\nconst require = createRequire(import.meta.url);",
    },
    plugins: [
      {
        // The links of this build know errors by their class.
        name: 'one class of errors',
        setup: ({ onResolve }) => {
          onResolve({ filter: /\/errors\.ts$/ }, () => ({ path: errors, external: true }));
        },
      },
      {
        name: 'no under stores, which are imported when they are opened',
        setup: ({ onResolve }) => {
          onResolve({ filter: /./ }, ({ kind }) =>
            kind === 'dynamic-import' ? { external: true } : undefined,
          );
        },
      },
    ],
  });
  return (await import(pathToFileURL(outfile).href)) as PeerParts;
}

/** Module that node runs to start a peer of the release. */
export function releasedProgram(release: Release): string {
  return join(folderOf(release), 'dist/cli/main.js');
}
