/** Starts the store of `far-server.ts` in a process of its own. */
import { join } from 'node:path';
import { Child } from '../../tests/support/child.ts';
import { waitFor } from '../../tests/support/wait-for.ts';
import { ask, jsonOf } from './ask.ts';
import { conditions } from './conditions.ts';
import {
  type FarConditions,
  type FarStoreOptions,
  type FarTotals,
  TOTALS_PATH,
} from './far-server.ts';
import { keyFiles } from './node-server.ts';

export interface FarStore extends AsyncDisposable {
  readonly endpoint: string;
  readonly takeTotals: () => Promise<FarTotals>;
}

export async function startFarStore(options: FarStoreOptions): Promise<FarStore> {
  const own: FarConditions = { keyFiles: keyFiles(), hasChecksum: conditions().hasChecksum };
  const args = [
    join(import.meta.dirname, 'far-process.js'),
    JSON.stringify({ ...options, ...own }),
  ];
  const store = await Child.start({ command: process.execPath, args });
  try {
    const endpoint = await waitFor(() => /^https?:\S+/.exec(store.logs())?.[0], {
      what: 'the store',
      context: () => store.logs(),
    });
    return {
      endpoint,
      takeTotals: () => jsonOf(ask(endpoint + TOTALS_PATH)),
      async [Symbol.asyncDispose]() {
        await store.stop();
      },
    };
  } catch (thrown) {
    await store.stop();
    throw thrown;
  }
}
