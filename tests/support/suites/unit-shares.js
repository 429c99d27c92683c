/** Which run has which unit tests, by their paths below `tests/`. `.ci/run` adds all that are not named. */

/** The core, for `npm cit`. These tests need neither root nor any program but Node. */
export const CORE = [
  'unit/{base,ring,raft,cluster,versions,coordination,repair,retention,write,compat}/**/*',
  'tooling/{docs,planted}/*',
  'unit/cache/*',
  'unit/load/job/**/*',
  'unit/transfer/*',
  'unit/read/{engine,rights}/**/*',
  'sim/cluster/*',
];

/** For the campaign: variants, large sizes, twins of simulated stories, and tests of the tests' tools. */
export const FURTHER = [
  'unit/cache/io/{every-fault,level-corruption,region-corruption}',
  'unit/cli/get-tree',
  'unit/http/rest/fuzz-openapi',
  'unit/http/s3/distant',
  'unit/peer/{drawn-stores,free-away,many-paths,missing-paths,reload}',
  'unit/peer/ports/misses',
  'unit/parsers/parsers',
  'unit/ring/balance',
  'sim/cache/traces',
  'sim/fleet/fleet-sim',
  'sim/history/planted-defects',
  'sim/hosts/loads-sim',
  'sim/raft/planted-bugs',
  'unit/stores/s3/storm',
  'tooling/support/*',
  'tooling/{bench,layers,lint,parts,run-tests}',
];
