/** What copying from a page or a chat does to YAML. A parser's own words hide these causes, or it misreads them. */

const SPACE = String.raw`[\u00a0\u2000-\u200b\u202f\u3000]`;
const TAB = /^ *\t/;

/** The first whose pattern fits a line is named. */
const CAUSES: readonly (readonly [RegExp, string])[] = [
  [/^\s*(?:```|~~~)/, 'this is a fence of Markdown: remove the line'],
  [/^(?:<{7}|={7}|>{7})/, 'this is the mark of a merge conflict'],
  [TAB, 'the line is indented with a tab: YAML takes only spaces'],
  [
    new RegExp(String.raw`^[ -]*(?:\w+: *)?${SPACE}|${SPACE} *$`),
    'the line has a no-break or other special space: YAML takes only plain spaces',
  ],
  [/(?:^ *-|:)\s+\[?[“”‘’„]/, 'the line has typographic quotes: use \' or "'],
];

/** The first such fault. It never quotes the text. @param isParsed a parser takes the text, so tabs indent JSON */
export function pasteFaultOf(
  text: string,
  isParsed: boolean,
): { readonly line: number; readonly cause: string } | undefined {
  for (const [at, line] of text.split(/\r\n?|\n/).entries()) {
    const [content = ''] = line.split(/(?:^|[ \t])#/, 1);
    if (/^[ \t]*$/.test(content)) continue;
    const found = CAUSES.find(([each]) => each.test(content) && !(isParsed && each === TAB));
    if (found) return { line: at + 1, cause: found[1] };
  }
  return undefined;
}

/** The parser's words for a fault, unless they are meant for programmers. */
export function parserCauseOf({
  code,
  message,
}: {
  readonly code: string;
  readonly message: string;
}): string {
  if (code === 'MULTIPLE_DOCS') return 'a second document begins: make one of both';
  // When nesting exhausts the parser's stack, the parser reports it as an error in the file.
  return /call stack/i.test(message) ? 'nested too deeply' : message;
}
