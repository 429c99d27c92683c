/**
 * Translates glob patterns into RE2 patterns, so that they are matched in linear time.
 *
 * `*` matches any part of a name, `**` any part of a path, `?` one character of a name. `[a-z]` and
 * `[!a-z]` match one character in or outside a set, `{a,b}` one of several texts. `\` makes the
 * next character an ordinary one. A pattern matches whole names at the end of a path (`*.tmp`,
 * `logs/*.gz`). A pattern that begins with `/` matches the whole key. A pattern that ends in `/`
 * matches everything below.
 */
import { invalidArgument, type RingloadError } from '../../../base/errors.ts';

/** The source of an RE2 pattern for whole paths. @throws invalid_argument */
export function globSource(pattern: string): string {
  const isAnchored = pattern.startsWith('/');
  const whole = pattern.endsWith('/') ? `${pattern}**` : pattern;
  const body = new Translation(isAnchored ? whole.slice(1) : whole).source();
  const scheme = '[a-z][a-z0-9+.-]*://[^/]*/';
  return isAnchored ? `${scheme}${body}` : `${scheme}(?:.*/)?${body}`;
}

const JOINT = /\\.|\{[^}]*\}|\[[^\]]*\]|(\s*[,;|]\s*|\s+(?=\*))/g;

/**
 * The patterns that somebody has joined into one, such as `*.tmp, *.log`. As one pattern it would match nothing.
 * Undefined if it may well be one name, such as `Smith, J*` or `report *.pdf`.
 */
export function joinedIn(pattern: string): string[] | undefined {
  const parts = pattern.replace(JOINT, (text, joint) => (joint ? '\0' : text)).split('\0');
  const endsEarly = parts.slice(0, -1).some((part) => /(?:\/|\.(?:[a-z]\w*|\{.*\}))$/i.test(part));
  return endsEarly || /(?<!\\)[,;|]\s*\*\*?[./]/.test(pattern.replace(/\{[^}]*\}/g, ''))
    ? parts.filter(Boolean)
    : undefined;
}

class Translation {
  readonly #pattern: string;
  #at = 0;
  /** Number of open braces. */
  #depth = 0;

  constructor(pattern: string) {
    this.#pattern = pattern;
  }

  source(): string {
    let source = '';
    while (this.#at < this.#pattern.length) source += this.#next();
    if (this.#depth > 0) throw this.#refused('has a { without its }');
    return source;
  }

  #next(): string {
    const char = this.#take();
    switch (char) {
      case '*':
        return this.#stars();
      case '?':
        return '[^/]';
      case '[':
        return this.#set();
      case '{':
        this.#depth += 1;
        return '(?:';
      case '}':
        if (this.#depth === 0) return '\\}';
        this.#depth -= 1;
        return ')';
      case ',':
        return this.#depth > 0 ? '|' : ',';
      case '\\':
        if (this.#at >= this.#pattern.length) throw this.#refused('ends in a \\');
        return literal(this.#take());
      default:
        return literal(char);
    }
  }

  #stars(): string {
    if (this.#pattern.charAt(this.#at) !== '*') return '[^/]*';
    while (this.#pattern.charAt(this.#at) === '*') this.#at += 1;
    const before = this.#pattern.slice(0, this.#at).replace(/\*+$/, '');
    // `**/` may also match no directory at all.
    if (this.#pattern.charAt(this.#at) !== '/' || (before !== '' && !before.endsWith('/'))) {
      return '.*';
    }
    this.#at += 1;
    return '(?:.*/)?';
  }

  #set(): string {
    const isNot = '!^'.includes(this.#pattern.charAt(this.#at)) && this.#at < this.#pattern.length;
    if (isNot) this.#at += 1;
    let members = '';
    while (this.#at < this.#pattern.length) {
      const char = this.#take();
      if (char === ']' && members !== '') return isNot ? `[^/${members}]` : `[${members}]`;
      if (char === '-') members += '-';
      else members += `\\x{${(char.codePointAt(0) ?? 0).toString(16)}}`;
    }
    throw this.#refused('has a [ without its ]');
  }

  #take(): string {
    const char = String.fromCodePoint(this.#pattern.codePointAt(this.#at) ?? 0);
    this.#at += char.length;
    return char;
  }

  #refused(rule: string): RingloadError {
    return invalidArgument(`glob '${this.#pattern}' ${rule}`);
  }
}

function literal(char: string): string {
  return /[A-Za-z0-9_]/.test(char) ? char : `\\x{${(char.codePointAt(0) ?? 0).toString(16)}}`;
}
