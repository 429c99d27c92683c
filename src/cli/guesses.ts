/** What an unknown command or option may stand for. The parser itself finds misspellings. */
import type { CommandSpec } from './command.ts';

/** What other tools call a command. */
const OTHER_NAMES: Readonly<Record<string, readonly string[]>> = {
  serve: ['start', 'server'],
  load: ['cache', 'prefetch', 'preload', 'warm', 'warmup'],
  get: ['cp', 'copy', 'download', 'sync'],
  'fuse unmount': ['umount'],
  'cache free': ['unload', 'evict'],
  'fuse status': ['fuse list', 'fuse ls'],
  'cache usage': ['du', 'df', 'cache status', 'cache list'],
  'job list': ['jobs'],
  'mount add': ['mount'],
  'load --snapshot': ['snapshot'],
};

/** Options of other tools that are settings of a store here. */
const STORE_OPTIONS: Readonly<Record<string, string>> = {
  '--endpoint': 'endpoint=URL',
  '--endpoint-url': 'endpoint=URL',
  '--region': 'region=NAME',
  '--no-sign-request': 'credentials=anonymous',
};

/** @param word what follows `group` in place of one of its commands */
export function meantBy(tree: CommandSpec, group: CommandSpec, word: string): string[] {
  // Before a path, the group's own name was meant as a command.
  const name = word.includes('/') ? group.name : word;
  const isMeant = (line: string): boolean => line.split(' ').at(-1) === name;
  const inGroup = linesCalled(`${group.name} ${name}`);
  return inGroup.length > 0 ? inGroup : [...linesBelow(tree).filter(isMeant), ...linesCalled(name)];
}

/** Undefined: the option is none with which other tools describe a store. */
export function settingAdvice(option: string): string | undefined {
  const setting = STORE_OPTIONS[option];
  return setting && `write s3://bucket,${setting} in 'mount add', 'serve --mount' or 'run --load'`;
}

function linesCalled(name: string): string[] {
  return Object.keys(OTHER_NAMES).filter((line) => OTHER_NAMES[line]?.includes(name));
}

function linesBelow({ subcommands = [] }: CommandSpec): string[] {
  return subcommands
    .filter(({ hidden }) => hidden !== true)
    .flatMap((child) =>
      child.run ? child.name : linesBelow(child).map((line) => `${child.name} ${line}`),
    );
}
