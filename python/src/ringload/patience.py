"""Waits for a store or a peer that asks to slow down."""

import random
import time

#: The codes with which they ask.
SLOW_DOWN = frozenset({"ufs_throttled", "overloaded"})
#: As long as a FUSE mount waits by default.
PATIENCE_S = 30.0
FIRST_PAUSE_S = 0.2
PAUSE_MAX_S = 2.0


class Patience:
    """The pauses between attempts that bring nothing. Its time runs from the first pause."""

    def __init__(self) -> None:
        self._until: float | None = None
        self._pause_s = FIRST_PAUSE_S

    def waits(self) -> bool:
        """Pauses before the next attempt. False: the time is over."""
        now = time.monotonic()
        self._until = self._until or now + PATIENCE_S
        if now >= self._until:
            return False
        # The workers of a job are refused together, and must not return together.
        time.sleep(self._pause_s * _SYSTEM.uniform(0.5, 1))
        self._pause_s = min(2 * self._pause_s, PAUSE_MAX_S)
        return True


#: The module's own generator belongs to the program, which may have seeded it.
_SYSTEM = random.SystemRandom()
