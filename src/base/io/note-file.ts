/** A note for the next start, with a checksum. It is not synced, and errors are ignored. */
import { readFile, rename, rm, writeFile } from 'node:fs/promises';
import { hashOfText } from '../collections/change-marks.ts';
import type { NoteFile } from '../model/note-file.ts';

export async function openNoteFile<Note>(file: string): Promise<NoteFile<Note>> {
  const sumOf = (note: Note): number => hashOfText(JSON.stringify(note));
  const read = async (): Promise<Note | undefined> => {
    const { note, sum } = JSON.parse(await readFile(file, 'utf8')) as {
      note: Note;
      sum: number;
    };
    return sum === sumOf(note) ? note : undefined;
  };
  const write = async (note: Note | undefined): Promise<void> => {
    if (!note) return rm(file);
    // A process that dies meanwhile leaves the earlier note.
    await writeFile(`${file}.new`, JSON.stringify({ sum: sumOf(note), note }), { mode: 0o600 });
    await rename(`${file}.new`, file);
  };
  let written = Promise.resolve();
  return {
    found: await read().catch(() => undefined),
    write: (note) => (written = written.then(() => write(note)).catch(() => undefined)),
  };
}
