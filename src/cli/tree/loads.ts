/** Commands for loads, jobs and caches, and the older names that Alluxio uses for them. */
import type { CommandSpec, OptionSpec } from '../command.ts';
import { ALLUXIO_LOAD_OPTIONS, OWN_LOAD_OPTIONS } from '../commands/loads/load-request.ts';

const JOB_ARGUMENT = {
  name: '<job>',
  description: 'id or alias of a job, or a path (its newest job)',
  completes: 'job',
} as const;

const WAIT_OPTION: OptionSpec = {
  flags: '--wait',
  description: 'show progress until the job has ended',
};

const alluxioLoad: CommandSpec = {
  name: 'load',
  summary: 'submit, watch or stop the load of a path, with the options of Alluxio',
  examples: [
    { line: 'job load --path s3://bucket/data --submit', does: 'start loading' },
    { line: 'job load s3://bucket/data --progress', does: 'report' },
    { line: 'job load s3://bucket/data --progress --format JSON', does: 'for programs' },
    { line: 'job load s3://bucket/data --stop', does: 'stop; a new submit resumes' },
    { line: 'job load s3://bucket/data --submit --wait', does: 'start, watch, report' },
  ],
  arguments: [{ name: '[paths...]', description: 'paths to load, instead of --path' }],
  options: ALLUXIO_LOAD_OPTIONS,
  usageExitCode: 1,
  run: async (context, input) => {
    const { parseAlluxioLoad } = await import('../commands/loads/load-request.ts');
    const request = await parseAlluxioLoad(input);
    const { runAlluxioLoad } = await import('../commands/loads/load-run.ts');
    return runAlluxioLoad(context, request);
  },
};

export const load: CommandSpec = {
  name: 'load',
  summary: 'load a path into the caches of the cluster and wait until the job has ended',
  examples: [
    {
      line: 'load s3://bucket/data --snapshot --replicas 2',
      does: 'publish one version of a data set, with two copies',
    },
    {
      line: 'load s3://bucket/data --snapshot --replicas 2 --every 10m',
      does: 'and keep it current: look at the store every 10 minutes, and publish what has changed',
    },
    {
      line: 'load s3://bucket/data --snapshot --replicas 2 --plan',
      does: 'only show what the load would do',
    },
    {
      line: 'load s3://bucket/data --snapshot --replicas 2 --if-missing',
      does: 'load only if the cluster lacks the path, and print the id of its snapshot',
    },
    {
      line: "load s3://bucket/logs s3://bucket/events --exclude '*.tmp'",
      does: 'load several paths, without a snapshot',
    },
  ],
  arguments: [
    { name: '[paths...]', description: 'files or directories, such as s3://bucket/data' },
  ],
  options: OWN_LOAD_OPTIONS,
  run: async (context, input) => {
    const { parseOwnLoad } = await import('../commands/loads/load-request.ts');
    const request = await parseOwnLoad(input);
    const { runOwnLoad } = await import('../commands/loads/load-run.ts');
    return runOwnLoad(context, request);
  },
};

const jobFree: CommandSpec = {
  name: 'free',
  summary: 'remove a path from the caches of all peers; the store is not changed',
  examples: [
    { line: 'job free s3://bucket/data', does: 'show what each peer has freed' },
    { line: 'job free --path s3://bucket/data --submit', does: 'do not wait' },
    { line: 'job free --path s3://bucket/data --progress', does: 'show the result' },
  ],
  arguments: [{ name: '[path]', description: 'file or directory, instead of --path' }],
  options: [
    { flags: '--path <path>', description: 'file or directory' },
    { flags: '--submit', description: 'start and do not wait' },
    { flags: '--progress', description: 'show the state of the latest free' },
    { flags: '--stop', description: 'stop a free that was started at the same peer' },
    { flags: '--even-pinned', description: 'also free pinned files' },
  ],
  run: async (context, input) =>
    (await import('../commands/data/cache.ts')).runJobFree(context, input),
};

