"""Many paths in little memory, which forked workers share."""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Sequence
from typing import overload


class PackedPaths(Sequence[str]):
    """Paths in one block of bytes.

    Python writes to a string whenever it is used, to count the references. A forked worker would
    therefore copy each page of a list of strings that it reads from.
    """

    def __init__(self, paths: Iterable[str]) -> None:
        self._text = bytearray()
        self._starts = array("Q", [0])
        for path in paths:
            self._text += path.encode(errors="surrogatepass")
            self._starts.append(len(self._text))

    def __len__(self) -> int:
        return len(self._starts) - 1

    @overload
    def __getitem__(self, index: int) -> str: ...
    @overload
    def __getitem__(self, index: slice) -> list[str]: ...
    def __getitem__(self, index: int | slice) -> str | list[str]:
        if isinstance(index, slice):
            return [self[at] for at in range(len(self))[index]]
        at = range(len(self))[index]
        return self._text[self._starts[at] : self._starts[at + 1]].decode(errors="surrogatepass")

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, list | PackedPaths):
            return NotImplemented
        return len(self) == len(other) and all(a == b for a, b in zip(self, other, strict=True))

    def __add__(self, other: Iterable[str]) -> list[str]:
        return [*self, *other]

    def __radd__(self, other: Iterable[str]) -> list[str]:
        return [*other, *self]

    def __repr__(self) -> str:
        return repr(list(self))
