/** The store of `fan-out.ts`, a process for a namespace: HOST PREFIX=COUNT=BYTES…; prints its endpoint. */
import { once } from 'node:events';
import { ObjectSet } from '../../src/cli/sample/object-set.ts';
import { startSampleStore } from '../../src/cli/sample/sample-store.ts';

const [host = '', ...sets] = process.argv.slice(2);
const objects = new ObjectSet();
for (const set of sets) {
  const [prefix = '', count, sizeBytes] = set.split('=');
  for (let n = 0; n < Number(count); n++) objects.put(`${prefix}/${n}`, Number(sizeBytes));
}

await using store = await startSampleStore({ bucket: 'data', objects, host });
console.log(store.endpoint);
await once(process, 'SIGTERM');
