/** How the files of two versions of a directory differ, as diffs and plans report it. */
import {
  choice,
  count,
  counts,
  described,
  named,
  object,
  optional,
  path,
  text,
  type ValueOf,
} from '../json-schema.ts';

export const CHANGE_KINDS = ['added', 'removed', 'replaced'] as const;

export const fileChange = named('FileChange', {
  kind: choice(CHANGE_KINDS),
  path: described(path, 'the ordinary path of the file'),
  sizeBytes: described(count, 'in the later version, unless the file is removed'),
  version: text,
  earlier: optional(object({ sizeBytes: count, version: text }), 'only of a replaced file'),
});

const sum = object(counts('files', 'bytes'));

const totalsOfKinds = {
  added: sum,
  removed: sum,
  replaced: described(sum, 'with their sizes in the later version'),
};
export const changeTotals = object(totalsOfKinds);

export const snapshotDiff = named('SnapshotDiff', {
  from: described(text, 'the id of the earlier snapshot'),
  to: text,
  ...totalsOfKinds,
});

export type SnapshotDiff = ValueOf<typeof snapshotDiff>;
export type DiffEvent =
  | { readonly offset: number; readonly changes: readonly FileChange[] }
  | { readonly report: SnapshotDiff };
export type FileChange = ValueOf<typeof fileChange>;
export type ChangeTotals = ValueOf<typeof changeTotals>;
