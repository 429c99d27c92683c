/** Calls that only a cluster needs which has run 0.3.0 or an earlier release. */
import { call } from '../base/calls/peer-call.ts';
import type { OldGroup } from './old-log.ts';
import type { WriteNote } from './old-notes.ts';

export const OLD_CALLS = {
  /**
   * Before format 7, a peer of 0.4.0 sends this in place of `changes.add` while some member has last
   * announced 0.3.0, even one that is down.
   */
  changesOrder: call<OldGroup>('changes.order', 10_000),
  writeNotes: call<null, readonly WriteNote[]>('write.notes', 3000),
};
