/** Commands for those who operate a cluster: events, checks, access and mounts. */
import { anyOf, inOrder, settingNamesOf } from '../../stores/settings.ts';
import { REMOTE_KINDS } from '../../stores/table.ts';
import { ROLES } from '../../read/rights/principal.ts';
import type { ArgumentSpec, CommandSpec, OptionSpec } from '../command.ts';

export const events: CommandSpec = {
  name: 'events',
  summary: 'follow the changes of jobs, members, stores and rules',
  examples: [
    { line: 'events', does: 'the current state, then every change, until ^C' },
    { line: 'events s3://bucket/data --json', does: 'one job; one JSON object a line' },
    { line: 'events --kind member --new', does: 'members that come and go' },
    { line: 'events --after 1042', does: 'continue after event 1042' },
  ],
  arguments: [
    {
      name: '[job]',
      description: 'only this job: its id or alias, or a path (its newest job)',
      completes: 'job',
    },
  ],
  options: [
    {
      flags: '--kind <kind>',
      description: 'only changes of this kind',
      choices: ['job', 'member', 'mount', 'rule'],
    },
    { flags: '--new', description: 'show only new changes, not the current state' },
    {
      flags: '--after <number>',
      description: 'begin after this event; its number is the same on all peers',
    },
  ],
  run: async (context, input) =>
    (await import('../commands/cluster/events.ts')).runEvents(context, input),
};

export const top: CommandSpec = {
  name: 'top',
  summary: 'show whether readers wait for data, and why',
  examples: [
    { line: 'top', does: 'all FUSE mounts, guests and members, until ^C' },
    { line: 'top /mnt/data', does: 'one FUSE mount of this host' },
    { line: 'top --json --count 1', does: 'once; one JSON object a line' },
  ],
  arguments: [{ name: '[directory]', description: 'only this FUSE mount', completes: 'file' }],
  options: [{ flags: '--count <number>', description: 'end after so many updates, one a second' }],
  run: async (context, input) =>
    (await import('../commands/cluster/top.ts')).runTop(context, input),
};

export const doctor: CommandSpec = {
  name: 'doctor',
  summary:
    'check the cluster from this machine and through every peer; exit 1 if anything is wrong',
  examples: [
    { line: 'doctor', does: 'problems come first, each with its fix' },
    { line: 'doctor --peer 10.0.0.7:19999 --json', does: 'for programs' },
  ],
  options: [{ flags: '--details', description: 'on a terminal, also list the checks that pass' }],
  run: async (context) => (await import('../commands/cluster/doctor.ts')).runDoctor(context),
};

export const bench: CommandSpec = {
  name: 'bench',
  summary: 'measure the store, the disks, the links and cached reads, and name the limit',
  examples: [
    { line: 'bench s3://bucket/data', does: 'about a minute; it evicts nothing' },
    { line: 'bench s3://bucket/data --mount /mnt/data', does: 'also through that FUSE mount' },
  ],
  arguments: [{ name: '<path>', description: 'file or directory; its first files are the sample' }],
  options: [
    { flags: '--mount <directory>', description: 'a FUSE mount on this host that shows the path' },
    {
      flags: '--size <size>',
      description: 'the most that one peer fetches for one row (default 16GiB)',
    },
    { flags: '--time <duration>', description: 'length of the run, from 1s to 10m (default 1m)' },
  ],
  run: async (context, input) => (await import('../bench/bench.ts')).runBench(context, input),
};

export const support: CommandSpec = {
  name: 'support',
  summary: 'pack checks, logs, metrics and state of all peers into one file, without secrets',
  examples: [
    { line: 'support', does: 'into ringload-support-TIME.tar.gz' },
    { line: 'support /tmp/report.tar.gz', does: 'into that file, which must not exist' },
  ],
  arguments: [{ name: '[file]', description: 'file to write', completes: 'file' }],
  run: async (context, input) =>
    (await import('../commands/cluster/doctor.ts')).runSupport(context, input),
};

const NAME_ARGUMENT = {
  name: '<name>',
  description: 'name of the principal: a user, team or program',
} as const;

