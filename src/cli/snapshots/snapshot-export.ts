/** `snapshot export`. */
import type { CliContext } from '../context.ts';
import type { CommandInput } from '../input.ts';
import { formatSize, plural } from '../text/format.ts';
import { printWarnings } from '../text/warn.ts';
import { oneSnapshotArguments } from './snapshot-names.ts';

export async function runSnapshotExport(context: CliContext, input: CommandInput): Promise<number> {
  const { terminal } = context;
  const client = await context.connect();
  const write = async (text: string): Promise<void> => {
    await terminal.write(text);
    terminal.stdoutClosed.throwIfAborted();
  };
  try {
    const [path, id] = oneSnapshotArguments(input, 1);
    const { count, bytes, digest, partial } = await client.lockFiles.export({ path, id }, write);
    if (partial) printWarnings(terminal, 'the lock file has only the files that you may list');
    terminal.message(`exported ${plural(count, 'file')}, ${formatSize(bytes)}, digest ${digest}`);
  } catch (thrown) {
    if (!terminal.stdoutClosed.aborted) throw thrown;
  }
  return 0;
}
