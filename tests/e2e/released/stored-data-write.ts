/**
 * Writes the stored data of the newest release in `releases.ts`:
 *
 *   npm run build test && node build/tests/e2e/released/stored-data-write.js
 *
 * Its peers write the data, which is packed, and then answer on it. Needs root.
 */
import { execFileSync } from 'node:child_process';
import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { format } from 'oxfmt';
import { openNoteFile } from '../../../src/base/io/note-file.ts';
import { tempFolder } from '../../support/temp-folder.ts';
import { releasedProgram, RELEASES } from './releases.ts';
import { onStoredData, storedFilesOf } from './stored-data.ts';
import { EXPECTED_WRITES } from './stored-writes.ts';

const release = RELEASES.at(-1)!;
const files = storedFilesOf(release);
const program = releasedProgram(release);
await mkdir(dirname(files.archive), { recursive: true });
await using folder = await tempFolder('stored');
const written = await onStoredData('write', program, folder.path);
// The other mount points tell of the host that writes the data.
for (const name of await readdir(folder.path, { recursive: true })) {
  if (basename(name) !== 'mount-points.json') continue;
  const file = await openNoteFile<[string, number][]>(join(folder.path, name));
  await file.write(file.found?.filter(([point]) => point === '/' || point === '/proc'));
}
execFileSync('tar', ['-czf', files.archive, '-C', folder.path, '.']);
const responses = await onStoredData('read', program, folder.path);
const { guest, guestAlone = {}, readThrough = {} } = responses;
if (guest?.copiedBytes !== 0) throw new Error('the guest has not kept its cache');
if (!isDeepStrictEqual(responses.writes, EXPECTED_WRITES))
  throw new Error(`the writes are not as stored: ${JSON.stringify(responses.writes)}`);
const served = [responses.files, readThrough, guest.files, guestAlone];
for (const [path, digests] of served.flatMap((each) => Object.entries(each))) {
  if (digests.some((digest) => digest !== written[path]))
    throw new Error(`${path} is not as stored`);
}
await writeFile(
  files.answers,
  (await format(files.answers, JSON.stringify(responses), { printWidth: 100 })).code,
);
console.log(`wrote ${files.archive} and ${files.answers}`);