const SECRET_OPTION: OptionSpec = {
  flags: '--secret-file <file>',
  description: "act as an admin by the cluster's secret, in place of a token",
};

const CREDENTIAL_OPTIONS: readonly OptionSpec[] = [
  { flags: '--label <text>', description: 'what it is for' },
  {
    flags: '--expires <time>',
    description: 'it ends after this time, such as 90d (default: never)',
  },
];

const OPTIONS: readonly OptionSpec[] = [
  {
    flags: '--role <role>',
    description: 'read, load or admin; each includes the one before it',
    choices: ROLES,
  },
  {
    flags: '--path <path>',
    description:
      'that role holds only on this path and below it; may be repeated (default: all paths)',
    repeatable: true,
  },
  {
    flags: '--read <path>',
    description: 'the role read on this path; may be repeated',
    repeatable: true,
  },
  {
    flags: '--load <path>',
    description: 'the role load on this path; may be repeated',
    repeatable: true,
  },
  {
    flags: '--max-kept <size>',
    description: 'maximum bytes in its pins and snapshots, counting all copies; or none',
  },
  {
    flags: '--max-jobs <count>',
    description: 'maximum number of running and waiting jobs; or none',
  },
  { flags: '--max-schedules <count>', description: 'maximum number of schedules; or none' },
  {
    flags: '--file <file>',
    description:
      'change or create this access file, in place of the cluster (also: RINGLOAD_ACCESS_FILE)',
  },
  SECRET_OPTION,
];

/** Commands for the principals, which live in the cluster or in an access file. */
export const access: CommandSpec = {
  name: 'access',
  summary: 'give users and teams access to the cluster: token, key, set, list, revoke',
  examples: [
    { line: 'access token ops --role admin', does: 'for REST and this program' },
    { line: 'access key trainer --role load', does: 'for S3 clients' },
  ],
  subcommands: [
    {
      name: 'token',
      summary: 'make a token for REST, and print it',
      examples: [
        { line: 'access token ops --role admin --secret-file secret', does: 'the first admin' },
        { line: 'access token ops --label ci --expires 90d', does: 'one more token for it' },
        { line: 'access token ops --role admin --file access.yaml', does: 'in an access file' },
        {
          line: 'access token ann --read s3://data/train --load s3://data/ann',
          does: 'a role for each path',
        },
      ],
      arguments: [NAME_ARGUMENT],
      options: [...OPTIONS, ...CREDENTIAL_OPTIONS],
      run: async (context, input) =>
        (await import('../commands/cluster/access.ts')).runAccessToken(context, input),
    },
    {
      name: 'key',
      summary: 'make a key pair for S3 clients, and print it',
      examples: [
        {
          line: 'access key trainer --role load --path s3://data/train',
          does: 'for one path',
        },
      ],
      arguments: [NAME_ARGUMENT],
      options: [...OPTIONS, ...CREDENTIAL_OPTIONS],
      run: async (context, input) =>
        (await import('../commands/cluster/access.ts')).runAccessKey(context, input),
    },
    {
      name: 'set',
      summary: 'replace the roles and paths of a principal, or change its limits',
      examples: [
        {
          line: 'access set ann --read s3://data/train --load s3://data/ann',
          does: 'only these roles and paths',
        },
        { line: 'access set ann --role read', does: 'on the paths that it has' },
        { line: 'access set ann --max-kept 2TiB', does: 'its roles stay' },
      ],
      arguments: [NAME_ARGUMENT],
      options: [
        ...OPTIONS,
        {
          flags: '--all-paths',
          description: '--role holds on all paths, not only on those that it has',
        },
      ],
      run: async (context, input) =>
        (await import('../commands/cluster/access.ts')).runAccessSet(context, input),
    },
    {
      name: 'list',
      summary: 'list the users, with their roles, limits, tokens and key pairs',
      examples: [{ line: 'access list', does: 'shows no secret' }],
      options: [SECRET_OPTION],
      run: async (context, input) =>
        (await import('../commands/cluster/users.ts')).runAccessList(context, input),
    },
    {
      name: 'revoke',
      summary: 'end a token or a key pair of a user of the cluster, or remove the user',
      examples: [
        { line: 'access revoke ann 3f9c01b27a44', does: 'one token, by its id' },
        { line: 'access revoke ann --all', does: 'its schedules stop too' },
      ],
      arguments: [
        NAME_ARGUMENT,
        { name: '[id]', description: "as 'ringload access list' shows it" },
      ],
      options: [
        { flags: '--all', description: 'remove the user, with all its tokens and key pairs' },
        SECRET_OPTION,
      ],
      run: async (context, input) =>
        (await import('../commands/cluster/users.ts')).runAccessRevoke(context, input),
    },
  ],
};

