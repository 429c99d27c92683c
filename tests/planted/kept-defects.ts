/** The planted defects of kept paths. */
const COMMON = { breaks: 'rules', tests: ['retention/kept-paths.test.js'] } as const;

const BY_MODEL = {
  breaks: 'rules',
  tests: ['sim/model/model.test.js'],
  match: 'model: all promises hold*',
} as const;

export const KEPT_DEFECTS = [
  {
    ...BY_MODEL,
    name: 'model: a kept path is not counted again after a lost host',
    file: 'retention/kept/path-watch.ts',
    find: 'this.#peers.some((peer) => !peers.includes(peer))',
    replace: 'false',
  },
  {
    ...BY_MODEL,
    name: 'model: every load is refused',
    file: 'admin/services/job-service.ts',
    find: 'this.#options.expectLoad();',
    replace: "throw new RingloadError('conflict', 'another job is loading it');",
  },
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
