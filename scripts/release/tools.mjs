/** The programs that a release is built with. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

/** What npm tells its scripts is about the checkout. */
const ENVIRONMENT = Object.fromEntries(
  Object.entries(process.env).filter(
    ([name]) => !/^(?:npm_(?!config_)|npm_config_local_prefix|INIT_CWD)/.test(name),
  ),
);

/** @returns what the command printed */
export function run(command, words, { cwd, env } = {}) {
  const options = { cwd, env: { ...ENVIRONMENT, ...env }, stdio: ['ignore', 'pipe', 'inherit'] };
  return execFileSync(command, words, options).toString().trimEnd();
}

export function succeeds(command, words) {
  return spawnSync(command, words, { stdio: 'ignore' }).status === 0;
}

/** Installs the tools of `requirements.txt` into a new environment. @returns the folder of its commands */
export function installPythonTools(folder, source) {
  const python = join(folder, 'bin/python');
  // Installing pip takes seconds, so that of the system is used if there is one.
  run('python3', ['-m', 'venv', '--without-pip', '--system-site-packages', folder]);
  if (!succeeds(python, ['-c', 'import pip'])) run('python3', ['-m', 'venv', folder]);
  run(python, [
    ...['-m', 'pip', 'install', '--quiet', '--disable-pip-version-check', '--no-compile'],
    ...['--no-deps', '--only-binary', ':all:', '--ignore-installed'],
    ...['--requirement', join(source, 'scripts/release/requirements.txt')],
  ]);
  return dirname(python);
}

export function npm(words, cwd) {
  return run('npm', [...words, '--loglevel=error', '--prefer-offline'], { cwd });
}

/** @returns the file, which is in `folder` */
export function npmPack(spec, folder, cwd) {
  const words = ['pack', spec, '--pack-destination', folder];
  const lines = npm([...words, '--ignore-scripts=false', '--foreground-scripts=false'], cwd);
  return join(folder, lines.split('\n').at(-1));
}

/** Unpacks a package of npm, or only the named files of it. */
export function unpack(file, folder, names = []) {
  mkdirSync(folder, { recursive: true });
  const flags = ['--no-same-owner', '--no-same-permissions', '--strip-components=1'];
  run('tar', [...flags, '-xzf', file, '-C', folder, ...names.map((name) => `package/${name}`)]);
}

/** Gives the folder's files the same modes on every host, and packs it without a trace of this one. */
export function writeTarball(file, folder, { timeS, gzipLevel }) {
  run('chmod', ['-R', 'u=rwX,go=rX,a-s', folder]);
  run('tar', [
    ...['--format=gnu', '--sort=name', `--mtime=@${timeS}`],
    ...['--owner=0', '--group=0', '--numeric-owner', `--use-compress-program=gzip -n${gzipLevel}`],
    ...['-cf', file, '-C', dirname(folder), basename(folder)],
  ]);
}

export function filesBelow(folder) {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .sort();
}
