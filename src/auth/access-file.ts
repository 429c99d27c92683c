/**
 * Parses the access file: a YAML list of principals.
 *
 *   - defaults: { maxJobs: 4 }
 *   - name: trainer
 *     role: load
 *     paths: [s3://data/train]
 *     maxKept: 2TiB
 *     tokens: [sha256:…]
 *     keys: [ACCESSKEYID:secret]
 *   - name: student
 *     read: [s3://data/train]
 *     load: [s3://out/student]
 *
 * People edit this file in many editors. Line ends, byte order marks and quotes of every kind are
 * understood, or refused with their line. Messages never repeat a token or a secret.
 */
import {
  type Document,
  isCollection,
  isMap,
  isScalar,
  isSeq,
  LineCounter,
  type Node,
  type ParsedNode,
  parseDocument,
  type YAMLError,
  type YAMLMap,
} from 'yaml';
import { RingloadError, toRingloadError } from '../base/errors.ts';
import { parserCauseOf, pasteFaultOf } from '../base/text/pasted-yaml.ts';
import { decodeSavedText } from '../base/text/saved-text.ts';
import { canonicalRoot } from '../stores/path.ts';
import { LIMIT_NAMES, parseLimit, type PrincipalLimits } from '../base/model/principal-limits.ts';
import { formatExactSize } from '../base/units.ts';
import { AccessList, type AccessEntry } from './access-list.ts';
import { PATH_FIELDS, rightsOf, type Rights } from './rights.ts';
import { type Role, ROLES } from '../read/rights/principal.ts';
import { kindOf } from '../stores/table.ts';

const ACCESS_FILE_MAX_BYTES = 4 * 1024 * 1024;
export const PRINCIPAL_NAME = /^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$/;
export const NAME_RULE = '1 to 64 letters, digits, . _ @ -, the first a letter or digit';
const FIELDS = ['name', 'role', ...PATH_FIELDS, 'tokens', 'keys', ...LIMIT_NAMES] as const;
const DEFAULTS = 'defaults';
const TOKEN_HASH = /^sha256:([0-9a-f]{64})$/i;
/** A key pair of an S3 client: `id:secret`. */
export const KEY_PAIR = /^([A-Za-z0-9._-]{3,128}):([!-+\--~]{8,256})$/;
/** Editors for prose put these in place of `"`, `'` and a blank. Inside a path they are characters. */
const PASTED = /^[\u2018-\u201f\u00a0\u200b\u202f]|[\u2018-\u201f\u00a0\u200b\u202f]$/;

type Field = (typeof FIELDS)[number];

/** An access file with its lines, so that a command can add to it without losing comments. */
export interface AccessDocument {
  readonly entries: readonly AccessEntry[];
  readonly defaults: PrincipalLimits | undefined;
  readonly document: Document;
}

/**
 * @param file the name of the file in messages
 * @throws config_invalid with file, line and rule; also for a file without principals, which would lock
 *   everybody out
 */
export function parseAccessFile(bytes: Uint8Array, file: string): readonly AccessEntry[] {
  return withPrincipals(openAccessDocument(bytes, file), file).entries;
}

/** The principals with their limits in force. @throws as {@link parseAccessFile} */
export function parseAccessList(bytes: Uint8Array, file: string): AccessList {
  const { entries, defaults } = withPrincipals(openAccessDocument(bytes, file), file);
  return new AccessList(entries, defaults);
}

function withPrincipals(opened: AccessDocument, file: string): AccessDocument {
  if (opened.entries.length === 0) throw invalid(`${file} has no principal`, { file });
  return opened;
}

/** As {@link parseAccessFile}, but a file without principals is valid. */
export function openAccessDocument(bytes: Uint8Array, file: string): AccessDocument {
  if (bytes.length > ACCESS_FILE_MAX_BYTES) {
    throw invalid(`${file} has more than ${formatExactSize(ACCESS_FILE_MAX_BYTES)}`, { file });
  }
  const lines = new LineCounter();
  const reader = new Reader(file, lines);
  try {
    const text = decode(bytes, file);
    const document = parseDocument(text, {
      lineCounter: lines,
      // Every value is text: a name such as 007 or `true` keeps its characters.
      schema: 'failsafe',
      prettyErrors: false,
    });
    const pasted = document.errors.length > 0 && pasteFaultOf(text, true);
    if (pasted) throw reader.refused(lines.lineStarts[pasted.line - 1] ?? 0, pasted.cause);
    const fault = document.errors[0] ?? document.warnings[0];
    if (fault) throw reader.refused(fault.pos[0], ruleOf(fault, text));
    const entries = reader.entries(document.contents);
    return { entries, defaults: reader.defaults, document };
  } catch (thrown) {
    if (thrown instanceof RangeError) throw invalid(`${file} is nested too deeply`, { file });
    throw thrown;
  }
}

