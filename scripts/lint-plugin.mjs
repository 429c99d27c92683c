/** The lint rules that no plugin has. */
export default {
  meta: { name: 'ringload' },
  rules: {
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
