/** The process behind `store-loads.ts`: SERVER COUNT SIZE_BYTES; prints how the server is mounted. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { SERVERS } from '../../tests/conformance/servers.ts';

const [name, count, sizeBytes] = process.argv.slice(2);
const suite = SERVERS.find((each) => each.name === name);
if (!suite)
  throw new Error(`no store ${name}: there are ${SERVERS.map((each) => each.name).join(', ')}`);
await using server = await suite.start();
// Each object begins at another byte, so that no two have the same hash.
const bytes = randomBytes(Number(sizeBytes) + Number(count));
for (let number = 0; number < Number(count); number++) {
  await server.put(`objects/${number}.bin`, bytes.subarray(number, number + Number(sizeBytes)));
}
const { mount, env, root } = server;
console.log(JSON.stringify({ mount, env, path: `${root}/objects` }));
await once(process, 'SIGTERM');
