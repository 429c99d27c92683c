/**
 * The YAML form of a setup: the mounts, rules and schedules of a cluster (docs/cluster.md#the-setup-file). This file
 * knows the syntax and the lines; the peer that gets the content checks what it means.
 */
import {
  isMap,
  isNode,
  isScalar,
  isSeq,
  LineCounter,
  parseDocument,
  stringify,
  visit,
  type Document,
} from 'yaml';
import { invalidArgument, type RingloadError } from '../../../base/errors.ts';
import { parserCauseOf, pasteFaultOf } from '../../../base/text/pasted-yaml.ts';
import { decodeSavedText, textOf } from '../../../base/text/saved-text.ts';
import { lowerFirst } from './layer.ts';

const HEAD = `# Stores, rules and schedules of a Ringload cluster, for 'ringload cluster apply'.
# Stores of the peers' configuration (ufs.mounts) are not among them.
`;

export function formatSetupFile(setup: object): string {
  // Quoted wherever YAML 1.1, which Helm reads, would take a text for something else.
  return (
    HEAD + stringify(setup, { lineWidth: 0, aliasDuplicateObjects: false, compat: 'yaml-1.1' })
  );
}

/** The start of a fault that a peer reports: `rules[2].ttl: `. */
const PLACE = /^([\w-]+)(?:\[(\d+)\](?:\.([\w-]+))?)?: /;
const ALIAS_MAX_COUNT = 10_000;

export class SetupFile {
  readonly name: string;
  readonly content: Readonly<Record<string, unknown>>;
  readonly #lines = new LineCounter();
  readonly #document: Document;

  /** @param name of the file in messages. @throws invalid_argument with the line and the cause */
  constructor(bytes: Uint8Array, name: string) {
    this.name = name;
    // A last line `---` would begin a second, empty document.
    const text = this.#decode(bytes)
      .replaceAll(/\r\n?/g, '\n')
      .replace(/\n---\s*$/, '\n');
    const options = { lineCounter: this.#lines, merge: true, prettyErrors: false };
    this.#document = parseDocument(text, options);
    this.#checkSyntax(text);
    this.content = this.#convert();
  }

  /** A fault that a peer has reported, with the name of this file and the line before it. */
  placed(fault: string): string {
    const [, section, index, field] = PLACE.exec(fault) ?? [];
    let node: unknown = this.#document.contents;
    let offset: number | undefined;
    for (const key of [section, index, field]) {
      const pair =
        isMap(node) && node.items.find((each) => isScalar(each.key) && each.key.value === key);
      const item: unknown = isSeq(node) ? node.items[Number(key)] : undefined;
      const start = pair ? pair.key : item;
      if (!isNode(start)) break;
      offset = start.range?.[0];
      node = pair ? pair.value : item;
    }
    return `${this.name}${offset === undefined ? '' : ` line ${this.#lineOf(offset)}`}: ${fault}`;
  }

  #decode(bytes: Uint8Array): string {
    try {
      return decodeSavedText(bytes);
    } catch {
      const [before = ''] = textOf(bytes).split('\ufffd');
      throw this.#refused(
        before.split('\n').length,
        'it is neither UTF-8 nor UTF-16 with a byte order mark: save the file as UTF-8',
      );
    }
  }

  #checkSyntax(text: string): void {
    const { errors, warnings } = this.#document;
    const pasted = pasteFaultOf(text, errors.length === 0);
    if (pasted) throw this.#refused(pasted.line, pasted.cause);
    visit(this.#document, {
      Alias: (_, alias) => {
        if (alias.resolve(this.#document)) return;
        const cause = `*${alias.source} names no anchor: put a value that begins with * in quotes`;
        throw this.#refused(this.#lineOf(alias.range?.[0] ?? 0), cause);
      },
    });
    const fault = errors[0] ?? warnings[0];
    if (!fault) return;
    throw this.#refused(this.#lineOf(fault.pos[0]), lowerFirst(parserCauseOf(fault)));
  }

  #convert(): SetupFile['content'] {
    const { contents } = this.#document;
    if (!isMap(contents)) {
      const isEmpty = contents === null || (isScalar(contents) && contents.value === null);
      const found = isEmpty ? 'is empty' : 'has no sections';
      throw invalidArgument(`${this.name} ${found}: expected 'mounts:', 'rules:' or 'schedules:'`);
    }
    // As it was written: the alias 1.10 is not 1.1, and 0755 is no other number.
    visit(this.#document, {
      Scalar: (_, scalar) => {
        if (typeof scalar.value === 'number') scalar.value = scalar.source;
      },
    });
    try {
      const content: unknown = this.#document.toJS({ maxAliasCount: ALIAS_MAX_COUNT });
      return JSON.parse(JSON.stringify(content)) as SetupFile['content'];
    } catch (cause) {
      const message = `${this.name}: its aliases or merges (*name, <<) cannot be expanded`;
      throw invalidArgument(message, { cause });
    }
  }

  #lineOf(offset: number): number {
    return this.#lines.linePos(offset).line;
  }

  #refused(line: number, cause: string): RingloadError {
    return invalidArgument(`${this.name} line ${line}: ${cause}`);
  }
}
