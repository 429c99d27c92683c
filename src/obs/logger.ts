/**
 * The logger of one peer, built on pino. Writes to stderr, either JSON lines with `level`, `ts`
 * (RFC 3339), `peer` and `msg`, or plain text for people.
 *
 * Writing never blocks the thread that runs Raft. Lines go through a buffer of bounded size; lines
 * that do not fit are dropped and counted, because a blocked log reader must not stop a peer.
 * `close` and the end of the process write out the buffer.
 */
import { pino, type DestinationStream, type Logger as PinoLogger } from 'pino';
import { invalidArgument } from '../base/errors.ts';
import type { LogFields, Logger } from '../base/logger.ts';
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

/** Size of the buffer between the logger and stderr. */
const BUFFER_MAX_BYTES = 4 * 1024 * 1024;

/** Of the lines that are kept for {@link RootLogger.recentText}. */
const RECENT_MAX_LENGTH = 1024 * 1024;

/** @throws invalid_argument for an unknown level. */
export function createLogger(options: LoggerOptions): RootLogger {
  const level = checkedLevel(options.level);
  const output = options.destination ? borrowed(options.destination) : stderrOutput();
  const recent = new RecentLines(RECENT_MAX_LENGTH);
  const stream = {
    write: (line: string): void => {
      recent.add(line);
      output.stream.write(line);
    },
  };
  const root = pino(
    {
      level: 'trace',
      base: null,
      messageKey: 'msg',
      timestamp: () => `,"ts":"${new Date().toISOString()}"`,
      formatters: { level: (label) => ({ level: label }) },
    },
    options.format === 'plain' ? plain(stream) : stream,
  );
  const state = { level, redactor: new Redactor(options.secrets) };
  return new PinoRootLogger(root, state, options.fields ?? {}, {
    ...output,
    recentText: () => recent.text(),
  });
}

export function isLogLevel(text: string): text is LogLevel {
  return LOG_LEVELS.some((level) => level === text);
}

function checkedLevel(level: string): LogLevel {
  if (isLogLevel(level)) return level;
  const known = LOG_LEVELS.join(', ');
  throw invalidArgument(`unknown log level '${level}', known are ${known}`);
}

/** Shared by a root logger and its children, so that one call changes the level for all. */
interface LogState {
  level: LogLevel;
  readonly redactor: Redactor;
}

class FilteringLogger implements Logger {
  protected readonly pino: PinoLogger;
  protected readonly state: LogState;
  readonly #fields: LogFields;

  constructor(target: PinoLogger, state: LogState, fields: LogFields) {
    this.pino = target;
    this.state = state;
    this.#fields = state.redactor.fields(fields);
  }

  debug(message: string, fields?: LogFields): void {
    this.#write('debug', message, fields);
  }
  info(message: string, fields?: LogFields): void {
    this.#write('info', message, fields);
  }
  warn(message: string, fields?: LogFields): void {
    this.#write('warn', message, fields);
  }
  error(message: string, fields?: LogFields): void {
    this.#write('error', message, fields);
  }

  child(fields: LogFields): Logger {
    return new FilteringLogger(this.pino, this.state, { ...this.#fields, ...fields });
  }

  #write(level: Exclude<LogLevel, 'silent'>, message: string, fields: LogFields = {}): void {
    const { level: least, redactor } = this.state;
    if (LOG_LEVELS.indexOf(level) < LOG_LEVELS.indexOf(least)) return;
    this.pino[level](
      ownNames({ ...this.#fields, ...redactor.fields(fields) }),
      redactor.text(message),
    );
  }
}

class PinoRootLogger extends FilteringLogger implements RootLogger {
  readonly #output: RootOutput;

  constructor(target: PinoLogger, state: LogState, fields: LogFields, output: RootOutput) {
    super(target, state, fields);
    this.#output = output;
  }

  get level(): LogLevel {
    return this.state.level;
  }

  setLevel(level: string): void {
    this.state.level = checkedLevel(level);
  }

  get droppedLineCount(): number {
    return this.#output.droppedCount();
  }

  recentText(): string {
    return this.#output.recentText();
  }

  close(): void {
    this.#output.flush();
  }
}

/** Renames fields that have the name of a standard field of each line. */
function ownNames(fields: LogFields): Record<string, unknown> {
  const kept: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(fields)) {
    kept[name === 'level' || name === 'ts' || name === 'msg' ? `${name}_` : name] = value;
  }
  return kept;
}

interface Output {
  readonly stream: DestinationStream;
  droppedCount(): number;
  flush(): void;
}

type RootOutput = Output & Pick<RootLogger, 'recentText'>;

function borrowed(destination: { write(line: string): void }): Output {
  const stream = { write: (line: string) => destination.write(line) };
  return { stream, droppedCount: () => 0, flush: () => undefined };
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

function plain(stream: DestinationStream): DestinationStream {
  return { write: (line) => stream.write(formatPlain(line)) };
}

const HEAD_KEYS = ['level', 'ts', 'msg'];

/** @param line one JSON line of the log. Any other text is returned unchanged. */
function formatPlain(line: string): string {
  const fields = parse(line);
  if (fields === undefined) return line;
  const level = text(fields['level']).toUpperCase().padEnd(5);
  const rest = Object.entries(fields)
    .filter(([name]) => !HEAD_KEYS.includes(name))
    .map(([name, value]) => ` ${name}=${quoted(value)}`);
  return `${text(fields['ts'])} ${level} ${printable(text(fields['msg']))}${rest.join('')}\n`;
}

function parse(line: string): Readonly<Record<string, unknown>> | undefined {
  try {
    const value: unknown = JSON.parse(line);
    return typeof value === 'object' && value !== null
      ? (value as Readonly<Record<string, unknown>>)
      : undefined;
  } catch {
    return undefined;
  }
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

function printable(message: string): string {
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
