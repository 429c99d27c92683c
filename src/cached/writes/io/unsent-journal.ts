/**
 * Keeps the writes that members have missed across a restart of this peer: one line of JSON for each
 * addition. The file exists only while a member has to be told.
 */
import { readFileSync } from 'node:fs';
import { appendFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { toRingloadError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import { replaceFile } from '../../../base/io/replace-file.ts';
import type { UnsentEntry, UnsentJournal } from '../unsent-writes.ts';

export function openUnsentJournal(dataDir: string, logger: Logger): UnsentJournal {
  const file = join(dataDir, 'unsent-writes.jsonl');
  const warn = (thrown: unknown): void => {
    const reason = toRingloadError(thrown).message;
    logger.warn('the writes that members have missed are not kept on the disk', { file, reason });
  };
  // Each line begins with its separator, so that a line that a crash has cut spoils no other.
  const textOf = (entries: readonly UnsentEntry[]): string =>
    entries.map((entry) => `\n${JSON.stringify(entry)}`).join('');
  let last = Promise.resolve();
  const inTurn = (work: () => Promise<void>): Promise<void> => (last = last.then(work).catch(warn));
  return {
    stored: read(file, warn),
    append: (entry) =>
      inTurn(() => appendFile(file, textOf([entry]), { mode: 0o600, flush: true })),
    replace: (entries) =>
      inTurn(() =>
        entries.length > 0 ? replaceFile(file, textOf(entries)) : rm(file, { force: true }),
      ),
  };
}

function read(file: string, warn: (thrown: unknown) => void): UnsentEntry[] {
  const entries: UnsentEntry[] = [];
  const attempt = (work: () => void): void => {
    try {
      work();
    } catch (thrown) {
      if ((thrown as NodeJS.ErrnoException).code !== 'ENOENT') warn(thrown);
    }
  };
  attempt(() => {
    for (const line of readFileSync(file, 'utf8').split('\n').filter(Boolean)) {
      attempt(() => {
        const [peer, paths] = JSON.parse(line) as UnsentEntry;
        entries.push([peer, paths.map(String)]);
      });
    }
  });
  return entries;
}