export const job: CommandSpec = {
  name: 'job',
  summary: 'manage load jobs: load, list, status, stop, retry, verify, free, unschedule',
  examples: [
    { line: 'job list', does: 'all jobs, newest first' },
    { line: 'job status s3://bucket/data', does: 'report on the newest load of a path' },
  ],
  subcommands: [
    alluxioLoad,
    {
      name: 'list',
      summary: 'list jobs, newest first, and schedules',
      examples: [
        { line: 'job list', does: 'all stored jobs' },
        { line: 'job list --job-state RUNNING', does: 'only running jobs' },
        { line: 'job list --json', does: 'with every detail' },
      ],
      options: [
        {
          flags: '--job-state <state>',
          description: 'WAITING, RUNNING, VERIFYING, SUCCEEDED, FAILED, STOPPED or ALL (default)',
          choices: ['WAITING', 'RUNNING', 'VERIFYING', 'SUCCEEDED', 'FAILED', 'STOPPED', 'ALL'],
        },
        {
          flags: '--job-type <type>',
          description: 'LOAD or ALL (default), as in Alluxio: every job is a load',
          choices: ['LOAD', 'ALL'],
        },
        { flags: '--path <path>', description: 'only jobs of that path' },
        { flags: '--ids', description: 'print only ids' },
      ],
      run: async (context, input) =>
        (await import('../commands/loads/job.ts')).runJobList(context, input),
    },
    {
      name: 'status',
      summary: 'report on a job: figures, peers, failures',
      examples: [
        { line: 'job status s3://bucket/data', does: 'the newest load of the path' },
        { line: 'job status s3://bucket/data --wait', does: 'show progress until it ends' },
      ],
      arguments: [JOB_ARGUMENT],
      options: [
        WAIT_OPTION,
        {
          flags: '--details',
          description:
            'on a terminal, also print the counts of tasks and the digests of the copies',
        },
      ],
      run: async (context, input) =>
        (await import('../commands/loads/job.ts')).runJobStatus(context, input),
    },
    {
      name: 'stop',
      summary: 'stop a job; submitting its path again resumes it',
      examples: [{ line: 'job stop s3://bucket/data', does: 'exit 1 if nothing was running' }],
      arguments: [JOB_ARGUMENT],
      run: async (context, input) =>
        (await import('../commands/loads/job.ts')).runJobStop(context, input),
    },
    {
      name: 'retry',
      summary: 'load the files that a job could not load',
      examples: [{ line: 'job retry s3://bucket/data --wait', does: 'only the failed files' }],
      arguments: [JOB_ARGUMENT],
      options: [WAIT_OPTION],
      run: async (context, input) =>
        (await import('../commands/loads/job.ts')).runJobRetry(context, input),
    },
    {
      name: 'verify',
      summary: 'check on all disks that the files of a job are still cached; exit 1 if not',
      examples: [
        { line: 'job verify s3://bucket/data', does: 'list the differences' },
        { line: 'job verify s3://bucket/data --repair', does: 'and restore missing copies' },
      ],
      arguments: [JOB_ARGUMENT],
      options: [
        {
          flags: '--repair',
          description: 'restore missing and damaged copies, from other peers if possible',
        },
      ],
      run: async (context, input) =>
        (await import('../commands/loads/job.ts')).runJobVerify(context, input),
    },
    jobFree,
    {
      name: 'unschedule',
      summary: 'end a schedule that was set with load --every; cached data stays',
      examples: [{ line: 'job unschedule s3://bucket/data', does: 'stop repeating the load' }],
      arguments: [{ name: '<schedule>', description: 'id, alias or path of a schedule' }],
      run: async (context, input) =>
        (await import('../commands/loads/schedule.ts')).runJobUnschedule(context, input),
    },
  ],
};

const PATH_ARGUMENT = { name: '<path>', description: 'file or directory' } as const;

const CHECK_OPTIONS: readonly OptionSpec[] = [
  { flags: '--files', description: 'one line per file: how much of it has 1, 2, … copies' },
  {
    flags: '--cached-only',
    description: 'check only files that the cluster knows; do not ask the store',
  },
];

const checkCached: CommandSpec = {
  name: 'check-cached',
  summary: 'show how much of a path is cached',
  examples: [
    { line: 'fs check-cached s3://bucket/data', does: 'exit 1 unless all of it is cached' },
  ],
  arguments: [PATH_ARGUMENT],
  options: CHECK_OPTIONS,
  run: async (context, input) =>
    (await import('../commands/data/cache.ts')).runCacheCheck(context, input),
};

const PRIORITY_OPTION: OptionSpec = {
  flags: '--priority <class>',
  description: 'high, medium or low (evicted first); none removes the priority',
  choices: ['high', 'medium', 'low'],
};

