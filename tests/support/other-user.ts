/** Processes and connections of other users of this host. Needs root. */
import { spawnSync } from 'node:child_process';
import type { NetConnectOpts } from 'node:net';
import { fileURLToPath } from 'node:url';
import { Child } from './child.ts';
import { waitFor } from './wait-for.ts';

/** What a command of that user begins with. It may still read this checkout, and use the test's folders. */
export function asUser(id: number): string[] {
  const rights = ['--inh-caps=+dac_override', '--ambient-caps=+dac_override'];
  return ['setpriv', `--reuid=${id}`, `--regid=${id}`, '--clear-groups', ...rights];
}

export const NO_OTHER_USER =
  spawnSync('env', [...asUser(1), 'true']).status === 0 ? undefined : 'root and setpriv';

export interface UserRelay<Name extends string> extends AsyncDisposable {
  /** On loopback. A connection to one of them reaches its target as that user's. */
  readonly ports: Readonly<Record<Name, number>>;
}

export async function relayAs<Name extends string>(
  id: number,
  targets: Readonly<Record<Name, NetConnectOpts>>,
): Promise<UserRelay<Name>> {
  const program = fileURLToPath(new URL('user-relay.js', import.meta.url));
  const args = [...asUser(id), process.execPath, program, JSON.stringify(Object.values(targets))];
  const child = await Child.start({ command: 'env', args });
  const listed = await waitFor(() => /ports (\[.*\])/.exec(child.logs())?.[1], {
    what: `the relay of the user ${id}`,
    deadlineMs: 60_000,
    context: () => child.logs(),
  });
  const numbers = JSON.parse(listed) as number[];
  const ports = Object.fromEntries(Object.keys(targets).map((name, at) => [name, numbers[at]]));
  return {
    ports: ports as Record<Name, number>,
    [Symbol.asyncDispose]: async () => {
      await child.stop();
    },
  };
}
