/** Commands that show a path of the cluster as a folder of this host. */
import type { CommandSpec, OptionSpec } from '../command.ts';

const FOLDER = { name: '<folder>', description: 'where it is mounted', completes: 'file' } as const;

const MOUNT_OPTIONS: readonly OptionSpec[] = [
  { flags: '--foreground', description: 'stay until it is unmounted; ^C unmounts' },
  {
    flags: '--allow-other',
    description: 'let all users of this host read it; a user needs user_allow_other in fuse.conf',
  },
  { flags: '--uid <number>', description: 'owner of all files (default: who mounts)' },
  { flags: '--gid <number>', description: 'group of all files (default: that of who mounts)' },
  { flags: '--file-mode <octal>', description: 'of all files (default 644); 755 lets scripts run' },
  { flags: '--dir-mode <octal>', description: 'of all directories (default 755)' },
  {
    flags: '--refresh <duration>',
    description: 'how long names are trusted that were never loaded (default 1m)',
  },
  {
    flags: '--read-ahead <size>',
    description: 'memory for bytes ahead of readers (default 128MiB; 0 reads nothing ahead)',
  },
  {
    flags: '--snapshot <id>',
    description: 'stay on this snapshot, or on the one that is `current`, and hold it',
  },
  { flags: '--write', description: 'let programs write files; the store needs writes=through' },
  { flags: '--keep-written', description: 'with --write: load what was written into the caches' },
  {
    flags: '--spool-dir <folder>',
    description: 'with --write: for files while they are written (default: --state-dir)',
  },
  {
    flags: '--spool-size <size>',
    description: 'with --write: limit for these files together (default: half of the free space)',
  },
  { flags: '--state-dir <folder>', description: 'for the table of nodes (default /var/tmp)' },
  {
    flags: '--log-file <file>',
    description: 'default: ~/.local/state/ringload/fuse.log; with --foreground stderr',
  },
  // These are for `csi mounter`.
  { flags: '--cover', description: 'mount on top of what is at the folder', hidden: true },
  { flags: '--needs-files', description: 'refuse a path without files', hidden: true },
  { flags: '--any-writer', description: 'with --write: modes stop no user', hidden: true },
];

export const fuse: CommandSpec = {
  name: 'fuse',
  summary: 'show a path as a folder of this host: mount, status, unmount',
  examples: [{ line: 'fuse mount s3://bucket/data /mnt/data', does: 'returns when it is ready' }],
  subcommands: [
    {
      name: 'mount',
      summary: 'mount a directory of the cluster; a request fails after --timeout (default 30s)',
      examples: [
        { line: 'fuse mount s3://bucket/data /mnt/data', does: 'returns when it is ready' },
        { line: 'fuse mount hf://org/model /mnt/model --allow-other', does: 'for all users' },
      ],
      arguments: [{ name: '<path>', description: 'such as s3://bucket/data' }, FOLDER],
      options: MOUNT_OPTIONS,
      run: async (context, input) => (await import('../commands/fuse.ts')).runMount(context, input),
    },
    {
      name: 'status',
      summary: 'show the mounts of this host; exit 1 if one of them does not work',
      examples: [{ line: 'fuse status /mnt/data --json', does: 'with peers and counters' }],
      arguments: [{ ...FOLDER, name: '[folder]' }],
      local: true,
      run: async (context, input) =>
        (await import('../commands/fuse.ts')).runStatus(context, input),
    },
    {
      name: 'unmount',
      summary: 'end a mount',
      examples: [{ line: 'fuse unmount /mnt/data', does: 'fails while files are open there' }],
      arguments: [FOLDER],
      options: [
        { flags: '--lazy', description: 'detach it now; it ends with its last open file' },
        { flags: '--force', description: 'end it now, also if it hangs; open files fail' },
      ],
      local: true,
      run: async (context, input) =>
        (await import('../commands/fuse.ts')).runUnmount(context, input),
    },
  ],
};
