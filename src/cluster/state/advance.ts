import type { LogIndex } from '../../base/ids.ts';

/** What takes a guest's state to a later index: commands, or the whole state of a member. */
export type Advance = { readonly index: LogIndex } & (
  | { readonly entries: readonly (readonly [index: LogIndex, command: string])[] }
  | { readonly state: string }
);
