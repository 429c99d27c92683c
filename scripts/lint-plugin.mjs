/** The lint rules that no plugin has. */
export default {
  meta: { name: 'ringload' },
  rules: {
    'no-spread-literal': {
      create: (context) => ({
        'ObjectExpression > SpreadElement > ObjectExpression': (node) => {
          const message =
            'name the properties themselves: on Node 20 an object that begins with a spread is forty times slower to make';
          context.report({ node, message });
        },
      }),
    },
  },
};
