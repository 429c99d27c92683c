/** Commands for snapshots of directories. */
import type { CommandSpec } from '../command.ts';

const PATH = { name: '<path>', description: 'a path that was loaded with --snapshot' } as const;
const ID = { name: '[id]', description: 'id of a snapshot, its number, or a tag' } as const;

export const snapshot: CommandSpec = {
  name: 'snapshot',
  summary:
    'versions of a whole directory, made by load --snapshot: list, tag, promote, resolve, diff, rollback, hand-over, remove',
  examples: [
    { line: 'snapshot list s3://bucket/data', does: 'its snapshots, each with its versioned path' },
    { line: 'snapshot rollback s3://bucket/data', does: 'switch back to the previous snapshot' },
  ],
  subcommands: [
    {
      name: 'list',
      summary:
        'list snapshots, oldest first: id, time, files, bytes, what a removal would free, principal, holders, tags and versioned path',
      examples: [
        { line: 'snapshot list', does: 'of all paths' },
        { line: 'snapshot list s3://bucket/data --check', does: 'exit 1 if files are lost' },
      ],
      arguments: [{ ...PATH, name: '[path]' }],
      options: [{ flags: '--check', description: 'look for every file on the peers' }],
      run: async (context, input) =>
        (await import('./snapshot.ts')).runSnapshotList(context, input),
    },
    {
      name: 'tag',
      summary: 'give a snapshot a name, and keep it until that tag is removed',
      examples: [
        { line: 'snapshot tag s3://bucket/data paper', does: 'the current snapshot' },
        {
          line: 'snapshot tag s3://bucket/data baseline 7',
          does: 'the one whose id begins with 7-',
        },
        { line: 'snapshot tag s3://bucket/model prod v2 --move', does: 'move prod to where v2 is' },
        { line: 'snapshot tag s3://bucket/model prod --on role=serve', does: 'give prod a place' },
      ],
      arguments: [
        PATH,
        { name: '<tag>', description: 'a name that begins with a letter' },
        {
          ...ID,
          description: `${ID.description}; default: the current snapshot, or that of a tag which only gets other places`,
        },
      ],
      options: [
        {
          flags: '--move',
          description:
            'move the tag in one step, as its maker or an admin; it also keeps the snapshot that it leaves',
        },
        {
          flags: '--on <label=value>',
          description:
            "peers with this label keep the tag's snapshot, also after a move; replaces its places (repeatable)",
          repeatable: true,
        },
        { flags: '--unplace', description: "remove the tag's places" },
      ],
      run: async (context, input) => (await import('./snapshot.ts')).runSnapshotTag(context, input),
    },
    {
      name: 'untag',
      summary: 'remove a tag, and with it a snapshot that nothing else keeps',
      examples: [
        { line: 'snapshot untag s3://bucket/data paper', does: 'as its maker or an admin' },
      ],
      arguments: [PATH, { name: '<tag>', description: 'a tag of that path' }],
      run: async (context, input) =>
        (await import('./snapshot.ts')).runSnapshotUntag(context, input),
    },
    {
      name: 'promote',
      summary:
        'publish a staged snapshot; schedules and running jobs go on, and a rollback undoes it',
      examples: [
        { line: 'snapshot promote s3://bucket/model v2', does: 'the one with the tag v2' },
      ],
      arguments: [PATH, ID],
      options: [
        {
          flags: '--republish <id>',
          description:
            'publish the files of this snapshot again, although a rollback has rejected them',
        },
      ],
      run: async (context, input) =>
        (await import('./snapshot.ts')).runSnapshotPromote(context, input),
    },
    {
      name: 'resolve',
      summary:
        "print the versioned path of a tag's snapshot, or its commit: a name that stays when the tag moves",
      examples: [
        { line: 'snapshot resolve s3://bucket/data paper', does: 'for an S3 client' },
        {
          line: 'snapshot resolve s3://bucket/org/name prod --commit',
          does: "the revision for the hub's clients",
        },
      ],
      arguments: [
        { ...PATH, description: `${PATH.description}, or a path below it` },
        { ...ID, description: `${ID.description}; default: the current snapshot` },
      ],
      options: [
        { flags: '--commit', description: "print the commit of this model at the hub's routes" },
      ],
      run: async (context, input) =>
        (await import('./snapshot-resolve.ts')).runSnapshotResolve(context, input),
    },
    {
      name: 'diff',
      summary: 'name the files that differ between two snapshots: + added, - removed, ~ replaced',
      examples: [
        { line: 'snapshot diff s3://bucket/data', does: 'what the current snapshot has changed' },
        {
          line: 'snapshot diff s3://bucket/data paper',
          does: 'from that tag to the current snapshot',
        },
      ],
      arguments: [
        { ...PATH, description: `${PATH.description}, or a path below it` },
        {
          name: '[from]',
          description: `${ID.description}; default: the one that was current when the other was published`,
        },
        { name: '[to]', description: 'the same; default: the current snapshot' },
      ],
      options: [{ flags: '--totals', description: 'print only the totals' }],
      run: async (context, input) =>
        (await import('./snapshot-diff.ts')).runSnapshotDiff(context, input),
    },
    {
      name: 'rollback',
      summary:
        'switch a path to another of its snapshots, reject the files that readers leave, and pause its schedule',
      examples: [
        {
          line: 'snapshot rollback s3://bucket/data',
          does: 'to the one that readers were on before',
        },
        {
          line: 'snapshot rollback s3://bucket/data 7',
          does: 'to the one whose id begins with 7-',
        },
      ],
      arguments: [PATH, ID],
      run: async (context, input) =>
        (await import('./snapshot.ts')).runSnapshotRollback(context, input),
    },
    {
      name: 'hand-over',
      summary: 'give a directory another owner, who then publishes it (needs the role admin)',
      examples: [
        {
          line: 'snapshot hand-over s3://bucket/data vision',
          does: 'with its schedule and its snapshots',
        },
      ],
      arguments: [
        PATH,
        { name: '<principal>', description: 'a principal with the role load on that path' },
      ],
      run: async (context, input) =>
        (await import('./snapshot.ts')).runSnapshotHandOver(context, input),
    },
    {
      name: 'forget-job',
      summary:
        'forget a job of run --cluster: release its snapshots, and let its next start begin anew',
      examples: [{ line: 'snapshot forget-job train-17', does: 'as snapshot list names it' }],
      arguments: [{ name: '<name>', description: "the job's name" }],
      options: [
        {
          flags: '--by <principal>',
          description: 'the job of another principal (needs the role admin)',
        },
      ],
      run: async (context, input) => (await import('./named-jobs.ts')).runForgetJob(context, input),
    },
    {
      name: 'export',
      summary:
        "print a snapshot's lock file, from which 'load --from' loads exactly its files again",
      examples: [
        { line: 'snapshot export s3://bucket/data > data.lock', does: 'of the current snapshot' },
      ],
      arguments: [
        PATH,
        { name: '[id]', description: 'id of a snapshot, its number or a tag (default: current)' },
      ],
      bytesOnly: true,
      run: async (context, input) =>
        (await import('./snapshot-export.ts')).runSnapshotExport(context, input),
    },
    {
      name: 'remove',
      summary: 'remove a snapshot; the store is not changed',
      examples: [
        { line: 'snapshot remove s3://bucket/data 7', does: 'one that is not current' },
        {
          line: 'snapshot remove s3://bucket/data --all',
          does: 'turn it into an ordinary path again',
        },
      ],
      arguments: [PATH, ID],
      options: [
        {
          flags: '--all',
          description: 'remove all snapshots, and end the load and the schedule that make more',
        },
        { flags: '--force', description: 'also remove snapshots that are held, tagged or pinned' },
      ],
      run: async (context, input) =>
        (await import('./snapshot.ts')).runSnapshotRemove(context, input),
    },
  ],
};
