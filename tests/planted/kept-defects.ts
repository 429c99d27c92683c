/** The planted defects of kept paths. */
const COMMON = { breaks: 'rules', tests: ['retention/kept-paths.test.js'] } as const;

export const KEPT_DEFECTS = [
  {
    ...COMMON,
    name: 'kept paths: an outdated witness is believed',
    file: 'retention/kept/witnessed-names.ts',
    find: 'version === record.version',
    replace: 'version !== null',
  },
  {
    ...COMMON,
    name: 'kept paths: a guess counts without the digest',
    file: 'retention/kept/lost-names.ts',
    find: 'String(sum) !== proof.digest',
    replace: 'pages.size === 0',
  },
  {
    ...COMMON,
    name: 'kept paths: a witness that drains keeps its task',
    file: 'versions/loads/witnesses.ts',
    find: '{ ...ring, members }',
    replace: 'ring',
  },
] as const;
