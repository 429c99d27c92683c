/**
 * Gives a thread a descriptor of its own for a socket on which another thread listens.
 *
 * Two threads cannot share a descriptor: when one of them closes it, the event loop of the other one
 * aborts the process. Node has no call that copies a descriptor. But a child process inherits a copy,
 * and what a process sends to another one arrives as a new copy.
 */
import { spawn } from 'node:child_process';
import type { Server } from 'node:net';

const TIMEOUT_MS = 10_000;

/** The child has the socket behind its standard streams and the channel, and lives until it has arrived. */
const COPIER = `
  const socket = new (require('node:net').Socket)({ fd: 4, readable: false, writable: false });
  process.once('disconnect', () => process.exit());
  process.send('listener', socket._handle);
`;

/** Errors are events of the server. @param fd of the other thread */
export function listenBeside(server: Server, fd: number): void {
  new Promise<object>((resolve, reject) => {
    const child = spawn(process.execPath, ['--input-type=commonjs', '--eval', COPIER], {
      stdio: ['ignore', 'ignore', 'ignore', 'ipc', fd],
      env: { ...process.env, NODE_OPTIONS: '' },
      timeout: TIMEOUT_MS,
    });
    child.once('error', reject);
    child.once('exit', (code, signal) => {
      reject(new Error(`the process that copies a socket ended with ${signal ?? String(code)}`));
    });
    child.once('message', (_message, handle) => {
      if (handle) resolve(handle);
      child.disconnect();
    });
  }).then(
    (listener) => server.listen(listener),
    (error: unknown) => server.emit('error', error),
  );
}
