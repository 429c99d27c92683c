/**
 * `ringload load` alone, which is built as one file. Each job and each load waits for this command's start, and
 * as a part of the whole program it would read 70 files.
 */
import { asProgram } from './exit.ts';
import { runInProcess } from './program.ts';
import { load } from './tree/loads.ts';

const root = { name: 'ringload', summary: '', examples: [], subcommands: [load] };

void asProgram(() => runInProcess(root, process.argv.slice(2)));
