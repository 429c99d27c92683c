/** Commands that show a path of the cluster as a folder of this host. */
import type { CommandSpec, OptionSpec } from '../command.ts';

const FOLDER = { name: '<directory>', description: 'the mount point', completes: 'file' } as const;

const MOUNT_OPTIONS: readonly OptionSpec[] = [
  {
    flags: '--foreground',
    description: 'stay in the foreground until it is unmounted; ^C unmounts',
  },
  {
    flags: '--allow-other',
    description:
      'let all users of this host read it; unless you are root, needs user_allow_other in fuse.conf',
  },
  { flags: '--uid <number>', description: 'user id of all files (default: yours)' },
  { flags: '--gid <number>', description: 'group id of all files (default: yours)' },
  {
    flags: '--file-mode <octal>',
    description: 'permissions of all files (default 644); 755 lets scripts run',
  },
  { flags: '--dir-mode <octal>', description: 'permissions of all directories (default 755)' },
  {
    flags: '--refresh <duration>',
    description: 'how long to cache listings outside snapshots (default 1m)',
  },
  {
    flags: '--read-ahead <size>',
    description: 'memory for read-ahead (default 128MiB to 1GiB; 0 turns it off)',
  },
  {
    flags: '--snapshot <id>',
    description:
      'stay on this snapshot, and keep it from being removed; give an id, a tag, or `current`',
  },
  {
    flags: '--write',
    description: 'let programs write files; the store needs writes=live',
  },
  { flags: '--keep-written', description: 'with --write: load what was written into the caches' },
  {
    flags: '--spool-dir <dir>',
    description: 'with --write: directory for files while they are written (default: --state-dir)',
  },
  {
    flags: '--spool-size <size>',
    description:
      'with --write: maximum total size of files being written (default: half of the free space)',
  },
  {
    flags: '--max-log-pause <duration>',
    description:
      'with --write: longest pause between uploads of an open log to a store that keeps old versions (default 10m)',
  },
  {
    flags: '--state-dir <dir>',
    description: "directory for the mount's table of inodes (default /var/tmp)",
  },
  {
    flags: '--log-file <file>',
    description:
      'where to log (default ~/.local/state/ringload/fuse.log; with --foreground stderr)',
  },
  // These are for `/etc/fstab`.
  { flags: '--await-peer', description: 'wait for a peer, up to --timeout', hidden: true },
  { flags: '--noexec', description: 'run no program of the mount', hidden: true },
  // These are for `csi mounter`.
  { flags: '--cover', description: 'mount on top of an existing mount', hidden: true },
  { flags: '--needs-files', description: 'refuse a path without files', hidden: true },
  {
    flags: '--any-writer',
    description: 'with --write: do not enforce file permissions',
    hidden: true,
  },
];

export const fuse: CommandSpec = {
  name: 'fuse',
  summary: 'mount a path as a directory of this host with FUSE: mount, status, unmount',
  examples: [{ line: 'fuse mount s3://bucket/data /mnt/data', does: 'returns when it is ready' }],
  subcommands: [
    {
      name: 'mount',
      summary:
        'mount a path as a local directory; a request fails after --timeout (30s; with --write 15m)',
      examples: [
        { line: 'fuse mount s3://bucket/data /mnt/data', does: 'returns when it is ready' },
        { line: 'fuse mount hf://org/model /mnt/model --allow-other', does: 'for all users' },
      ],
      arguments: [
        { name: '<path>', description: 'such as s3://bucket/data' },
        { ...FOLDER, description: 'the mount point, which is created if it is missing' },
      ],
      options: MOUNT_OPTIONS,
      run: async (context, input) => (await import('../commands/fuse.ts')).runMount(context, input),
    },
    {
      name: 'status',
      summary: 'show the FUSE mounts of this host; exit 1 if one of them does not work',
      examples: [{ line: 'fuse status /mnt/data --json', does: 'with peers and counters' }],
      arguments: [{ ...FOLDER, name: '[directory]' }],
      local: true,
      run: async (context, input) =>
        (await import('../commands/fuse.ts')).runStatus(context, input),
    },
    {
      name: 'unmount',
      summary: 'unmount a FUSE mount',
      examples: [{ line: 'fuse unmount /mnt/data', does: 'fails while files are open there' }],
      arguments: [FOLDER],
      options: [
        {
          flags: '--lazy',
          description: 'detach it now; it ends when its last open file is closed',
        },
        { flags: '--force', description: 'end it now, even if it hangs; open files fail' },
      ],
      local: true,
      run: async (context, input) =>
        (await import('../commands/fuse.ts')).runUnmount(context, input),
    },
  ],
};
