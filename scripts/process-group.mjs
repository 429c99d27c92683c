/** Commands in a process group of their own, so that nothing that they have started lives on. */
import { spawn } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';

/** Time for a runner in the group to end the groups that it has started. */
const GRACE_MS = 2000;
const OWN_STAT = '/proc/self/stat';

const running = new Set();
let countedCpuS = 0;
process.once('exit', () => {
  for (const pid of running) signalGroup(pid, 'SIGTERM');
});
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(130));

/**
 * @param {readonly string[]} command
 * @param {{ deadlineMs: number, env?: NodeJS.ProcessEnv }} options
 * @returns the process, and how it has ended: by its exit code, a signal or an error. `cpuS` is its
 *   CPU time with that of all processes that it has waited for, or 0 where the system does not tell.
 */
export function startGroup([program, ...args], { deadlineMs, env }) {
  // Children that this process has run in other ways belong to no group.
  if (running.size === 0) takeCpuS();
  const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'], detached: true, env });
  const { pid } = child;
  running.add(pid);
  let cpuS = 0;
  child.on('exit', () => (cpuS = takeCpuS()));
  let isCutOff = false;
  let timer = setTimeout(() => {
    isCutOff = true;
    signalGroup(pid, 'SIGTERM');
    timer = setTimeout(signalGroup, GRACE_MS, pid, 'SIGKILL');
  }, deadlineMs);
  const ended = new Promise((resolve) => {
    child.on('error', (error) => resolve(String(error)));
    child.on('close', (code, signal) => resolve(code ?? signal));
  }).then((end) => {
    clearTimeout(timer);
    signalGroup(pid, 'SIGKILL');
    running.delete(pid);
    return { end, isCutOff, cpuS };
  });
  return { child, ended };
}

/** The CPU time of the children that have ended since the last call. */
function takeCpuS() {
  if (!existsSync(OWN_STAT)) return 0;
  const fields = readFileSync(OWN_STAT, 'latin1').split(') ').at(-1).split(' ');
  const [userTicks, systemTicks] = fields.slice(13, 15).map(Number);
  const earlierS = countedCpuS;
  countedCpuS = (userTicks + systemTicks) / 100;
  return countedCpuS - earlierS;
}

function signalGroup(pid, signal) {
  try {
    process.kill(-pid, signal);
  } catch {
    // The group has ended.
  }
}
