/** Which run has which unit tests, by their paths below `tests/`. `.ci/run` adds all that are not named. */

/** The core, for `npm cit`. These tests need neither root nor any program but Node. */
export const CORE = [
  '{base,ring,raft,cluster,versions,peers,repair,retention,write,compat,docs,planted}/**/*',
  'cache/*',
  'load/job/**/*',
  'load/fill/*',
  'read/{engine,rights}/**/*',
  'sim/cluster/*',
];

/** For the campaign: variants, large sizes, twins of simulated stories, and tests of the tests' tools. */
export const FURTHER = [
  'cache/io/{every-fault,level-corruption,region-corruption}',
  'cli/get-tree',
  'http/rest/fuzz-openapi',
  'http/s3/distant',
  'node/{drawn-stores,free-away,many-paths,missing-paths,reload}',
  'node/ports/misses',
  'parsers/parsers',
  'ring/balance',
  'sim/cache/traces',
  'sim/fleet/fleet-sim',
  'sim/hosts/loads-sim',
  'sim/raft/planted-bugs',
  'stores/s3/storm',
  'support-tests/*',
  'tooling/{bench,layers,lint,parts,run-tests}',
];
