/** All commands of the program. */
import type { CommandSpec, OptionSpec } from './command.ts';
import {
  access,
  whoami,
  bench,
  doctor,
  events,
  FORCE_SWITCH,
  support,
  mount,
  top,
} from './tree/operation.ts';
import { csi } from './tree/csi.ts';
import { fuse } from './tree/fuse.ts';
import { cache, fs, job, load, priority } from './tree/loads.ts';
import { run } from './tree/run.ts';
import { snapshot } from './snapshots/snapshots.ts';

const FILE_ARGUMENT = { name: '<path>', description: 'such as s3://bucket/key' } as const;

const PEER_ARGUMENT = {
  name: '<peer>',
  description: 'address or id of a member, or the first characters of its id',
} as const;

const cluster: CommandSpec = {
  name: 'cluster',
  summary:
    'manage the cluster: status, peers, leader, transfer, remove, drain, placement, recover, audit, export, apply',
  examples: [
    { line: 'cluster status', does: 'problems, members, leader' },
    { line: 'cluster transfer 10.0.0.7:19999', does: 'make that peer the leader' },
  ],
  subcommands: [
    {
      name: 'status',
      summary: 'show the cluster as the answering peer sees it',
      examples: [{ line: 'cluster status --peer 10.0.0.7:19999', does: 'ask that peer first' }],
      options: [
        {
          flags: '--details',
          description: 'on a terminal, also print the votes, the term and the ring version',
        },
      ],
      run: async (context) =>
        (await import('./commands/cluster/cluster.ts')).runClusterStatus(context),
    },
    {
      name: 'peers',
      summary: 'list the members',
      examples: [{ line: 'cluster peers --json', does: 'for programs' }],
      run: async (context) =>
        (await import('./commands/cluster/cluster.ts')).runClusterPeers(context),
    },
    {
      name: 'leader',
      summary: 'print address and id of the leader; exit 4 when there is none',
      examples: [{ line: 'cluster leader', does: 'address and id' }],
      run: async (context) =>
        (await import('./commands/cluster/cluster.ts')).runClusterLeader(context),
    },
    {
      name: 'transfer',
      summary: 'make another member the leader',
      examples: [
        { line: 'cluster transfer 10.0.0.7:19999', does: 'before stopping the old leader' },
      ],
      arguments: [PEER_ARGUMENT],
      run: async (context, input) =>
        (await import('./commands/cluster/cluster.ts')).runClusterTransfer(context, input),
    },
    {
      name: 'remove',
      summary: 'move the data of a member to the others, then remove it',
      examples: [
        { line: 'cluster remove 10.0.0.7:19999', does: 'its data moves to the others first' },
        { line: 'cluster remove 0b9c3f1e --force', does: 'for a member that is dead' },
      ],
      arguments: [PEER_ARGUMENT],
      options: [{ flags: '--force', description: 'remove a dead member without moving its data' }],
      run: async (context, input) =>
        (await import('./commands/cluster/cluster.ts')).runClusterRemove(context, input),
    },
    {
      name: 'plan-restart',
      summary: 'say that a member will restart and be back soon, so that nothing is copied for it',
      examples: [
        { line: 'cluster plan-restart', does: 'before a restart of all members, one at a time' },
        {
          line: 'cluster plan-restart node2:19999 --within 2h',
          does: 'before a repair of its host',
        },
      ],
      arguments: [
        { name: '[peer]', description: 'address or id of a member; default: each member' },
      ],
      options: [
        {
          flags: '--within <time>',
          description:
            'when it is back at the latest, up to 4h; each return gives the other members this time anew (default: 15m)',
        },
        { flags: '--cancel', description: 'end the plan' },
        {
          flags: '--if-possible',
          description: 'exit with 0 if the cluster refuses, or cannot be asked',
        },
      ],
      run: async (context, input) =>
        (await import('./commands/cluster/plan-restart.ts')).runPlanRestart(context, input),
    },
    {
      name: 'drain',
      summary: 'remove the members at these addresses, and wait until they have left',
      examples: [
        { line: 'cluster drain node4:19999 node5:19999', does: 'their data moves away first' },
      ],
      arguments: [
        {
          name: '<address...>',
          description: 'host:port of a member; an address that no member has is skipped',
        },
      ],
      run: async (context, input) =>
        (await import('./commands/cluster/drain.ts')).runClusterDrain(context, input),
    },
    {
      name: 'placement',
      summary: 'spread copies over zones, or stop doing so; data moves from peer to peer',
      examples: [
        { line: 'cluster placement zones --dry-run', does: 'show what would move' },
        { line: 'cluster placement zones', does: 'for a cluster that an older version founded' },
      ],
      arguments: [{ name: '<kind>', description: 'zones or ring', completes: ['zones', 'ring'] }],
      options: [{ flags: '--dry-run', description: 'only show what would move' }],
      run: async (context, input) =>
        (await import('./commands/cluster/cluster.ts')).runClusterPlacement(context, input),
    },
    {
      name: 'recover',
      summary: 'form a cluster of the surviving members after the quorum is permanently lost',
      examples: [
        { line: 'cluster recover', does: 'show what may be lost, then ask' },
        { line: 'cluster recover --dry-run', does: 'which members would stay' },
      ],
      options: [
        { flags: '--dry-run', description: 'only show what would be kept and lost' },
        { flags: '--yes', description: 'do not ask for confirmation' },
      ],
      run: async (context, input) =>
        (await import('./commands/cluster/recover.ts')).runClusterRecover(context, input),
    },
    {
      name: 'audit',
      summary: 'list the last 1,000 changes: who submitted, stopped, freed, pinned, removed',
      examples: [{ line: 'cluster audit --json', does: 'for programs' }],
      run: async (context) =>
        (await import('./commands/cluster/cluster.ts')).runClusterAudit(context),
    },
    {
      name: 'export',
      summary: 'print the stores, rules and schedules as YAML, without secrets',
      examples: [{ line: 'cluster export > cluster.yaml', does: 'a backup, or a file for git' }],
      run: async (context) =>
        (await import('./commands/cluster/setup.ts')).runClusterExport(context),
    },
    {
      name: 'apply',
      summary: 'add and change the stores, rules and schedules of a YAML file',
      examples: [
        { line: 'cluster apply cluster.yaml --dry-run', does: 'check it, and list the changes' },
        {
          line: 'cluster apply cluster.yaml --prune',
          does: 'also remove what the file does not list',
        },
      ],
      arguments: [
        {
          name: '<file>',
          description: 'a file as cluster export writes it; - for stdin',
          completes: 'file',
        },
      ],
      options: [
        { flags: '--dry-run', description: 'check the file and list the changes, but make none' },
        {
          flags: '--prune',
          description: 'remove the stores, rules and schedules that the file does not have',
        },
        FORCE_SWITCH,
      ],
      run: async (context, input) =>
        (await import('./commands/cluster/setup.ts')).runClusterApply(context, input),
    },
  ],
};

