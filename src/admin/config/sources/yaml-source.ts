/**
 * Reads options from the YAML file: returns values by option key, each with its line.
 *
 * The document is read node by node, not converted as a whole, so that every error names its line
 * and aliases cannot expand without limit. Duplicate keys, several documents, unknown tags and
 * everything else that causes a parser warning are refused.
 */
import {
  isAlias,
  isMap,
  isScalar,
  LineCounter,
  type Node,
  parseDocument,
  type Document,
} from 'yaml';
import {
  configInvalid,
  lowerFirst,
  type SourcedValue,
  type SourceResult,
  unknownName,
} from './layer.ts';
import { parserCauseOf, pasteFaultOf } from '../../../base/text/pasted-yaml.ts';
import { parseYamlValue } from './text-sources.ts';
import { CONFIG_OPTIONS, OPTION_BY_KEY } from '../schema/schema.ts';

/** Largest file, in UTF-16 code units. */
export const YAML_MAX_LENGTH = 1024 * 1024;

/** Most nodes that the aliases of one value may expand to. */
const ALIAS_MAX_COUNT = 100;

const PRESET_KEY = 'preset';

interface Context {
  readonly file: string;
  readonly document: Document;
  readonly lines: LineCounter;
}

/**
 * @param file the name of the file in messages.
 * @throws config_invalid with file and line. An empty file is valid and sets no option.
 */
export function readYamlLayer(text: string, file: string): SourceResult {
  if (text.length > YAML_MAX_LENGTH) {
    throw configInvalid(`${file} has ${text.length} characters, the limit is ${YAML_MAX_LENGTH}`);
  }
  const lines = new LineCounter();
  // A last line `---` would begin a second, empty document.
  const plain = text
    .replace(/^\uFEFF/, '')
    .replaceAll(/\r\n?/g, '\n')
    .replace(/\n---\s*$/, '\n');
  const document = guarded(file, () => parse(plain, file, lines));
  return guarded(file, () => readDocument({ file, document, lines }));
}

function parse(text: string, file: string, lines: LineCounter): Document {
  const document = parseDocument(text, {
    lineCounter: lines,
    version: '1.2',
    uniqueKeys: true,
    strict: true,
    prettyErrors: false,
  });
  const pasted = pasteFaultOf(text, document.errors.length === 0);
  if (pasted)
    throw configInvalid(`${file} line ${pasted.line}: ${pasted.cause}`, {
      file,
      line: pasted.line,
    });
  const fault = document.errors[0] ?? document.warnings[0];
  if (fault) {
    const { line } = lines.linePos(fault.pos[0]);
    throw configInvalid(
      `${file} line ${line}: ${lowerFirst(parserCauseOf(fault))}`,
      { file, line },
      fault,
    );
  }
  return document;
}

function readDocument(context: Context): SourceResult {
  const layer = new Map<string, SourcedValue>();
  let preset: SourcedValue | undefined;
  const sections = [...new Set(CONFIG_OPTIONS.map(({ section }) => section))];
  for (const [section, node, line] of entriesOf(context, context.document.contents, 'the file')) {
    if (section === PRESET_KEY) {
      preset = { value: toValue(context, node, line), origin: place(context, line) };
      continue;
    }
    if (!sections.includes(section)) {
      const inside = CONFIG_OPTIONS.filter(({ name }) => name === section).map(({ key }) => key);
      if (inside.length === 0) {
        throw unknownName('section', section, [...sections, PRESET_KEY], where(context, line));
      }
      const message = `${section} belongs into a section: ${inside.join(' or ')}`;
      throw configInvalid(`${message}${where(context, line)}`, { key: section, line });
    }
    readSection(context, section, node, layer);
  }
  return { layer, preset };
}

function readSection(
  context: Context,
  section: string,
  content: Node | null,
  layer: Map<string, SourcedValue>,
): void {
  for (const [name, node, line] of entriesOf(context, content, `section ${section}`)) {
    const key = `${section}.${name}`;
    const option = OPTION_BY_KEY.get(key);
    if (!option) {
      const known = CONFIG_OPTIONS.filter((other) => other.section === section);
      const keys = known.map((other) => other.key);
      throw unknownName('key', key, keys, where(context, line));
    }
    if (!option.sources.includes('file')) {
      const message = `${key} must not be in a file: set ${option.envName} or ${key}File`;
      throw configInvalid(`${message}${where(context, line)}`, { key, line });
    }
    const origin = place(context, line);
    // As it was written: the zone 01 is not 1.
    const isText = option.kind === 'text' && isScalar(node) && typeof node.value === 'number';
    const value = isText ? node.source : toValue(context, node, line);
    layer.set(key, { value: parseYamlValue(option, value, origin), origin });
  }
}

/** The keys and values of a map; empty for an empty node. */
function entriesOf(
  context: Context,
  content: Node | null,
  what: string,
): [key: string, value: Node | null, line: number][] {
  const node = isAlias(content) ? content.resolve(context.document) : content;
  if (node === null || node === undefined || (isScalar(node) && node.value === null)) return [];
  if (!isMap(node)) {
    const line = lineOf(context, node);
    throw configInvalid(`expected keys and values in ${what}${where(context, line)}`, { line });
  }
  return node.items.map((pair) => {
    const line = lineOf(context, pair.key as Node);
    if (!isScalar(pair.key) || typeof pair.key.value !== 'string') {
      throw configInvalid(`expected a name as key${where(context, line)}`, { line });
    }
    return [pair.key.value, pair.value as Node | null, line];
  });
}

function toValue(context: Context, node: Node | null, line: number): unknown {
  try {
    return node === null ? null : node.toJS(context.document, { maxAliasCount: ALIAS_MAX_COUNT });
  } catch (error) {
    const message = error instanceof Error ? error.message : String(error);
    throw configInvalid(`${message}${where(context, line)}`, { line }, error);
  }
}

/** Converts the parser's stack overflow to `config_invalid`: the file is nested too deeply. */
function guarded<T>(file: string, run: () => T): T {
  try {
    return run();
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    throw configInvalid(`${file} is nested too deeply`, { file }, error);
  }
}

function lineOf(context: Context, node: Node | null): number {
  return context.lines.linePos(node?.range?.[0] ?? 0).line;
}

function place(context: Context, line: number): string {
  return `${context.file} line ${line}`;
}

function where(context: Context, line: number): string {
  return ` (${place(context, line)})`;
}
