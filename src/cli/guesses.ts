/** The commands that an unknown one may stand for. The parser itself finds misspellings. */
import type { CommandSpec } from './command.ts';
import { ROOT } from './tree.ts';

/** What other tools call a command. */
const OTHER_NAMES: Readonly<Record<string, readonly string[]>> = {
  '--help': ['help'],
  serve: ['start', 'server'],
  load: ['cache', 'prefetch', 'preload', 'warm', 'warmup'],
  get: ['cp', 'copy', 'download', 'sync'],
  'fuse unmount': ['umount'],
  'cache free': ['unload', 'evict'],
  'job list': ['jobs'],
  'mount add': ['mount'],
  'load --snapshot': ['snapshot'],
};

/** @param word what follows `group` in place of one of its commands */
export function meantBy(group: CommandSpec, word: string): string[] {
  // Before a path, the group's own name was meant as a command.
  const name = word.includes('/') ? group.name : word;
  const isMeant = (line: string): boolean => line.split(' ').at(-1) === name;
  const others = Object.keys(OTHER_NAMES).filter((line) => OTHER_NAMES[line]?.includes(name));
  return [...linesBelow(ROOT).filter(isMeant), ...others];
}

function linesBelow({ subcommands = [] }: CommandSpec): string[] {
  return subcommands
    .filter(({ hidden }) => hidden !== true)
    .flatMap((child) =>
      child.run ? child.name : linesBelow(child).map((line) => `${child.name} ${line}`),
    );
}
