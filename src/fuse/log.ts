/** The log of a mount. A line that repeats is written ever more rarely, with the number left out. */
import { mkdirSync, openSync, writeSync } from 'node:fs';
import { dirname } from 'node:path';
import { RingloadError } from '../base/errors.ts';
import type { LogFields, Logger } from '../base/logger.ts';
import { LogRepeats } from './log-repeats.ts';
import type { FuseSettings } from './settings.ts';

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
  const repeats = new LogRepeats();
  const loggerWith = (own: LogFields): Logger => {
    const at = (level: string) => (msg: string, fields?: LogFields) => {
      const count = repeats.admit(level, msg, { ...own, ...fields }, performance.now());
      if (count === undefined) return;
      const leftOut = count > 0 ? count : undefined;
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
