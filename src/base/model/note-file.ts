/** What a process leaves for the next start, which can do without it. It never rejects. */
export interface NoteFile<Note> {
  readonly found: Note | undefined;
  /** @param note undefined: the file is removed */
  write(note: Note | undefined): Promise<void>;
}
