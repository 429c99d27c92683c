/** The process behind `far-store.ts`: its argument is the server's options as JSON; prints its endpoint. */
import { once } from 'node:events';
import { type FarConditions, FarServer, type FarStoreOptions } from './far-server.ts';

await using server = new FarServer(
  JSON.parse(process.argv[2] ?? '') as FarStoreOptions & FarConditions,
);
console.log(await server.listen());
await once(process, 'SIGTERM');
