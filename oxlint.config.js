/**
 * Lint rules: the strictest type-aware set of typescript-eslint, the second net under the layering
 * (the core knows no clock, randomness, process or network), and ava's rules for tests.
 */
import { createRequire } from 'node:module';
import { defineConfig } from 'oxlint';

const { CORE, BESIDE_CORE, IO } = createRequire(import.meta.url)('./scripts/layers.cjs');

const globOf = (place) => (place.endsWith('.ts') ? `src/${place}` : `src/${place}/**/*.ts`);

const inject = (what) => `inject it: the core reaches ${what} through an interface of src/base`;

const CORE_GLOBALS = [
  ['Date', 'wall time'],
  ['setTimeout', 'timers'],
  ['setInterval', 'timers'],
  ['setImmediate', 'timers'],
  ['clearTimeout', 'timers'],
  ['clearInterval', 'timers'],
  ['clearImmediate', 'timers'],
  ['process', 'the process'],
  ['fetch', 'the network'],
  ['WebSocket', 'the network'],
  ['performance', 'monotonic time'],
  ['crypto', 'randomness'],
].map(([name, what]) => ({ name, message: inject(what) }));

/** The rules of that set that have no options, and are outside the category `correctness`. */
const STRICT = [
  'no-deprecated',
  'no-dynamic-delete',
  'no-empty-object-type',
  'no-explicit-any',
  'no-extraneous-class',
  'no-generated-empty-object-type',
  'no-misused-promises',
  'no-mixed-enums',
  'no-namespace',
  'no-non-null-asserted-nullish-coalescing',
  'no-non-null-assertion',
  'no-require-imports',
  'no-unnecessary-boolean-literal-compare',
  'no-unnecessary-template-expression',
  'no-unnecessary-type-arguments',
  'no-unnecessary-type-assertion',
  'no-unnecessary-type-constraint',
  'no-unnecessary-type-conversion',
  'no-unnecessary-type-parameters',
  'no-unsafe-argument',
  'no-unsafe-assignment',
  'no-unsafe-call',
  'no-unsafe-class-instance-assignment',
  'no-unsafe-enum-assignment',
  'no-unsafe-enum-comparison',
  'no-unsafe-function-type',
  'no-unsafe-member-access',
  'no-unsafe-return',
  'only-throw-error',
  'prefer-literal-enum-member',
  'prefer-promise-reject-errors',
  'prefer-reduce-type-parameter',
  'prefer-return-this-type',
  'related-getter-setter-pairs',
  'unified-signatures',
  'use-unknown-in-catch-callback-variable',
];
const NOT_FOR_TESTS = [
  'no-non-null-assertion',
  'no-unnecessary-condition',
  'no-unsafe-argument',
  'no-unsafe-assignment',
  'no-unsafe-call',
  'no-unsafe-class-instance-assignment',
  'no-unsafe-enum-assignment',
  'no-unsafe-enum-comparison',
  'no-unsafe-member-access',
  'no-unsafe-return',
  'unbound-method',
];
const AVA = [
  'hooks-order',
  'no-async-fn-without-await',
  'no-commented-tests',
  'no-identical-title',
  'no-incorrect-deep-equal',
  'no-inline-assertions',
  'no-invalid-modifier-chain',
  'no-nested-tests',
  'no-only-test',
  'no-skip-assert',
  'no-todo-implementation',
  'no-todo-test',
  'no-unknown-modifiers',
  'prefer-async-await',
  'test-title',
  'use-t-throws-async-well',
  'use-t-well',
];

const rulesOf = (plugin, names, level) =>
  Object.fromEntries(names.map((name) => [`${plugin}/${name}`, level]));

