"""A peer that is cut off may serve outdated files, so it is used only if no other one responds."""

import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed

import urllib3

CUT_OFF_HEADER = "X-Ringload-Cut-Off"
PROBE_TIMEOUT_S = 2.0
PROBE_MAX_COUNT = 32
#: After a search in vain, the next one waits so long. Hosts that hang make each one slow.
PAUSE_S = 30.0


def is_cut_off(response: urllib3.BaseHTTPResponse) -> bool:
    return response.headers.get(CUT_OFF_HEADER) == "true"


class CurrentPeers:
    """Finds a peer that responds, and is not cut off."""

    def __init__(self) -> None:
        self._paused_until = 0.0

    def among(
        self, peers: Sequence[str], probe: Callable[[str], urllib3.BaseHTTPResponse]
    ) -> str | None:
        """Probes all of them at once, and returns the first such peer."""
        if not peers or time.monotonic() < self._paused_until:
            return None
        threads = ThreadPoolExecutor(PROBE_MAX_COUNT)
        try:
            asked = {threads.submit(probe, peer): peer for peer in peers[:PROBE_MAX_COUNT]}
            for done in as_completed(asked):
                if done.exception():
                    continue
                if done.result().status < 300 and not is_cut_off(done.result()):
                    return asked[done]
        finally:
            threads.shutdown(wait=False)
        self._paused_until = time.monotonic() + PAUSE_S
        return None

    def __reduce__(self) -> tuple[type[CurrentPeers], tuple[()]]:
        """A process on another host has another clock."""
        return CurrentPeers, ()
