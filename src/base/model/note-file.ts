/** What a clean stop leaves for the next start. It never rejects: a start without a note only does more work. */
export interface NoteFile<Note> {
  readonly found: Note | undefined;
  /** @param note undefined: the file is removed */
  write(note: Note | undefined): Promise<void>;
}
