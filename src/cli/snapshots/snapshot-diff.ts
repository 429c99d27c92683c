/** `snapshot diff`. It prints each page of changes as it arrives, so its memory does not grow with their number. */
import type { FileChange } from '../../base/model/reports/file-changes.ts';
import type { CliContext } from '../context.ts';
import type { CommandInput } from '../input.ts';
import { changeLine, totalsText } from '../text/file-changes.ts';
import { snapshotArguments } from './snapshot-names.ts';
import { invalidArgument } from '../../base/errors.ts';

export async function runSnapshotDiff(context: CliContext, input: CommandInput): Promise<number> {
  const { terminal, json } = context;
  const [path, from, to, excess] = snapshotArguments(input, 1);
  if (excess !== undefined)
    throw invalidArgument(`${input.argument(0)} names a snapshot already: leave out ${excess}`);
  const client = await context.connect();
  let pageCount = 0;
  const print = async (changes: readonly FileChange[]): Promise<void> => {
    const lines = changes.map((change) => (json ? JSON.stringify(change) : changeLine(change)));
    if (json) await terminal.write(`${pageCount > 0 ? ',' : '{"changes":['}\n${lines.join(',\n')}`);
    else await terminal.write(`${lines.join('\n')}\n`);
    pageCount += 1;
    terminal.stdoutClosed.throwIfAborted();
  };
  const request = {
    path,
    from,
    to,
    limit: input.flag('totals') ? 0 : undefined,
  };
  try {
    const report = await client.snapshots.diff(request, print);
    await terminal.writeLine(
      json
        ? `${pageCount > 0 ? '\n' : '{"changes":['}],${JSON.stringify(report).slice(1)}`
        : `from ${report.from} to ${report.to}: ${totalsText(report)}`,
    );
  } catch (thrown) {
    if (!terminal.stdoutClosed.aborted) throw thrown;
  }
  return 0;
}
