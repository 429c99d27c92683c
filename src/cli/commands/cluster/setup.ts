/** `cluster export` and `cluster apply`: the mounts, rules and schedules of a cluster as a YAML file. */
import { readFile } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { storeDurationWarnings } from '../../../base/text/bare-durations.ts';
import { invalidArgument, toRingloadError } from '../../../base/errors.ts';
import { formatSetupFile, SetupFile } from '../../../admin/config/sources/setup-file.ts';
import type { CliContext } from '../../context.ts';
import { requireCurrent } from '../../partial.ts';
import { plural, printable, systemWords } from '../../text/format.ts';
import { printWarnings } from '../../text/warn.ts';
import type { CommandInput } from '../../input.ts';
import type { SetupChange } from '../../../contract/values.ts';

export async function runClusterExport(context: CliContext): Promise<number> {
  const client = await context.connect();
  const { setup, stale } = await client.setup.export();
  if (context.json) await context.terminal.writeJson(setup);
  else await context.terminal.write(formatSetupFile(setup));
  requireCurrent(stale);
  const { snapshots } = await client.snapshots.list();
  const count = snapshots.flatMap(({ tags = [] }) => tags).length;
  const leftOut = `the file has no snapshots, so it leaves out ${plural(count, 'tag')}: keep each tagged version as a lock file, with 'ringload snapshot export'`;
  if (count > 0) printWarnings(context.terminal, [leftOut]);
  return 0;
}

export async function runClusterApply(context: CliContext, input: CommandInput): Promise<number> {
  const file = await readSetup(input.argument(0));
  printWarnings(context.terminal, storeDurationWarnings(mountsIn(file.content)));
  const [dryRun, prune, force] = [input.flag('dryRun'), input.flag('prune'), input.flag('force')];
  const { setup } = await context.connect();
  const planned = await setup
    .apply(file.content, { dryRun: true, prune, force })
    .catch((thrown: unknown) => {
      const { code, message } = toRingloadError(thrown);
      if (code !== 'invalid_argument') throw thrown;
      const faults = message.split('\n').map((fault) => file.placed(fault));
      if (context.json) throw invalidArgument(faults);
      for (const fault of faults) context.terminal.error(printable(fault));
      throw invalidArgument(`${file.name} is refused, and nothing was changed`);
    });
  const isDone = dryRun || planned.length === 0;
  const changes = isDone ? planned : await setup.apply(file.content, { dryRun, prune, force });
  for (const { warnings } of changes) printWarnings(context.terminal, warnings);
  const count = plural(changes.length, 'change');
  await context.print({ changes, dryRun }, () => [
    ...changes.map(changeLine),
    changes.length === 0
      ? 'nothing to change'
      : dryRun
        ? `dry run: ${count} not made`
        : `${count} made`,
  ]);
  return 0;
}

async function readSetup(path: string): Promise<SetupFile> {
  const bytes = await (path === '-' ? buffer(process.stdin) : readFile(path)).catch(
    (thrown: unknown) => {
      throw invalidArgument(`read ${path}: ${systemWords(thrown)}`);
    },
  );
  return new SetupFile(bytes, path === '-' ? 'stdin' : path);
}

function changeLine({ action, kind, path, fields }: SetupChange): string {
  const isFreed = action === 'remove' && kind === 'mount';
  const note = isFreed ? 'and what is cached of it' : fields.join(', ');
  return printable(`${action.padEnd(6)}  ${kind.padEnd(8)}  ${path}${note && `  (${note})`}`);
}

/** Of a file that no peer has checked yet. */
function mountsIn(content: unknown): object[] {
  const mounts: unknown = (content as { readonly mounts?: unknown } | null)?.mounts;
  return Array.isArray(mounts) ? mounts.filter((it): it is object => it instanceof Object) : [];
}
