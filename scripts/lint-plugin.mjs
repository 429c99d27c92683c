/** The lint rules that no plugin has. */
const COMMAND_SO_FAR = /\bringload [a-z][a-z-]*(?: [\w./=-]+)*[ =]$/;
/** Words of a sentence, after which a value is not a part of the command. */
const PROSE = / (?:and|for|if|in|is|it|of|or|the|to|with) /;

export default {
  meta: { name: 'ringload' },
  rules: {
    'quoted-advice': {
      create: (context) => ({
        TemplateLiteral: (node) => {
          if (node.parent.type === 'TaggedTemplateExpression') return;
          for (const { value } of node.quasis.slice(0, -1)) {
            const [begun] = COMMAND_SO_FAR.exec(value.raw) ?? [];
            if (begun === undefined || PROSE.test(begun)) continue;
            const message =
              'build the command with the tag `shell` of src/base/text/shell.ts, which quotes its values';
            context.report({ node, message });
          }
        },
      }),
    },
    'folder-outlives-teardown': {
      create: (context) => ({
        'VariableDeclaration[kind="await using"]:has(Identifier[name="tempFolder"])': (node) => {
          if (!context.sourceCode.text.slice(node.end, node.parent.end).includes('.teardown('))
            return;
          const message =
            'use `testFolder(t)`: this folder is removed before the teardown stops what may write into it';
          context.report({ node, message });
        },
      }),
    },
    'no-spread-literal': {
      create: (context) => ({
        'ObjectExpression > SpreadElement > ObjectExpression': (node) => {
          const message =
            'name the properties themselves: an object that begins with a spread is many times slower to make';
          context.report({ node, message });
        },
      }),
    },
  },
};
