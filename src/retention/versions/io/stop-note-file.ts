/** `swept.json` in the data directory. It only saves time, so it is not synced, and errors are ignored. */
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hashOfText } from '../../../base/collections/change-marks.ts';
import type { StopNote, StopNoteFile } from '../restarts.ts';

export async function openStopNoteFile(dataDir: string): Promise<StopNoteFile> {
  const file = join(dataDir, 'swept.json');
  const sumOf = (note: StopNote): number => hashOfText(JSON.stringify(note));
  const read = async (): Promise<StopNote | undefined> => {
    const { note, sum } = JSON.parse(await readFile(file, 'utf8')) as {
      note: StopNote;
      sum: number;
    };
    return sum === sumOf(note) ? note : undefined;
  };
  const write = (note: StopNote | undefined): Promise<void> =>
    note ? writeFile(file, JSON.stringify({ sum: sumOf(note), note }), { mode: 0o600 }) : rm(file);
  let written = Promise.resolve();
  return {
    found: await read().catch(() => undefined),
    write: (note) => (written = written.then(() => write(note)).catch(() => undefined)),
  };
}
