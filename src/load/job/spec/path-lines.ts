/**
 * Reads a list of paths, one per line, in the forms in which people and programs save such lists:
 *
 * - UTF-8, or UTF-16 with a byte order mark; lines end with LF, CRLF or CR;
 * - blank lines, lines that begin with `#` and the fences of Markdown are ignored. But a row whose path
 *   is in a later column may begin with `#`;
 * - what stands above the first path is a title or a header, unless it looks like a mistyped path;
 * - the list may be a table. Its separator is a tab, or the one that `sep=` or the header has.
 *   Cells in double quotes may have separators and line breaks. The paths are in the first column, or
 *   else in the only one that has paths. Further paths behind a first column cause a warning;
 * - URLs of web servers are paths only in a list that begins with one, or has no other paths;
 * - blanks around a path and one `/` at its end are removed;
 * - an absolute path of a file system means `file://`.
 *
 * Without a header a comma behind a path belongs to the path, because keys may have commas. Lines that
 * leave the bucket out, such as those of `aws s3 ls`, are refused, because the bucket cannot be known.
 */
import { invalidArgument, type RingloadError } from '../../../base/errors.ts';
import { encodingOf } from '../../../base/text/saved-text.ts';
import { JOB_LIMITS } from './spec.ts';
import { directoryPath, respelled } from '../../../stores/table.ts';

/** What `aws s3 ls` and `s5cmd ls` print before the key: date, time and size, or a mark of directories. */
const LISTED =
  /^(?:\d{4}[-/]\d\d[-/]\d\d[ T]\d\d:\d\d:\d\d +[\d.]+(?: Bytes| ?[KMGTPE](?:iB)?)?|DIR|PRE) +/;
