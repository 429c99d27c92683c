/** Commands of parts (`parts.mjs`): npm scripts, test suites, and suites that need other programs. */

/** A script of package.json with arguments. */
export const npm = (script, ...args) => ['npm', 'run', '--silent', script, '--', ...args];

/** A suite of `tests/configs`: all of it, or the files of those paths below `tests/`. */
export const suite = (config, ...paths) => [
  ...npm('test:suite', `tests/configs/${config}.js`),
  ...(paths.length > 0 ? ['--', ...paths.map((path) => `build/tests/${path}.test.js`)] : []),
];

/**
 * The command after `tests/extended/install-NAME.sh` for each name. An installer that cannot do its
 * work says SKIPPED, and the tests that need it are skipped by name.
 */
export function withPrograms(names, command) {
  const installs = names.map((name) => `tests/extended/install-${name}.sh`);
  return ['bash', '-c', [...installs, command.join(' ')].join(' && ')];
}
