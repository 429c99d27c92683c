/**
 * Node loads this module before the program, in every process that `run` starts for itself.
 *
 * The signals of a job are meant for its command, which may still read the folder after SIGTERM. But a
 * scheduler may send them to every process of the job, and at SIGUSR1 Node would open its debugger to all
 * users of the host. So they are ignored here. In their place, the end of stdin stops the process: that
 * also happens when its parent is killed.
 */
import { fstatSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';
import { JOB_SIGNALS, STOP_MAX_MS } from './signals.ts';

if (isMainThread) {
  const emit = process.emit.bind(process) as (name: string, ...values: unknown[]) => boolean;
  const ignored: ReadonlySet<string> = new Set(JOB_SIGNALS);
  process.emit = ((name: string, ...values: unknown[]) =>
    !ignored.has(name) && emit(name, ...values)) as typeof process.emit;
  for (const signal of JOB_SIGNALS) process.on(signal, () => undefined);
  // The steward and the daemon of a folder have no stdin.
  if (fstatSync(0).isSocket()) {
    process.stdin.on('error', () => undefined).resume();
    process.stdin.unref().once('close', () => {
      const kill = (): boolean => process.kill(process.pid, 'SIGKILL');
      // A program without a handler of its own ends at once, as it does at the signal.
      if (process.listenerCount('SIGTERM') === 1) kill();
      emit('SIGTERM');
      setTimeout(kill, STOP_MAX_MS).unref();
    });
  }
}
