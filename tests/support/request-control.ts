import type { Clock } from '../../src/base/clock.ts';
import { RequestControl } from '../../src/transfer/control/request-control.ts';
import { systemClock } from '../../src/peer/system.ts';

/** The controllers of a peer without settings. */
export function newControl(clock: Clock = systemClock): RequestControl {
  return new RequestControl({
    busyShare: () => 0,
    waitsForCache: () => false,
    onMore: () => undefined,
    clock,
    startCount: 16,
    maxCount: 1024,
  });
}
