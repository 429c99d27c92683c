/** What the tests share that run the code of the pages on serving as it stands there. */
import { existsSync, readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { listFuseMounts, unmountDevice } from '../../../../src/fuse/kernel/system.ts';
import { type Folder, NO_FUSE } from '../../fuse/folder.ts';
import { DEFAULT_PROGRAM } from '../../../support/cluster.ts';

const PAGE = 'docs/models.md';
export const PYTHON = resolve('.cache/model-servers/bin/python');

export const NO_LOADERS =
  NO_FUSE ?? (existsSync(PYTHON) ? undefined : 'run tests/e2e/extended/install-model-servers.sh');

/** The text below a heading, up to the next one. */
export function sectionOf(heading: string, page = PAGE): string {
  const sections = readFileSync(page, 'utf8').split(/^#+ /m);
  const section = sections.find((text) => text.startsWith(`${heading}\n`));
  if (section === undefined) throw new Error(`${page} has no section '${heading}'`);
  return section;
}

export function blocksOf(heading: string, language: 'sh' | 'python', page = PAGE): string[] {
  const blocks = sectionOf(heading, page).matchAll(/^```(\w+)\n([^]*?)^```$/gm);
  return [...blocks].flatMap(([, kind, code = '']) => (kind === language ? [code] : []));
}

/** Runs commands in the scratch directory, which is also the home, with the tests' build as `ringload`. */
export async function follow(
  folder: Folder,
  commands: string,
  env: NodeJS.ProcessEnv = {},
): Promise<string> {
  const command = `#!/bin/sh\nexec '${process.execPath}' '${DEFAULT_PROGRAM}' "$@"\n`;
  await writeFile(join(folder.scratch, 'ringload'), command, { mode: 0o755 });
  const script = `cd "$T"; export HOME="$T" PATH="$T:$PATH"\n${commands}`;
  return folder.sh(script, { env, deadlineS: 400 });
}

/** Ends the mounts that such commands have made. */
export function unmountBelow({ scratch }: Folder): void {
  for (const { mountpoint } of listFuseMounts()) {
    if (mountpoint.startsWith(`${scratch}/`)) unmountDevice(mountpoint, true);
  }
}
