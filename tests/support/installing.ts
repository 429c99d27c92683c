/** Installs the package outside the checkout, as people do. */
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

export const CHECKOUT = process.cwd();

/** What npm tells the scripts that it runs is about the checkout, not about the new folder. */
const NPM_ENVIRONMENT = Object.fromEntries(
  Object.entries(process.env).filter(
    ([name]) => !/^(?:npm_(?!config_)|npm_config_local_prefix|INIT_CWD)/.test(name),
  ),
);

/** Resolves with stdout, each byte a character. @throws with the output when the command fails. */
export async function run(
  command: string,
  args: readonly string[],
  options: { readonly cwd: string; readonly env?: NodeJS.ProcessEnv },
): Promise<string> {
  const { stdout } = await promisify(execFile)(command, args, { ...options, encoding: 'latin1' });
  return stdout;
}

async function npmLines(args: readonly string[], cwd = CHECKOUT): Promise<string[]> {
  return (await run('npm', args, { cwd, env: NPM_ENVIRONMENT })).trimEnd().split('\n');
}

/** @returns the file of the npm package, which is in the folder. */
export async function packInto(folder: string): Promise<string> {
  return join(folder, (await npmLines(['pack', '--pack-destination', folder])).at(-1)!);
}

export async function buildWheelInto(folder: string): Promise<{ tarball: string; wheel: string }> {
  const [tarball = '', wheel = ''] = await npmLines(['run', '--silent', 'wheel', folder]);
  return { tarball, wheel };
}

/** @returns the last commit of the checkout. */
export async function lastCommit(): Promise<string> {
  return (await run('git', ['rev-parse', 'HEAD'], { cwd: CHECKOUT })).trim();
}

/** @returns the folder of the installed package. */
export async function npmInstall(folder: string, source: string): Promise<string> {
  await writeFile(join(folder, 'package.json'), '{ "private": true }\n');
  await npmLines(['install', '--prefer-offline', '--no-audit', '--no-fund', source], folder);
  return join(folder, 'node_modules/ringload');
}
