"""What can go wrong. Every error is an ``OSError`` and has the code that the peer gave."""

import re
from collections.abc import Mapping
from typing import Any

_CONTROL_CHARACTER = re.compile("[\x00-\x1f\x7f-\x9f\u2028\u2029\u202a-\u202e\u2066-\u2069]")


def printable(text: str) -> str:
    """The text with its control characters spelled out: the name of a file may have any."""
    return _CONTROL_CHARACTER.sub(lambda found: ascii(found[0])[1:-1], text)


class RingloadError(OSError):
    """``code`` is one of docs/reference/errors.md and stable; the text is for people.

    The text alone is enough to make one: PyTorch raises the error of a worker again in that way.
    """

    code = "internal"
    #: The request waits for a rename that makes progress.
    is_renaming = False

    def __init__(self, message: str, code: str | None = None) -> None:
        super().__init__(message)
        self.code = code or type(self).code

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (str(self), self.code)


class NotFoundError(RingloadError, FileNotFoundError):
    """The file is neither in the caches nor in the under store."""

    code = "not_found"


class ForbiddenError(RingloadError, PermissionError):
    """The token, or what the peer may read in the under store, does not allow it."""

    code = "forbidden"


class ChangedError(RingloadError):
    """The file was replaced while it was read: its other bytes would be of another version."""

    code = "ufs_changed"


class LoadError(RingloadError):
    """A load did not succeed. ``status`` is the last status that the peer reported."""

    code = "partially_failed"

    def __init__(
        self, message: str, code: str | None = None, status: Mapping[str, Any] | None = None
    ) -> None:
        super().__init__(message, code)
        self.status = status or {}

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (str(self), self.code, self.status)


_CLASSES: Mapping[str, type[RingloadError]] = {
    "not_found": NotFoundError,
    "ufs_not_found": NotFoundError,
    "ufs_changed": ChangedError,
    "unauthenticated": ForbiddenError,
    "forbidden": ForbiddenError,
    "ufs_forbidden": ForbiddenError,
}


def error_of(code: str, message: str) -> RingloadError:
    """The error for a code."""
    return _CLASSES.get(code, RingloadError)(message, code)