const files: readonly CommandSpec[] = [
  {
    name: 'ls',
    summary: 'list cached files at and below a path, and all files of a live store',
    examples: [
      { line: 'ls s3://bucket/data', does: 'paths, in byte order' },
      { line: 'ls -l s3://bucket/data', does: 'with size, time and copies' },
    ],
    arguments: [{ name: '<path>', description: 'file or directory' }],
    options: [{ flags: '-l', description: 'one line with size, time and copies for each file' }],
    run: async (context, input) => (await import('./commands/data/files.ts')).runLs(context, input),
  },
  {
    name: 'stat',
    summary: 'show what is known about a file',
    examples: [{ line: 'stat s3://bucket/data/part-0', does: 'size, version, segments' }],
    arguments: [FILE_ARGUMENT],
    run: async (context, input) =>
      (await import('./commands/data/files.ts')).runStat(context, input),
  },
  {
    name: 'cat',
    summary: 'write the bytes of a file to stdout',
    examples: [
      { line: 'cat s3://bucket/notes.txt', does: 'the whole file' },
      { line: 'cat s3://bucket/big --range 0-1023', does: 'its first 1,024 bytes' },
    ],
    arguments: [FILE_ARGUMENT],
    options: [
      {
        flags: '--range <first-last>',
        description:
          'only these bytes, counted from 0, including the last; first- means to the end',
      },
    ],
    bytesOnly: true,
    run: async (context, input) =>
      (await import('./commands/data/files.ts')).runCat(context, input),
  },
  {
    name: 'get',
    summary: 'copy a file, or everything below a path, to local files',
    examples: [
      { line: 'get s3://bucket/data/part-0', does: 'to ./part-0' },
      { line: 'get s3://bucket/data/part-0 /tmp/x', does: 'to that file or directory' },
      { line: 'get -r s3://bucket/data ./data', does: 'everything below the path' },
      { line: 'get -r --sync s3://bucket/data ./data', does: 'all files that differ' },
    ],
    arguments: [
      FILE_ARGUMENT,
      {
        name: '[file]',
        description: 'file or directory to write (default: the last part of the path)',
        completes: 'file',
      },
    ],
    options: [
      { flags: '-r, --recursive', description: 'every file below the path, cached or not' },
      {
        flags: '--sync',
        description: 'with -r: skip local files with the same size and time',
      },
      {
        flags: '--delete',
        description: 'with --sync: remove local files that the directory does not have',
      },
    ],
    run: async (context, input) =>
      (await import('./commands/data/files.ts')).runGet(context, input),
  },
];

const explain: CommandSpec = {
  name: 'explain',
  summary: 'explain why a file is, or is not, cached',
  examples: [
    {
      line: 'explain s3://bucket/data/part-0',
      does: 'its owners, the peers that hold it, and why',
    },
  ],
  arguments: [FILE_ARGUMENT],
  options: [{ flags: '--all', description: 'show every segment' }],
  run: async (context, input) =>
    (await import('./commands/data/files.ts')).runExplain(context, input),
};

