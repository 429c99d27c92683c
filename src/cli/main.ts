#!/usr/bin/env node
/**
 * The `ringload` program. Sets the exit code and does not call `process.exit`, so that no output is
 * lost.
 */
import { checkAddressSpace } from '../base/limits/process-limits.ts';
import { checkOpenFileLimit } from '../admin/config/system-limits.ts';
import { asProgram } from './exit.ts';

const { argv } = process;
const fuse = () => import('./commands/fuse.ts');

await asProgram(async () => {
  // Why before the import: with too few file descriptors, even the modules cannot be loaded.
  if (argv[2] === 'serve') {
    // SIGHUP never ends a peer, also while it starts; `runNode` gives the signal its meaning.
    process.on('SIGHUP', () => undefined);
    checkOpenFileLimit();
    checkAddressSpace('a peer');
  }
  if (argv[2] === 'fuse' && argv[3] === 'run') await (await fuse()).runRole(argv[4]);
  else if (argv[2] === 'run-steward') await (await import('./run/steward.ts')).runSteward();
  else {
    const [{ runInProcess }, { ROOT }] = await Promise.all([
      import('./program.ts'),
      import('./tree.ts'),
    ]);
    const isFstab = argv[2]?.includes('://') === true && argv[4] === '-o';
    await runInProcess(ROOT, isFstab ? (await fuse()).wordsOfFstab(argv.slice(2)) : argv.slice(2));
  }
});