/** What is wrong with the YAML, without the text at that place: it may be a secret. */
function ruleOf(fault: YAMLError, text: string): string {
  const line = text.slice(text.lastIndexOf('\n', fault.pos[0] - 1) + 1);
  if (/^ *\t/.test(line)) return 'begins with a tab: indent with blanks';
  return parserCauseOf(fault).replace(/: ".*$/s, '');
}

function decode(bytes: Uint8Array, file: string): string {
  try {
    return decodeSavedText(bytes).replace(/\r\n?/g, '\n');
  } catch (cause) {
    throw invalid(`${file} is not UTF-8 text`, { file }, cause);
  }
}

class Reader {
  defaults: PrincipalLimits | undefined;
  readonly #file: string;
  readonly #lines: LineCounter;

  constructor(file: string, lines: LineCounter) {
    this.#file = file;
    this.#lines = lines;
  }

  entries(contents: ParsedNode | null): readonly AccessEntry[] {
    if (contents === null || (isScalar(contents) && contents.value === '')) return [];
    if (!isSeq(contents)) {
      throw this.refused(contents, "expected a list of principals: begin each with '- name: …'");
    }
    const seen = new Map<string, string>();
    return contents.items.flatMap((item) => {
      if (!isMap(item) || !item.has(DEFAULTS)) return this.#entry(item, seen);
      if (this.defaults) throw this.refused(item, 'repeats the defaults');
      const limits = item.get(DEFAULTS, true);
      if (!isMap(limits) || item.items.length > 1) {
        throw this.refused(
          item,
          `expected '- defaults:' with ${LIMIT_NAMES.join(', ')} indented below it`,
        );
      }
      this.defaults = this.#limits(this.#fields(limits, LIMIT_NAMES));
      return [];
    });
  }

  #fields(item: YAMLMap, known: readonly Field[]): Map<Field, Node> {
    const fields = new Map<Field, Node>();
    for (const pair of item.items) {
      const name = isScalar(pair.key) ? String(pair.key.value) : '';
      const field = known.find((each) => each === name);
      if (field === undefined) {
        const rule = `unknown field ${JSON.stringify(name)}: use ${known.join(', ')}`;
        throw this.refused(pair.key, rule);
      }
      if (pair.value !== null) fields.set(field, pair.value as Node);
    }
    return fields;
  }

  #limits(fields: ReadonlyMap<Field, Node>): PrincipalLimits {
    const limits = LIMIT_NAMES.flatMap((name) => {
      const node = fields.get(name);
      if (node === undefined) return [];
      const text = this.#text(node, `a value of ${name}, or none`);
      return [[name, this.#parsed(node, () => parseLimit(name, text))] as const];
    });
    return Object.fromEntries(limits);
  }

  /** @param seen names, tokens and key ids so far, each with what it is */
  #entry(item: ParsedNode, seen: Map<string, string>): AccessEntry {
    if (!isMap(item)) throw this.refused(item, "expected a principal: '- name: …'");
    const fields = this.#fields(item, FIELDS);
    const limits = this.#limits(fields);
    const name = this.#name(fields.get('name') ?? item);
    const once = (node: Node, what: string, value: string): string => {
      const known = seen.get(`${what} ${value}`);
      if (known !== undefined) throw this.refused(node, `repeats the ${what} of ${known}`);
      seen.set(`${what} ${value}`, name);
      return value;
    };
    once(fields.get('name') ?? item, 'name', name);
    return {
      name,
      ...this.#rights(item, fields),
      ...(Object.keys(limits).length > 0 && { limits }),
      tokenHashes: this.#texts(fields.get('tokens')).map(({ node, text }) =>
        once(node, 'token', this.#tokenHash(node, text)),
      ),
      keys: new Map(
        this.#texts(fields.get('keys')).map(({ node, text }) => {
          const [id, secret] = this.#keyPair(node, text);
          return [once(node, 'access key', id), secret];
        }),
      ),
    };
  }

  #name(node: Node): string {
    const name = this.#text(node, 'a name');
    if (PRINCIPAL_NAME.test(name)) return name;
    throw this.refused(node, `name ${JSON.stringify(name)} must be ${NAME_RULE}`);
  }

  #role(node: Node): Role {
    const text = this.#text(node, `a role: ${ROLES.join(', ')}`);
    const role = ROLES.find((known) => known === text.toLowerCase());
    if (role !== undefined) return role;
    throw this.refused(node, `role ${JSON.stringify(text)} must be one of ${ROLES.join(', ')}`);
  }

  #rights(item: Node, fields: ReadonlyMap<Field, Node>): Rights {
    const lists = PATH_FIELDS.flatMap((field) => {
      const node = fields.get(field);
      return node === undefined ? [] : [[field, this.#paths(field, node)] as const];
    });
    const role = fields.get('role');
    const stated = { ...Object.fromEntries(lists), ...(role && { role: this.#role(role) }) };
    return this.#parsed(item, () => rightsOf(stated));
  }

  #paths(field: Field, node: Node): readonly string[] {
    const paths = this.#texts(node).map((each) =>
      this.#parsed(each.node, () => accessPath(each.text)),
    );
    if (paths.length > 0) return paths;
    // An empty list may mean all paths or none.
    const remedy = field === 'paths' ? 'leave it out for all paths' : 'leave it out';
    throw this.refused(node, `${field} is empty: ${remedy}`);
  }

  #parsed<T>(node: Node, parse: () => T): T {
    try {
      return parse();
    } catch (thrown) {
      throw this.refused(node, toRingloadError(thrown).message);
    }
  }

  #tokenHash(node: Node, text: string): string {
    const hash = TOKEN_HASH.exec(text)?.[1];
    if (hash !== undefined) return hash.toLowerCase();
    const rule = 'a token is stored as sha256: and 64 hex digits: ringload access token makes one';
    throw this.refused(node, rule);
  }

  #keyPair(node: Node, text: string): readonly [id: string, secret: string] {
    const [, id, secret] = KEY_PAIR.exec(text) ?? [];
    if (id !== undefined && secret !== undefined) return [id, secret];
    const rule =
      'a key pair is id:secret. The id needs 3 or more letters, digits, . _ -; the secret needs 8 or more printable characters without blanks and commas';
    throw this.refused(node, rule);
  }

  /** The items of a list. One text stands for a list of one. */
  #texts(node: Node | undefined): readonly { readonly node: Node; readonly text: string }[] {
    if (node === undefined || (isScalar(node) && node.value === '')) return [];
    const items = isSeq(node) ? (node.items as Node[]) : [node];
    return items.map((item) => ({ node: item, text: this.#text(item, 'text') }));
  }

  #text(node: Node, expected: string): string {
    if (isCollection(node) || !isScalar(node) || node.value === '') {
      throw this.refused(node, `expected ${expected}`);
    }
    const text = String(node.value);
    const pasted = PASTED.exec(text)?.[0];
    if (pasted === undefined) return text;
    const code = pasted.codePointAt(0)?.toString(16).toUpperCase().padStart(4, '0') ?? '';
    throw this.refused(node, `the character U+${code} is no plain quote or blank: type it again`);
  }

  refused(at: unknown, rule: string): RingloadError {
    const offset = typeof at === 'number' ? at : ((at as Node | null)?.range?.[0] ?? 0);
    const { line } = this.#lines.linePos(offset);
    const text = rule.charAt(0).toLowerCase() + rule.slice(1);
    return invalid(`${this.#file} line ${String(line)}: ${text}`, { file: this.#file, line });
  }
}

/**
 * The canonical form of a path that a principal may use.
 * @throws invalid_argument for a path that covers nothing, because of a `*`, `..` or a slash too many
 */
export function accessPath(text: string): string {
  const path = canonicalRoot(text);
  const key = path.slice(path.indexOf('://') + 3);
  const rule = key.includes('*')
    ? 'has a *: a path stands for everything below it'
    : key.split('/').some((part) => part === '' || part === '.' || part === '..') &&
        !kindOf(path)?.isDirectory
      ? 'has an empty component, . or ..'
      : undefined;
  if (rule === undefined) return path;
  throw new RingloadError('invalid_argument', `path ${JSON.stringify(text)} ${rule}`);
}

function invalid(
  message: string,
  details: Readonly<Record<string, string | number>>,
  cause?: unknown,
): RingloadError {
  return new RingloadError('config_invalid', message, { details, cause });
}
