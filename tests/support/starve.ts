/** Takes the CPU from a real peer. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Peer } from './peer-process.ts';

/** Lets the peer run for 30 ms after each stall, until the result is disposed of. */
export function starve(peer: Peer, stallMs = 1500): AsyncDisposable {
  const stop = new AbortController();
  const turns = (async () => {
    while (!stop.signal.aborted) {
      peer.pause();
      await delay(stallMs);
      peer.resume();
      await delay(30);
    }
  })();
  return {
    [Symbol.asyncDispose]: () => {
      stop.abort();
      return turns;
    },
  };
}
