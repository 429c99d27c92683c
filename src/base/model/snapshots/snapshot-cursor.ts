/**
 * The cursor of a listing names the snapshot in which its page has ended, so that the next page is of the same one.
 *
 * The id follows the path behind the lowest character that a path can have. So the cursor still sorts between the
 * names of two pages, and a peer of 0.9.0, which takes it for a path, goes on at the right name.
 */
const MARK = '\u0001';
const ID = /^\d{1,15}-[0-9a-f]{12}$/;

/** @param snapshot the id; undefined: the page has ended outside snapshots */
export function cursorIn(snapshot: string | undefined, after: string, mark = MARK): string {
  return snapshot === undefined ? after : after + mark + snapshot;
}

export function splitCursor(
  cursor: string | undefined,
  mark = MARK,
): {
  readonly after?: string | undefined;
  readonly continues?: string;
} {
  const at = cursor?.lastIndexOf(mark) ?? -1;
  const id = cursor?.slice(at + 1) ?? '';
  return at >= 0 && ID.test(id)
    ? { after: cursor?.slice(0, at), continues: id }
    : { after: cursor };
}

/** For a reader whose next page has to be of the snapshot that is current then. */
export function followingCurrent<Page extends { readonly next?: string | undefined }>(
  page: Page,
): Page {
  const { after, continues } = splitCursor(page.next);
  return continues === undefined ? page : { ...page, next: after?.replace(/\/\u{10ffff}$/u, '/') };
}
