import { setImmediate } from 'node:timers/promises';

/** Node's warnings about too many listeners that `work` causes. Other tests must not run meanwhile. */
export async function listenerWarningsOf(work: () => Promise<unknown>): Promise<string[]> {
  const messages: string[] = [];
  const note = ({ name, message }: Error): void => {
    if (name === 'MaxListenersExceededWarning') messages.push(message);
  };
  process.on('warning', note);
  try {
    await work();
    await setImmediate();
    return messages;
  } finally {
    process.off('warning', note);
  }
}
