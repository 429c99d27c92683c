"""A bar for a load, on one line of a terminal or of a notebook's output."""

import sys
import time
from collections.abc import Mapping
from types import TracebackType
from typing import Any

BAR_WIDTH = 24
UNITS = ("B", "KiB", "MiB", "GiB", "TiB", "PiB")


class Progress:
    """Writes to stderr while it is entered."""

    def __init__(self, is_shown: bool | None = None) -> None:
        self._is_shown = _is_watched() if is_shown is None else is_shown
        self._start = time.monotonic()
        self._width = 0

    def __enter__(self) -> Progress:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        if self._width:
            sys.stderr.write("\n")
            sys.stderr.flush()

    def show(self, status: Mapping[str, Any]) -> None:
        """Writes the line anew."""
        if not self._is_shown:
            return
        line = line_of(status, time.monotonic() - self._start)
        sys.stderr.write(f"\r{line.ljust(self._width)}")
        sys.stderr.flush()
        self._width = len(line)


def line_of(status: Mapping[str, Any], seconds: float) -> str:
    """``s3://b/d ━━━━────  42% 1.2 GiB/2.9 GiB, 120/300 files, 310.0 MiB/s``"""
    counters = status["counters"]
    done = counters["loadedBytes"] + counters["skippedBytes"]
    total = counters["listedBytes"]
    has_succeeded = status["state"] == "SUCCEEDED"
    # A job that ends early counts only its first files, so its total is unknown.
    is_cut_short = status["state"] in ("FAILED", "STOPPED") and not status["listingDone"]
    share = min(done / total, 0.99) if total and not is_cut_short else 0.0
    if has_succeeded:
        share = 1.0
    files = sum(counters[name] for name in ("loadedFiles", "skippedFiles", "failedFiles"))
    listed = counters["listedFiles"] - counters["filteredFiles"]
    # The store is still being listed: there may be more.
    more = "" if status["listingDone"] or has_succeeded else "+"
    filled = round(share * BAR_WIDTH)
    bar = "━" * filled + "─" * (BAR_WIDTH - filled)
    percent = "   ?" if is_cut_short else f"{share:4.0%}"
    rate = counters["loadedBytes"] / seconds if seconds > 0 else 0.0
    return (
        f"{status['spec']['path']} {bar} {percent} {size_of(done)}/{size_of(total)}{more}, "
        f"{files}/{listed}{more} files, {size_of(rate)}/s {status['state']}"
    )


def size_of(count: float) -> str:
    """Bytes in units of 1024."""
    for unit in UNITS:
        if count < 1024 or unit == UNITS[-1]:
            break
        count /= 1024
    return f"{count:.0f} {unit}" if unit == "B" else f"{count:.1f} {unit}"


def _is_watched() -> bool:
    if sys.stderr is not None and sys.stderr.isatty():
        return True
    # A notebook: its output understands the carriage return, too.
    ipython = sys.modules.get("IPython")
    shell = ipython.get_ipython() if ipython is not None else None
    return type(shell).__name__ == "ZMQInteractiveShell"
