/** What earlier releases have stored of writes that no log has. */
import { readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { toRingloadError } from '../../base/errors.ts';
import { readJsonLines } from '../../base/io/json-lines.ts';
import type { Logger } from '../../base/logger.ts';
import type { OldFiles } from '../compat.ts';
import type { JournalEntry } from '../old-journal.ts';
import type { WriteNote } from '../old-notes.ts';

const NOTES_FORMAT = 1;

export function openOldFiles(dataDir: string, logger: Logger): OldFiles {
  const warner = (file: string, message: string) => (thrown: unknown) => {
    logger.warn(message, { file, reason: toRingloadError(thrown).message });
  };
  const notes = join(dataDir, 'written-names.json');
  // Each line has a member, and the paths of writes that it has missed.
  const unsent = join(dataDir, 'unsent-writes.jsonl');
  const warn = (file: string) => warner(file, 'the writes that members have missed cannot be read');
  const pathsOf = (line: unknown): string[] => (line as [string, unknown[]])[1].map(String);
  const journal = join(dataDir, 'unordered-writes.jsonl');
  const entryOf = (line: unknown): JournalEntry => {
    const [kind, paths, origin] = line as JournalEntry;
    return origin ? [kind, paths.map(String), origin] : [kind, paths.map(String)];
  };
  return {
    notes: readNotes(
      notes,
      warner(notes, 'the notes of writes cannot be read: those of other peers are used'),
    ),
    unsent: [...new Set(readJsonLines(unsent, pathsOf, warn(unsent)).flat())],
    journal: readJsonLines(journal, entryOf, warn(journal)),
    removeUnsent: async () => {
      for (const file of [unsent, journal]) await rm(file, { force: true }).catch(warn(file));
    },
  };
}

function readNotes(file: string, warn: (thrown: unknown) => void): WriteNote[] {
  try {
    const { format, notes } = JSON.parse(readFileSync(file, 'utf8')) as Record<string, unknown>;
    if (format === NOTES_FORMAT && Array.isArray(notes) && notes.every(isNote)) return notes;
    throw new Error(`it is not in format ${String(NOTES_FORMAT)}`);
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code !== 'ENOENT') warn(thrown);
    return [];
  }
}

function isNote(note: unknown): note is WriteNote {
  return Array.isArray(note) && typeof note[0] === 'string' && typeof note[1] === 'number';
}
