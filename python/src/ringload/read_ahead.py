"""The cache of an open file."""

from collections.abc import Callable

from fsspec.caching import BaseCache

#: A smaller request is not faster.
LEAST_BYTES = 8 << 10
#: A program that reads the beginning of a file mostly goes on.
FIRST_BYTES = 256 << 10


class ReadAhead(BaseCache):  # type: ignore[misc]
    """Fetches as far ahead as the program has read since its last seek, up to the block size.

    So reads in order need few requests, and reads by seeks fetch about what they need. A seek
    within the fetched bytes, or to just behind them, does not count.
    """

    name = "ringload"

    def __init__(self, blocksize: int, fetcher: Callable[[int, int], bytes], size: int) -> None:
        super().__init__(blocksize, fetcher, size)
        self._start = 0
        self._bytes = b""
        self._run_bytes = FIRST_BYTES

    def _fetch(self, start: int | None, stop: int | None) -> bytes:
        first: int = start or 0
        end: int = self.size if stop is None else min(stop, self.size)
        if first >= end:
            return b""
        at = first - self._start
        if not 0 <= at <= len(self._bytes) + LEAST_BYTES:
            self._run_bytes = 0
        found = self._bytes[at : end - self._start] if at >= 0 else b""
        if (missing := first + len(found)) < end:
            ahead = min(self.blocksize, max(self._run_bytes, first + LEAST_BYTES - end))
            self._bytes = found + self.fetcher(missing, min(end + ahead, self.size))
            self._start = first
            found = self._bytes[: end - first]
        self._run_bytes += len(found)
        return found