const PATH = /^(?:\/|(?!https?:)[a-z][a-z0-9+.-]*:\/\/)/i;
const WEB_URL = /^https?:\/\//i;
/** One word with a slash, which is no date: `bucket/key`, `s3:/bucket`. */
const MISTYPED = /^(?=.*[a-z])[^\s/]*\/\S*$/i;
/** `key: value`, as exports have it above their tables. */
const PROPERTY = /^"?[^,;\t"]*:"?(?:[\s,;]|$)/;
const FENCE = /^\s*(?:```|~~~)/;
const SEPARATOR_LINE = /^"?sep=(.)"?[,;\t ]*$/i;
const SEPARATORS = ['\t', ',', ';', '|'];
const NOT_UTF8 = '\ufffd';
const UTF16_AS_UTF8 = /\0[^\0]\0/;
/** The rest of a longer line is dropped. */
const LINE_MAX_LENGTH = 1024 * 1024;
/** Most lines above the first path, and most lines of one row. */
const HELD_MAX_COUNT = 100;
/** Of a column's title in a message. */
const TITLE_MAX_LENGTH = 100;

/** One line, or the lines of one row. */
interface Line {
  readonly text: string;
  readonly number: number;
}

interface Table {
  readonly separator: string;
  /** Of the paths, from 0. */
  readonly column: number;
  readonly header: readonly string[];
}

export class PathLines {
  readonly #name: string;
  readonly #onRoot: (root: string, line: number) => void;
  /** Undefined until the first two bytes tell the encoding. */
  #decoder: InstanceType<typeof TextDecoder> | undefined;
  #start: Uint8Array = new Uint8Array();
  #rest = '';
  #endedWithCr = false;
  #lineCount = 0;
  /** The lines of a row whose quoted cell has not ended yet. */
  #open: Line[] = [];
  /** The rows above the first path. */
  #above: Line[] = [];
  /** The last of them, if it may be a header. */
  #header = '';
  /** From a line `sep=;`. */
  #declared: string | undefined;
  /** Undefined until the first path. */
  #table: Table | undefined;
  #warning: string | undefined;
  #takesUrls = false;

  readonly #isPath = (cell: string): boolean => {
    const path = respelled(keyOf(cell.trimStart()));
    return PATH.test(path) || (this.#takesUrls && WEB_URL.test(path));
  };

  /**
   * @param name the name of the list in messages.
   * @param onRoot called with each path and the number of its line. A path that no load would accept is
   *   passed on, too.
   */
  constructor(name: string, onRoot: (root: string, line: number) => void) {
    this.#name = name;
    this.#onRoot = onRoot;
  }

  /** Names the first column whose paths were left out. */
  get warning(): string | undefined {
    return this.#warning;
  }

  /** @throws invalid_argument with the number of the line and the rule. */
  take(chunk: Uint8Array): void {
    if (this.#decoder) {
      this.#cut(this.#decoder.decode(chunk, { stream: true }));
      return;
    }
    const start = new Uint8Array([...this.#start, ...chunk.subarray(0, 2)]);
    if (start.length < 2) {
      this.#start = start;
      return;
    }
    this.#begin(start);
    this.take(chunk.subarray(2));
  }

  /** To be called after the last chunk. @throws as {@link take} */
  end(): void {
    if (!this.#decoder) this.#begin(this.#start);
    this.#cut(`${this.#decoder?.decode() ?? ''}\n`);
    while (this.#open.length > 0) this.#giveUpQuote();
    while (!this.#table) this.#giveUpHeader();
  }

  #begin(start: Uint8Array): void {
    this.#decoder = new TextDecoder(encodingOf(start));
    this.#cut(this.#decoder.decode(start, { stream: true }));
  }

  #cut(text: string): void {
    if (text === '') return;
    const lines = (this.#endedWithCr ? text.replace(/^\n/, '') : text).split(/\r\n?|\n/);
    this.#endedWithCr = text.endsWith('\r');
    const last = lines.pop() ?? '';
    for (const line of lines) {
      this.#line({ text: this.#rest + line, number: ++this.#lineCount });
      this.#rest = '';
    }
    if (this.#rest.length < LINE_MAX_LENGTH) this.#rest += last;
  }

  /** Joins the lines of a row that has a line break in a quoted cell. */
  #line(line: Line): void {
    const [first = line] = this.#open;
    if (first === line && (line.text.startsWith('#') || !line.text.includes('"'))) {
      this.#row(line);
      return;
    }
    this.#open.push(line);
    const text = this.#open.map((each) => each.text).join('\n');
    const separator = this.#table?.separator ?? this.#separatorOf(text);
    const { quote } = cellsOf(text, separator);
    // Files with tabs often have quotes that mean nothing. They must not swallow the next row.
    const isNextRow =
      first !== line &&
      separator === '\t' &&
      line.text.includes('\t') &&
      this.#hasPath(line.text, '\t');
    const isLong = this.#open.length > HELD_MAX_COUNT || text.length > LINE_MAX_LENGTH;
    if (quote === 'stray' || isNextRow || isLong) this.#giveUpQuote();
    else if (quote !== 'open') {
      this.#open = [];
      this.#row({ text, number: first.number });
    }
  }

  /** The quote in the first open line is an ordinary character, and the lines behind it are rows. */
  #giveUpQuote(): void {
    const [first, ...others] = this.#open;
    this.#open = [];
    if (first) this.#row(first);
    for (const line of others) this.#line(line);
  }

  #row(row: Line): void {
    const { text } = row;
    if (UTF16_AS_UTF8.test(text)) {
      throw this.#refused(
        row,
        'looks like UTF-16 without a byte order mark: save the list as UTF-8',
      );
    }
    if (this.#isComment(text)) return;
    if (FENCE.test(text)) {
      this.#header = '';
      return;
    }
    const table = (this.#table ??= this.#tableAt(row));
    if (!table) {
      if (this.#above.length > HELD_MAX_COUNT) this.#giveUpHeader();
      return;
    }
    const { cells } = cellsOf(text, table.separator);
    const isBare = table.column === 0 && !text.startsWith('"');
    const cell = isBare ? cells[0]?.split('\t', 1)[0]?.trimEnd() : cells[table.column];
    if (table.column > 0) this.#checkColumns(table, cells, row);
    else this.#warning ??= this.#warningOf(table, cells, row);
    if (cell !== undefined && cell !== '') this.#onRoot(this.#rootOf(cell, row), row.number);
  }

  /** A colour or `#N/A` in the first cell does not make a row a comment. A path behind the `#` does. */
  #isComment(text: string): boolean {
    if (!text.startsWith('#')) return false;
    const table = this.#table;
    if (this.#isPath(text.slice(1)) || table?.column === 0) return true;
    if (table) {
      const cell = cellsOf(text, table.separator).cells[table.column] ?? '';
      return !this.#isPath(cell) && !looksLikePath(cell);
    }
    // `#` is also the title of a column of row numbers.
    if (/^#[,;]/.test(text)) return false;
    const isRow = (separator: string): boolean => this.#hasPath(text, separator);
    return PROPERTY.test(text) || !separatorsIn(this.#header).some(isRow);
  }

  /** The table whose first path is in this row. Undefined if the row stands above the paths. */
  #tableAt(row: Line): Table | undefined {
    const { text } = row;
    if (/^[\s,;"]*$/.test(text)) return undefined;
    this.#takesUrls ||=
      WEB_URL.test(text.replace(/^\s*"?/, '')) &&
      !SEPARATORS.some((separator) => this.#hasPath(text, separator));
    const declared = SEPARATOR_LINE.exec(text)?.[1];
    this.#declared ??= declared;
    const separator = this.#separatorOf(text);
    const { cells } = cellsOf(text, separator);
    const column = cells.findIndex(this.#isPath);
    const isProperty = column !== 0 && PROPERTY.test(text);
    const isFirst = !isProperty && (column >= 0 || looksLikePath(cells[0] ?? ''));
    if (isFirst) {
      const header = cellsOf(this.#header, separator).cells;
      return { separator, column: Math.max(0, column), header };
    }
    if (declared === undefined) this.#above.push(row);
    this.#header = isProperty || declared !== undefined ? '' : text;
    return undefined;
  }

  /** What separates the columns if this row is the first one with a path. */
  #separatorOf(text: string): string {
    if (this.#declared !== undefined) return this.#declared;
    const inHeader = separatorsIn(this.#header);
    const inRow = separatorsIn(text);
    const isBarePath = !text.startsWith('"') && this.#isPath(text);
    const fitting = (each: string): boolean => inRow.includes(each) && this.#hasPath(text, each);
    return (
      inHeader.find(fitting) ??
      (isBarePath ? inHeader[0] : (inRow.find(fitting) ?? inRow[0])) ??
      '\t'
    );
  }

  /** No path has come, so only the first row was a header. The others are passed on, and refused. */
  #giveUpHeader(): void {
    const above = this.#above;
    this.#above = [];
    if (!this.#takesUrls && above.some(({ text }) => /https?:\/\//i.test(text))) {
      this.#takesUrls = true;
      this.#header = '';
      for (const row of above) this.#row(row);
      return;
    }
    const [header, ...rows] = above;
    this.#table = { separator: separatorsIn(header?.text ?? '')[0] ?? '\t', column: 0, header: [] };
    if (header && (/[:/]/.test(header.text) || header.text.includes(NOT_UTF8))) this.#row(header);
    for (const row of rows) this.#row(row);
  }

  /** A list with a path in its first column is never refused for what its other columns have. */
  #warningOf({ header }: Table, cells: readonly string[], { number }: Line): string | undefined {
    const other = cells.findIndex((cell, at) => at > 0 && this.#isPath(cell));
    if (other < 0) return undefined;
    return `${this.#name} line ${String(number)}: only column ${columnName(header, 0)} is loaded, but column ${columnName(header, other)} has paths too: give each path a line of its own to load them all`;
  }

  #checkColumns({ column, header }: Table, cells: readonly string[], row: Line): void {
    const named = (at: number): string => columnName(header, at);
    const other = cells.findIndex((cell, at) => at !== column && this.#isPath(cell));
    if (other >= 0) {
      const both = [column, other].sort((a, b) => a - b).map(named);
      const rule = `the columns ${both.join(' and ')} both have paths: make the one to load the first column`;
      throw this.#refused(row, rule);
    }
    if (cells.length <= column && cells.some((cell) => cell !== '')) {
      throw this.#refused(row, `has no column ${named(column)}, in which the paths are`);
    }
  }

  #rootOf(cell: string, row: Line): string {
    if (cell.includes(NOT_UTF8)) throw this.#refused(row, 'is not UTF-8 text');
    const key = keyOf(cell);
    if (key !== cell && !key.includes('://')) {
      throw this.#refused(row, `'${key}' has no bucket: write s3://bucket/${key}`);
    }
    const path = key.startsWith('/') ? directoryPath(key) : respelled(key);
    return shortened(path.length > 1 && path.endsWith('/') ? path.slice(0, -1) : path);
  }

  #hasPath(row: string, separator: string): boolean {
    return cellsOf(row, separator).cells.some(this.#isPath);
  }

  #refused({ number }: Line, rule: string): RingloadError {
    return invalidArgument(`${this.#name} line ${String(number)}: ${rule}`);
  }
}

function columnName(header: readonly string[], at: number): string {
  const title = header[at]?.slice(0, TITLE_MAX_LENGTH);
  return title ? `${at + 1} ('${title}')` : `${at + 1}`;
}

/** Without what listings print before a path. `find .` begins its lines with `./`. */
function keyOf(cell: string): string {
  return cell.replace(LISTED, '').replace(/^\.\//, '');
}

function looksLikePath(cell: string): boolean {
  return keyOf(cell) !== cell || MISTYPED.test(cell.slice(0, JOB_LIMITS.pathMaxBytes));
}

/** The separators outside quotes: a tab first, the others in their order. */
function separatorsIn(row: string): string[] {
  const bare = row.replaceAll(/"[^"]*"/g, '');
  const placeOf = (each: string): number => (each === '\t' ? -1 : bare.indexOf(each));
  return SEPARATORS.filter((each) => bare.includes(each)).sort((a, b) => placeOf(a) - placeOf(b));
}

/**
 * The cells of a row, without blanks around them. `quote` tells of a cell that begins with a quote and
 * does not end with one: it is `open` if more lines may end it. Such a cell is taken as it is.
 */
function cellsOf(row: string, separator: string): { cells: string[]; quote?: 'open' | 'stray' } {
  const cells: string[] = [];
  let quote: 'open' | 'stray' | undefined;
  const endOf = (from: number): number => {
    const end = row.indexOf(separator, from);
    return end < 0 ? row.length : end;
  };
  for (let at = 0; at <= row.length;) {
    while (row[at] === ' ') at++;
    const isQuoted = row[at] === '"' && quote !== 'open';
    const close = isQuoted ? closingQuote(row, at) : -1;
    const behind = row[close + 1] ?? separator;
    // A path in quotes may be followed by anything, behind a blank or a comma.
    const mayEnd = at === 0 ? `${separator}\t ,;` : `${separator}\t `;
    const isClosed = close >= 0 && mayEnd.includes(behind);
    if (isQuoted && !isClosed) quote ??= close < 0 ? 'open' : 'stray';
    const end = endOf(isClosed ? close + 1 : at);
    cells.push(
      (isClosed ? row.slice(at + 1, close).replaceAll('""', '"') : row.slice(at, end)).trim(),
    );
    at = end + 1;
  }
  return { cells, ...(quote && { quote }) };
}

/** Two quotes in a row stand for one within the cell. -1: the cell has no end. */
function closingQuote(row: string, open: number): number {
  let at = row.indexOf('"', open + 1);
  while (at >= 0 && row[at + 1] === '"') at = row.indexOf('"', at + 2);
  return at;
}

/** Cuts a text that is too long for a path, but leaves it long enough to be refused as too long. */
function shortened(line: string): string {
  const maxLength = JOB_LIMITS.pathMaxBytes + 2;
  if (line.length <= maxLength) return line;
  // Never cuts a character in half: half of a surrogate pair would be encoded as another character.
  return line.slice(0, maxLength).replace(/[\ud800-\udbff]$/, '');
}