export default defineConfig({
  ignorePatterns: [
    'dist/',
    'build/',
    'build-planted/',
    '.cache/',
    '.local-cluster/',
    'src/raft/stubs/',
  ],
  options: { typeAware: true, reportUnusedDisableDirectives: 'error' },
  plugins: ['typescript'],
  jsPlugins: ['eslint-plugin-ava', './scripts/lint-plugin.mjs'],
  categories: { correctness: 'error' },
  rules: {
    eqeqeq: 'error',
    'no-array-constructor': 'error',
    // Parsers and escapes look for control characters.
    'no-control-regex': 'off',
    'no-unused-vars': [
      'error',
      { argsIgnorePattern: '^_', varsIgnorePattern: '^_', ignoreRestSiblings: true },
    ],
    // It takes `this.#timer ??= …` for no use. The type checker reports unused members.
    'no-unused-private-class-members': 'off',
    'no-useless-constructor': 'error',
    'no-var': 'error',
    'object-shorthand': 'error',
    'prefer-const': 'error',
    'prefer-rest-params': 'error',
    'prefer-spread': 'error',
    'typescript/require-array-sort-compare': 'off',
  },
  overrides: [
    // Scripts have no declared types.
    { files: ['**/*.{js,mjs,cjs}'], rules: { 'typescript/restrict-template-expressions': 'off' } },
    {
      files: ['**/*.{ts,tsx}'],
      rules: {
        ...rulesOf('typescript', STRICT, 'error'),
        'typescript/ban-ts-comment': ['error', { minimumDescriptionLength: 10 }],
        'typescript/consistent-type-imports': ['error', { fixStyle: 'inline-type-imports' }],
        'typescript/no-confusing-void-expression': ['error', { ignoreArrowShorthand: true }],
        'typescript/no-unnecessary-condition': [
          'error',
          { allowConstantLoopConditions: 'only-allowed-literals' },
        ],
        'typescript/restrict-plus-operands': [
          'error',
          {
            allowAny: false,
            allowBoolean: false,
            allowNullish: false,
            allowNumberAndString: false,
            allowRegExp: false,
          },
        ],
        // Messages carry values.
        'typescript/restrict-template-expressions': [
          'error',
          { allowNumber: true, allowBoolean: true },
        ],
        'typescript/return-await': ['error', 'error-handling-correctness-only'],
        'typescript/switch-exhaustiveness-check': [
          'error',
          { considerDefaultExhaustiveForUnions: true },
        ],
      },
    },
    {
      files: ['src/**/*.ts'],
      rules: { 'no-console': 'error', 'ringload/no-spread-literal': 'error' },
    },
    { files: ['src/**/*.ts', 'web/**'], rules: { 'ringload/quoted-advice': 'error' } },
    { files: ['tests/**'], rules: { 'ringload/folder-outlives-teardown': 'error' } },
    { files: ['src/cli/**'], excludeFiles: ['src/cli/sample/**'], rules: { 'no-console': 'off' } },
    {
      files: CORE.map(globOf),
      excludeFiles: [...IO, ...BESIDE_CORE].map(globOf),
      rules: {
        'no-restricted-globals': ['error', { globals: CORE_GLOBALS, checkGlobalObject: true }],
        'no-restricted-properties': [
          'error',
          { object: 'Math', property: 'random', message: inject('randomness') },
        ],
        'no-restricted-imports': [
          'error',
          {
            paths: ['node:crypto', 'crypto'].map((name) => ({
              name,
              allowImportNames: [
                ...['createHash', 'createHmac', 'hash', 'hkdfSync', 'timingSafeEqual'],
                ...['createCipheriv', 'createDecipheriv'],
              ],
              message: inject('randomness'),
            })),
          },
        ],
      },
    },
    {
      // The boundary to the Raft library, whose enums and classes are plain numbers and objects here.
      files: ['src/raft/raft-core.ts', 'src/raft/library-conversions.ts'],
      rules: {
        'typescript/no-unsafe-enum-assignment': 'off',
        'typescript/no-unsafe-class-instance-assignment': 'off',
      },
    },
    {
      files: ['tests/**/*.ts', 'bench/**/*.ts'],
      rules: rulesOf('typescript', NOT_FOR_TESTS, 'off'),
    },
    { files: ['tests/**/*.test.ts'], rules: rulesOf('ava', AVA, 'error') },
  ],
});
