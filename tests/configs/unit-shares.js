/** Which run has which unit tests, by their paths below `tests/`. `.ci/run` adds all that are not named. */

/** The core, for `npm cit`. These tests need neither root nor any program but Node. */
export const CORE = [
  '{base,ring,raft,cluster,repair,retention,write,compat,docs,planted}/**/*',
  'cache/*',
  'load/job/**/*',
  'load/fill/*',
  'read/{engine,rights}/**/*',
  'sim/cluster/*',
];

/** For the campaign: large sizes of what a smaller test shows, and tests of the tests' own tools. */
export const FURTHER = [
  'http/rest/fuzz-openapi',
  'node/{many-paths,missing-paths,drawn-stores}',
  'ring/balance',
  'sim/cache/traces',
  'sim/fleet/fleet-sim',
  'sim/raft/planted-bugs',
  'stores/s3/storm',
  'support-tests/*',
  'tooling/{bench,layers,lint}',
];
