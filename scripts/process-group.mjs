/** Commands in a process group of their own, so that nothing that they have started lives on. */
import { spawn } from 'node:child_process';

/** Time for a runner in the group to end the groups that it has started. */
const GRACE_MS = 2000;

const running = new Set();
process.once('exit', () => {
  for (const pid of running) signalGroup(pid, 'SIGTERM');
});
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(130));

/**
 * @param {readonly string[]} command
 * @param {{ deadlineMs: number, env?: NodeJS.ProcessEnv }} options
 * @returns the process, and how it has ended: by its exit code, a signal or an error
 */
export function startGroup([program, ...args], { deadlineMs, env }) {
  const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'], detached: true, env });
  const { pid } = child;
  running.add(pid);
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
    return { end, isCutOff };
  });
  return { child, ended };
}

function signalGroup(pid, signal) {
  try {
    process.kill(-pid, signal);
  } catch {
    // The group has ended.
  }
}
