/** Loads from every kind of store, with real peers. */
import { testLoads } from '../../conformance/loads.ts';
import { SERVERS } from '../../conformance/servers.ts';

for (const suite of SERVERS) if (suite.isVariant !== true) testLoads(suite);
