/**
 * `node scripts/install-programs.mjs NAME…` runs `tests/extended/install-NAME.sh` for each name, and
 * ends with the plain closing line. An installer is no test, so only one that fails is counted.
 */
import { spawnSync } from 'node:child_process';
import { close, emptyTally } from './steps.mjs';

const tally = emptyTally();
for (const name of process.argv.slice(2)) {
  const installer = `tests/extended/install-${name}.sh`;
  if (spawnSync(installer, { stdio: 'inherit' }).status === 0) continue;
  tally.failed++;
  tally.failures.push(installer);
}
close(tally);
