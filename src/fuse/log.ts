/** The log of a mount. A message that repeats is written once a second, with the number left out. */
import { mkdirSync, openSync, writeSync } from 'node:fs';
import { dirname } from 'node:path';
import { RingloadError } from '../base/errors.ts';
import type { LogFields, Logger } from '../base/logger.ts';
import type { FuseSettings } from './settings.ts';

const QUIET_MS = 1000;
const STDERR = 2;

/** @throws config_invalid */
export function openLogFile(file: string): number {
  try {
    mkdirSync(dirname(file), { recursive: true });
    return openSync(file, 'a', 0o600);
  } catch (cause) {
    const message = `open the log: ${(cause as Error).message}; name another file with --log-file`;
    throw new RingloadError('config_invalid', message, { cause });
  }
}

/** Writes lines of JSON, as a peer does. The keeper has to stay small, so it does without `pino`. */
export function mountLogger({ mountpoint, logFile }: FuseSettings): Logger {
  const fd = logFile === undefined ? STDERR : openLogFile(logFile);
  const last = new Map<string, { atMs: number; leftOut: number }>();
  const loggerWith = (own: LogFields): Logger => {
    const at = (level: string) => (msg: string, fields?: LogFields) => {
      const before = last.get(msg);
      if (before && performance.now() - before.atMs < QUIET_MS) {
        before.leftOut++;
        return;
      }
      last.set(msg, { atMs: performance.now(), leftOut: 0 });
      const leftOut = before && before.leftOut > 0 ? before.leftOut : undefined;
      const line = { level, ts: new Date().toISOString(), msg, ...own, ...fields, leftOut };
      try {
        writeSync(fd, `${JSON.stringify(line)}\n`);
      } catch {
        // A full disk must not end the mount.
      }
    };
    return {
      debug: () => undefined,
      info: at('info'),
      warn: at('warn'),
      error: at('error'),
      child: (fields) => loggerWith({ ...own, ...fields }),
    };
  };
  return loggerWith({ mountpoint });
}
