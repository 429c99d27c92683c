/** Tells all other members when an under store asks to slow down, and reacts to their messages. */
import type { SlowDown } from '../../data/slow-down.ts';
import type { PeerCalls } from '../peer-calls.ts';

/** @returns a function to call when an under store asks this peer to slow down. */
export function shareSlowDown(slowDown: SlowDown, calls: PeerCalls): () => void {
  calls.slowDown.handle(() => slowDown.complain());
  return () => {
    if (slowDown.complain()) calls.slowDown.broadcast(null);
  };
}