export const whoami: CommandSpec = {
  name: 'whoami',
  summary: 'show who you are to the cluster, with your roles, paths and limits',
  examples: [
    { line: 'whoami', does: 'by the token in RINGLOAD_TOKEN' },
    { line: 'whoami --token-file ann.token', does: 'by another token' },
  ],
  run: async (context) => (await import('../commands/cluster/whoami.ts')).runWhoami(context),
};

const PATH_ARGUMENT: ArgumentSpec = {
  name: '<path>',
  description: anyOf(REMOTE_KINDS.map(({ form }) => form)),
};
export const FORCE_SWITCH = {
  flags: '--force',
  description: 'switch a store to or from writes=live also where that affects snapshots',
};

const SETTINGS_ARGUMENT: ArgumentSpec = {
  name: '[settings...]',
  description: `name=value: ${inOrder(REMOTE_KINDS.flatMap(settingNamesOf)).join(', ')}; see "Settings of stores" in docs/reference/configuration.md`,
};

/** Commands for the mounts of the cluster. */
export const mount: CommandSpec = {
  name: 'mount',
  summary: 'manage the stores that the cluster reads: add, list, set, remove',
  examples: [
    { line: 'mount add s3://bucket region=eu-central-1', does: 'on all peers, without a restart' },
    { line: 'mount list', does: 'whether each peer can use the stores' },
  ],
  subcommands: [
    {
      name: 'add',
      summary: 'add a store (a bucket, or a prefix of it) on all peers',
      examples: [
        { line: 'mount add s3://bucket/data', does: 'with the AWS settings of each peer' },
        {
          line: 'mount add s3://bucket endpoint=https://store:9000 credentials=env:ID:SECRET',
          does: 'each peer reads the keys from its variables ID and SECRET',
        },
      ],
      arguments: [PATH_ARGUMENT, SETTINGS_ARGUMENT],
      options: [
        {
          ...FORCE_SWITCH,
          description: 'also if no peer can use the store, or if writes=live affects snapshots',
        },
      ],
      run: async (context, input) =>
        (await import('../commands/cluster/mount.ts')).runMountChange(context, input, 'add'),
    },
    {
      name: 'list',
      summary: 'list the stores, and whether each peer can use them',
      examples: [{ line: 'mount list --json', does: 'for programs' }],
      run: async (context) => (await import('../commands/cluster/mount.ts')).runMountList(context),
    },
    {
      name: 'set',
      summary: 'change settings of a store; the others stay as they are',
      examples: [
        { line: 'mount set s3://bucket freshness=30s', does: 'on all peers at once' },
        { line: 'mount set s3://bucket region=', does: 'back to the default' },
      ],
      arguments: [PATH_ARGUMENT, SETTINGS_ARGUMENT],
      options: [FORCE_SWITCH],
      run: async (context, input) =>
        (await import('../commands/cluster/mount.ts')).runMountChange(context, input, 'set'),
    },
    {
      name: 'remove',
      summary: 'remove a store from the cluster, end its loads, and free its cached data',
      examples: [
        { line: 'mount remove s3://bucket', does: 'the data in the store is not changed' },
      ],
      arguments: [PATH_ARGUMENT],
      run: async (context, input) =>
        (await import('../commands/cluster/mount.ts')).runMountRemove(context, input),
    },
  ],
};