export const cache: CommandSpec = {
  name: 'cache',
  summary: 'control what the caches keep: free, check, pin, unpin, rule, usage, rules',
  examples: [
    { line: 'cache check s3://bucket/data', does: 'how much of it is cached' },
    { line: 'cache free s3://bucket/data', does: 'remove it from all caches' },
    { line: 'cache pin s3://bucket/models', does: 'never evict it' },
  ],
  subcommands: [
    {
      name: 'free',
      summary: 'remove a path from the caches of all peers; the store is not changed',
      examples: [{ line: 'cache free s3://bucket/data', does: 'exit 1 if something was kept' }],
      arguments: [PATH_ARGUMENT],
      options: [
        { flags: '--even-pinned', description: 'also free pinned files, and remove snapshots' },
      ],
      run: async (context, input) =>
        (await import('../commands/data/cache.ts')).runCacheFree(context, input),
    },
    {
      name: 'check',
      summary: 'show how much of a path is cached, in how many copies, and where',
      examples: [
        { line: 'cache check s3://bucket/data', does: 'exit 1 unless all of it is cached' },
        { line: 'cache check s3://bucket/data --files', does: 'file by file' },
      ],
      arguments: [PATH_ARGUMENT],
      options: CHECK_OPTIONS,
      run: async (context, input) =>
        (await import('../commands/data/cache.ts')).runCacheCheck(context, input),
    },
    {
      name: 'pin',
      summary: 'never evict cached files of a path',
      examples: [{ line: 'cache pin s3://bucket/models', does: 'until it is unpinned' }],
      arguments: [PATH_ARGUMENT],
      options: [PRIORITY_OPTION],
      run: async (context, input) =>
        (await import('../commands/data/cache.ts')).runPin(context, input, true),
    },
    {
      name: 'unpin',
      summary: "allow eviction of a pinned path again; only 'snapshot remove' ends its snapshots",
      examples: [{ line: 'cache unpin s3://bucket/models', does: 'remove the pin' }],
      arguments: [PATH_ARGUMENT],
      run: async (context, input) =>
        (await import('../commands/data/cache.ts')).runPin(context, input, false),
    },
    {
      name: 'rule',
      summary: 'show or change the rule of a path: priority, time to live, quota, freshness',
      examples: [
        { line: 'cache rule s3://bucket/data', does: 'rules that apply to it' },
        { line: 'cache rule s3://bucket/tmp --ttl 1d --quota 100GiB', does: 'change it' },
        {
          line: 'cache rule s3://bucket/live --freshness always',
          does: 'ask the store for changes on each read',
        },
        { line: 'cache rule s3://bucket/tmp --remove', does: 'remove the rule' },
      ],
      arguments: [PATH_ARGUMENT],
      options: [
        PRIORITY_OPTION,
        {
          flags: '--ttl <duration>',
          description:
            "evict after this time, such as 7d; or none. It ends no snapshot: 'snapshot remove' does",
        },
        {
          flags: '--quota <size>',
          description: 'maximum bytes on all peers together, including copies; or none',
        },
        {
          flags: '--freshness <rule>',
          bareDuration: 'taken',
          description:
            'when to ask the store whether a file has changed: immutable (never), always, or after a duration such as 30s; skip (do not cache); or none',
          choices: ['immutable', 'always', 'skip'],
        },
        { flags: '--remove', description: 'remove the rule, including a pin' },
      ],
      run: async (context, input) =>
        (await import('../commands/data/cache.ts')).runRule(context, input),
    },
    {
      name: 'usage',
      summary: 'show who uses the caches, by path and by principal (a user or team)',
      examples: [{ line: 'cache usage', does: 'cached and protected bytes, limits, reads' }],
      run: async (context) => (await import('../commands/data/usage.ts')).runUsage(context),
    },
    {
      name: 'rules',
      summary: 'list the rules of all paths',
      examples: [{ line: 'cache rules --json', does: 'for programs' }],
      run: async (context) => (await import('../commands/data/cache.ts')).listRules(context),
    },
  ],
};

export const priority: CommandSpec = {
  name: 'priority',
  summary: 'older form of cache rule --priority',
  examples: [
    { line: 'priority add --path s3://bucket/data --priority high', does: 'same as cache rule' },
  ],
  hidden: true,
  subcommands: [
    {
      name: 'add',
      summary: 'set the priority of a path',
      examples: [
        { line: 'priority add --path s3://bucket/data --priority high', does: 'evict it last' },
      ],
      options: [{ flags: '--path <path>', description: 'file or directory' }, PRIORITY_OPTION],
      run: async (context, input) =>
        (await import('../commands/data/cache.ts')).runPriorityAdd(context, input),
    },
  ],
};

export const fs: CommandSpec = {
  name: 'fs',
  summary: 'older forms of job load and cache check',
  examples: [{ line: 'fs load s3://bucket/data --submit', does: 'same as job load' }],
  hidden: true,
  subcommands: [alluxioLoad, checkCached],
};
