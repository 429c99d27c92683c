/**
 * The logger of one peer, built on pino. Writes to stderr, either JSON lines with `level`, `ts`
 * (RFC 3339), `peer` and `msg`, or plain text for people.
 *
 * Writing never blocks the thread that runs Raft. Lines go through a buffer of bounded size; lines
 * that do not fit are dropped and counted, because a blocked log reader must not stop a peer.
 * `close` and the end of the process write out the buffer.
 */
import { printable } from '../../base/text/printable.ts';
import { pino, type DestinationStream } from 'pino';
import { invalidArgument } from '../../base/errors.ts';
import type { LogFields, Logger } from '../../base/logger.ts';
import { Redactor } from './redact.ts';

export const LOG_LEVELS = ['debug', 'info', 'warn', 'error', 'silent'] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];

export interface LoggerOptions {
  readonly level: LogLevel;
  readonly format: 'json' | 'plain';
  /** Fields that every line gets, such as the peer's id once it is known. */
  readonly fields?: LogFields;
  /** Secret values; they are replaced wherever they appear. */
  readonly secrets?: readonly string[];
  /** Receives whole lines. Default: stderr. */
  readonly destination?: { write(line: string): void };
}

export interface RootLogger extends Logger {
  readonly level: LogLevel;
  /** Changes the level, also for child loggers. @throws invalid_argument */
  setLevel(level: string): void;
  /** Number of lines that did not fit into the buffer. */
  readonly droppedLineCount: number;
  /** The last lines, up to 1 MiB, as JSON or plain text like the log itself. Oldest first. */
  recentText(): string;
  /** Writes out the buffer. Lines logged after this call are lost. */
  close(): void;
}

/** The standard fields of each line. */
const HEAD_KEYS = ['level', 'ts', 'msg'];

/** Size of the buffer between the logger and stderr. */
const BUFFER_MAX_BYTES = 4 * 1024 * 1024;

/** Of the lines that are kept for {@link RootLogger.recentText}. */
const RECENT_MAX_LENGTH = 1024 * 1024;

/** @throws invalid_argument for an unknown level. */
export function createLogger(options: LoggerOptions): RootLogger {
  let least = checkedLevel(options.level);
  const { destination } = options;
  const output = destination
    ? { stream: destination, droppedCount: () => 0, flush: () => undefined }
    : stderrOutput();
  const recent = new RecentLines(RECENT_MAX_LENGTH);
  const write = (json: string): void => {
    const line = options.format === 'plain' ? formatPlain(json) : json;
    recent.add(line);
    output.stream.write(line);
  };
  const root = pino(
    {
      level: 'trace',
      base: null,
      messageKey: 'msg',
      timestamp: () => `,"ts":"${new Date().toISOString()}"`,
      formatters: { level: (label) => ({ level: label }) },
    },
    { write },
  );
  const redactor = new Redactor(options.secrets);
  const loggerWith = (given: LogFields): Logger => {
    const own = redactor.fields(given);
    const at =
      (level: Exclude<LogLevel, 'silent'>) =>
      (message: string, fields: LogFields = {}): void => {
        if (LOG_LEVELS.indexOf(level) < LOG_LEVELS.indexOf(least)) return;
        root[level](ownNames({ ...own, ...redactor.fields(fields) }), redactor.text(message));
      };
    const child = (fields: LogFields): Logger => loggerWith({ ...own, ...fields });
    return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error'), child };
  };
  return {
    ...loggerWith(options.fields ?? {}),
    get level() {
      return least;
    },
    setLevel: (level) => void (least = checkedLevel(level)),
    get droppedLineCount() {
      return output.droppedCount();
    },
    recentText: () => recent.text(),
    close: () => output.flush(),
  };
}

function checkedLevel(text: string): LogLevel {
  const level = LOG_LEVELS.find((known) => known === text);
  if (level) return level;
  throw invalidArgument(`unknown log level '${text}', known are ${LOG_LEVELS.join(', ')}`);
}

/** Renames fields that have the name of a standard field of each line. */
function ownNames(fields: LogFields): Record<string, unknown> {
  const kept: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(fields)) {
    kept[HEAD_KEYS.includes(name) ? `${name}_` : name] = value;
  }
  return kept;
}

interface Output {
  readonly stream: DestinationStream;
  droppedCount(): number;
  flush(): void;
}

function stderrOutput(): Output {
  const stream = pino.destination({ dest: 2, sync: false, maxLength: BUFFER_MAX_BYTES });
  let dropped = 0;
  stream.on('drop', () => dropped++);
  // Why: a closed stderr, such as a closed terminal, must not stop the peer.
  stream.on('error', () => undefined);
  const flush = (): void => {
    try {
      stream.flushSync();
    } catch {
      // stderr is not open yet, or it is closed: the error cannot be reported anywhere.
    }
  };
  return { stream, droppedCount: () => dropped, flush };
}

/** @param line one JSON line, as pino writes it */
function formatPlain(line: string): string {
  const fields = JSON.parse(line) as Readonly<Record<string, unknown>>;
  const level = text(fields['level']).toUpperCase().padEnd(5);
  const rest = Object.entries(fields)
    .filter(([name]) => !HEAD_KEYS.includes(name))
    .map(([name, value]) => ` ${name}=${quoted(value)}`);
  const entry = `${text(fields['ts'])} ${level} ${oneLine(text(fields['msg']))}${rest.join('')}`;
  // JSON leaves the control characters above 0x1f as they are.
  return `${printable(entry)}\n`;
}

function text(value: unknown): string {
  return typeof value === 'string' ? value : JSON.stringify(value ?? '');
}

/**
 * Returns simple text unchanged and everything else as JSON, so that a value with a line break
 * stays on one line.
 */
function quoted(value: unknown): string {
  const shown = text(value);
  return /^[^\s"=\p{C}]+$/u.test(shown) ? shown : JSON.stringify(shown);
}

function oneLine(message: string): string {
  return /\p{C}/u.test(message) ? JSON.stringify(message) : message;
}

/** The last lines of a log, in memory of bounded size. */
export class RecentLines {
  readonly #maxLength: number;
  #lines: string[] = [];
  #length = 0;
  /** Lines that were dropped from the front are removed in groups. */
  #first = 0;

  /** @param maxLength of all lines together, in UTF-16 code units */
  constructor(maxLength: number) {
    this.#maxLength = maxLength;
  }

  add(line: string): void {
    this.#lines.push(line);
    this.#length += line.length;
    while (this.#length > this.#maxLength) {
      this.#length -= this.#lines[this.#first]?.length ?? 0;
      this.#lines[this.#first++] = '';
    }
    if (2 * this.#first > this.#lines.length) {
      this.#lines = this.#lines.slice(this.#first);
      this.#first = 0;
    }
  }

  /** Oldest first. */
  text(): string {
    return this.#lines.slice(this.#first).join('');
  }
}