const serverOptions = async (): Promise<readonly OptionSpec[]> =>
  (await import('./commands/server.ts')).serverOptions();

const serve: CommandSpec = {
  name: 'serve',
  summary: 'run a peer',
  examples: [
    { line: 'serve --mount s3://bucket --cache-dir /mnt/nvme=80%', does: 'one peer for a bucket' },
    { line: 'serve --config ringload.yaml', does: 'settings from a file' },
    { line: 'config show --origin', does: 'the settings that serve would use' },
  ],
  options: serverOptions,
  local: true,
  run: async (context, input) => (await import('./commands/server.ts')).runServe(context, input),
};

const config: CommandSpec = {
  name: 'config',
  summary: 'check and show the configuration of a peer',
  examples: [{ line: 'config check --config ringload.yaml', does: 'exit 78 if it is wrong' }],
  subcommands: [
    {
      name: 'check',
      summary: 'check whether a peer would start with this configuration',
      examples: [{ line: 'config check --config ringload.yaml', does: 'exit 78 if it is wrong' }],
      options: serverOptions,
      local: true,
      run: async (context, input) =>
        (await import('./commands/server.ts')).runConfigCheck(context, input),
    },
    {
      name: 'show',
      summary: 'show every setting, secrets hidden',
      examples: [
        { line: 'config show', does: 'all values' },
        { line: 'config show --origin', does: 'with the source of each value' },
      ],
      options: async () => [
        { flags: '--origin', description: 'show the source of each value' },
        ...(await serverOptions()),
      ],
      local: true,
      run: async (context, input) =>
        (await import('./commands/server.ts')).runConfigShow(context, input),
    },
  ],
};

const sampleStore: CommandSpec = {
  name: 'sample-store',
  summary: 'run an S3-compatible store with sample data, to try Ringload without a cloud',
  examples: [{ line: 'sample-store --port 9000 --bucket demo', does: 'until ^C' }],
  options: [
    { flags: '--port <port>', description: 'port on 127.0.0.1 (default 9000, 0 = any)' },
    { flags: '--bucket <name>', description: 'name of the bucket (default demo)' },
    { flags: '--throttle <rate>', description: 'maximum bytes per second to send, such as 50MB' },
  ],
  local: true,
  run: async (context, input) =>
    (await import('./commands/sample-store.ts')).runSampleStore(context, input),
};

const demo: CommandSpec = {
  name: 'demo',
  summary:
    'try Ringload on this host: load sample data, kill the leader, read the data back (about 30 s)',
  examples: [{ line: 'demo', does: 'three peers and a sample store in a temporary directory' }],
  options: [
    {
      flags: '--port <port>',
      description: 'the first of three ports for the peers (default: any)',
    },
  ],
  local: true,
  run: async (context, input) => (await import('./demo/demo.ts')).runDemo(context, input),
};

const completion: CommandSpec = {
  name: 'completion',
  summary: 'print a completion script for a shell',
  examples: [
    { line: 'completion bash > /etc/bash_completion.d/ringload', does: 'bash' },
    { line: 'completion zsh > ~/.zfunc/_ringload', does: 'zsh' },
    { line: 'completion fish > ~/.config/fish/completions/ringload.fish', does: 'fish' },
  ],
  arguments: [
    { name: '<shell>', description: 'bash, zsh or fish', completes: ['bash', 'zsh', 'fish'] },
  ],
  local: true,
  bytesOnly: true,
  run: async (context, input) =>
    (await import('./commands/completion.ts')).runCompletion(context, input, ROOT),
};

const version: CommandSpec = {
  name: 'version',
  summary: 'print the version',
  examples: [{ line: 'version --json', does: 'with the version of Node' }],
  local: true,
  run: async (context) => (await import('./commands/version.ts')).runVersion(context),
};

export const ROOT: CommandSpec = {
  name: 'ringload',
  summary:
    'Ringload: load data into the disk caches of a peer-to-peer cluster, serve it from there',
  examples: [
    { line: 'demo', does: 'try it on this host' },
    {
      line: 'run --load s3://bucket/data --mount data -- python train.py',
      does: 'give one job a cache of its own, without a cluster',
    },
    {
      line: 'load s3://bucket/data --snapshot --replicas 2',
      does: 'load a data set into a cluster',
    },
    {
      line: 'run --cluster --load s3://bucket/data --mount data -- python train.py',
      does: 'start a job on it there',
    },
    { line: 'top', does: 'see whether a program waits for data' },
  ],
  subcommands: Object.entries({
    'Get started': [demo, run, sampleStore],
    'Load data': [load, job, snapshot, cache],
    'Read data': [fuse, ...files],
    'Run a cluster': [serve, mount, cluster, access, whoami, config, csi],
    'Find a problem': [top, doctor, explain, bench, events, support],
    'Other commands': [completion, version, fs, priority],
  }).flatMap(([group, commands]) => commands.map((command) => ({ ...command, group }))),
};
