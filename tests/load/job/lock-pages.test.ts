/** The listing of an import in a store with symbolic links. */
import { Readable } from 'node:stream';
import test from 'ava';
import { LockPages, type LockPagesOptions } from '../../../src/load/job/locks/lock-pages.ts';
import { LockReader } from '../../../src/load/job/spec/lock-reader.ts';
import { staysWithin } from '../../../src/read/rights/link-rights.ts';
import type { Principal } from '../../../src/read/rights/principal.ts';
import { lockOf } from '../../support/lock-text.ts';

const ROOT = 'file:///data/team';

test('lock pages: only the store says where a file leads, whatever link its entry has', async (t) => {
  const plain = await lockOf(ROOT, ['/link', '/own', '/replaced']);
  const stat = async (path: string) => ({
    path,
    version: path.endsWith('replaced') ? 'w' : 'v',
    linkTarget: path.endsWith('link') ? 'file:///data/secret' : '',
  });
  for (const link of ['', `"link":"${ROOT}/own",`, '"link":"file:///other",']) {
    const bytes = Buffer.from(plain.replaceAll('"check"', `${link}"check"`));
    const pages = new LockPages({
      spec: { path: ROOT, segmentSizeBytes: 1 << 20 },
      source: { file: `${ROOT}.lock` },
      files: { entries: () => new LockReader('F').read(Readable.from([bytes])) },
      stores: { storeOf: () => ({ stat }) },
      ask: (request: () => unknown) => request(),
    } as unknown as LockPagesOptions);
    const { objects } = await pages.next(undefined, 10);
    const team: Principal = { name: 'team', role: 'read', paths: [ROOT] };
    t.deepEqual(
      objects.map((object) => staysWithin(team, object)),
      [false, true, false],
    );
  }
});
