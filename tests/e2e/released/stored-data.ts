/** Runs `stored-peers.ts` in a network of its own, where the addresses in stored data are free. */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { Child, cleanEnvironment } from '../../support/child.ts';
import { nameOf, type Release } from './releases.ts';
import type { Answers, Written } from './stored-peers.ts';

/** The data of a release's peers, packed, and what these peers answered on it. */
export function storedFilesOf(release: Release): { archive: string; answers: string } {
  const stem = `tests/e2e/released/${nameOf(release)}/stored-data`;
  return { archive: `${stem}.tgz`, answers: `${stem}.json` };
}

const PEERS = fileURLToPath(new URL('stored-peers.js', import.meta.url));
/** Whatever runs in there ends with the process that was started. */
const UNSHARE = ['--net', '--pid', '--fork', '--kill-child', '--mount-proc'];
const SHELL = ['sh', '-c', 'ip link set lo up && exec "$0" "$@"'];

/** What is missing, for `requires`. */
export function missingNetwork(): string | undefined {
  if (process.platform !== 'linux') return 'Linux (network namespaces)';
  if (process.getuid?.() !== 0) return 'root (network namespaces)';
  const probe = spawnSync('unshare', [...UNSHARE, ...SHELL, 'true']);
  return probe.status === 0 ? undefined : 'unshare and ip with network namespaces';
}

interface Results {
  readonly write: Written;
  readonly read: Answers;
}

/**
 * @param program the `cli/main.js` of the build whose peers run.
 * @param folder where the data of the peers is, or shall be.
 */
export async function onStoredData<Task extends keyof Results>(
  task: Task,
  program: string,
  folder: string,
): Promise<Results[Task]> {
  const child = await Child.start({
    command: 'unshare',
    args: [...UNSHARE, ...SHELL, process.execPath, PEERS, task, program, folder],
    env: cleanEnvironment(),
  });
  const { code } = await child.exited;
  const result = child.logs().split('\n').at(-1) ?? '';
  if (code !== 0 || !result.startsWith('{')) throw new Error(`${task} failed:\n${child.logs()}`);
  return JSON.parse(result) as Results[Task];
}
