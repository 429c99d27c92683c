/** `snapshot export`. */
import { canonicalRoot } from '../../load/job/spec/canonical-path.ts';
import { kindOf } from '../../stores/table.ts';
import type { CliContext } from '../context.ts';
import type { CommandInput } from '../input.ts';
import { formatSize, plural } from '../text/format.ts';
import { printWarnings } from '../text/warn.ts';

export async function runSnapshotExport(context: CliContext, input: CommandInput): Promise<number> {
  const { terminal } = context;
  const client = await context.connect();
  const write = async (text: string): Promise<void> => {
    await terminal.write(text);
    terminal.stdoutClosed.throwIfAborted();
  };
  try {
    const snapshot = { path: input.argument(0), id: input.args[1] };
    const { count, bytes, digest, partial } = await client.lockFiles.export(snapshot, write);
    if (partial) printWarnings(terminal, 'the lock file has only the files that you may list');
    printWarnings(terminal, limitsOf(canonicalRoot(snapshot.path)));
    terminal.message(`exported ${plural(count, 'file')}, ${formatSize(bytes)}, digest ${digest}`);
  } catch (thrown) {
    if (!terminal.stdoutClosed.aborted) throw thrown;
  }
  return 0;
}

/** What the user would otherwise learn only at the import. */
function limitsOf(path: string): string[] {
  const limits: string[] = [];
  if (kindOf(path)?.isDirectory)
    limits.push(
      'the version of a local file is its size, time and inode, so an import misses a rewrite that keeps them, and fails for a copy of the directory',
    );
  return limits;
}
