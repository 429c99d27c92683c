/** The command that gives one job its data in a folder. */
import type { CommandSpec } from '../command.ts';
import { OWN_LOAD_OPTIONS } from '../commands/loads/load-request.ts';

/** The options of `load` that `run` has too. */
const LOAD_FLAGS = ['replicas', 'include', 'exclude', 'fit', 'ignore-new'];

export const run: CommandSpec = {
  name: 'run',
  summary: 'run a command on cached data: from a cluster, or from a temporary cache of its own',
  examples: [
    {
      line: 'run --cluster --load s3://b/data --mount data -- python train.py',
      does: 'on the current snapshot of your cluster',
    },
    { line: 'run --load s3://b/data --mount data -- python train.py', does: 'without a cluster' },
  ],
  arguments: [{ name: '<command...>', description: 'the program and its arguments, after --' }],
  options: [
    {
      flags: '--cluster',
      description:
        'start no peer: use the cluster of --peer, keep the command on one snapshot of a published path, and load any other path',
    },
    {
      flags: '--load <path>',
      description:
        'path to load before the command starts; settings of its store follow after commas, or with --cluster snapshot=ID, or snapshot=none to follow the store or its publications; from=FILE loads exactly the files of a lock file (repeatable)',
      repeatable: true,
    },
    {
      flags: '--mount <dir>',
      description:
        'directory at which the command sees the loaded path; one for each --load, or none',
      repeatable: true,
    },
    {
      flags: '--snapshot',
      description:
        'the command sees the paths as they were loaded, whatever the store does later; with --cluster it publishes a path that has no snapshot yet',
    },
    {
      flags: '--write <path>',
      description:
        'path to which the command saves checkpoints; settings as for --load (repeatable)',
      repeatable: true,
    },
    {
      flags: '--write-mount <dir>',
      description: 'directory at which the command writes to that path; one for each --write',
      repeatable: true,
    },
    {
      flags: '--max-log-pause <duration>',
      description: 'as in fuse mount, for each --write-mount',
    },
    {
      flags: '--keep-written',
      description: 'with --cluster: as in fuse mount, for each --write-mount',
    },
    {
      flags: '--hub',
      description:
        "clients of the Hugging Face hub read through the cache (HF_ENDPOINT, HF_TOKEN), where a loaded directory …/org/name is the model org/name; with --cluster it has to be below the peers' --hf-repositories",
    },
    {
      flags: '--cache-dir <dir>',
      description: 'keep the cache here for later jobs (default: in TMPDIR, and removed)',
    },
    {
      flags: '--cache-size <size>',
      description:
        'size of the cache on each host, at least 128MiB (default: 80% of the free space; with --write 40%)',
    },
    ...OWN_LOAD_OPTIONS.filter(({ flags }) =>
      LOAD_FLAGS.some((name) => `${flags} `.startsWith(`--${name} `)),
    ),
    {
      flags: '--hosts <names>',
      description: 'all hosts on which you start this command, joined by commas; not for srun',
    },
    {
      flags: '--job <name>',
      description:
        'name of the job, which --hosts needs; with --cluster, every start under it gets the same snapshot until the job has succeeded (default: its id in Slurm)',
    },
    {
      flags: '--resume-within <duration>',
      description: 'with --cluster: keep that snapshot so long after an interruption (default 7d)',
    },
    {
      flags: '--host <name>',
      description: 'name or address by which the other hosts reach this one',
    },
    {
      flags: '--interface <name>',
      description: 'the hosts reach each other by their addresses on this interface, such as ib0',
    },
    {
      flags: '--unencrypted',
      description:
        'the hosts send data and the token without TLS, which saves CPU time on a network that you trust',
    },
    {
      flags: '--shared-dir <dir>',
      description:
        'a directory that all hosts share, through which they find each other (default: your home directory)',
    },
    {
      flags: '--start-timeout <duration>',
      description:
        'how long to wait for the other hosts and tasks, and for logs to reach the store (default 5m)',
    },
    {
      flags: '--max-wait <duration>',
      description: 'with --cluster: stop waiting for a path after this time (exit 6)',
    },
    { flags: '--alone', description: 'under srun: do not wait for the other tasks of the step' },
  ],
  takesCommand: true,
  contactsPeerWith: 'cluster',
  bytesOnly: true,
  run: async (context, input) => (await import('../run/task.ts')).runTask(context, input),
};
