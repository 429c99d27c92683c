"""Many paths in little memory, which workers share."""

import mmap
import os
import tempfile
import weakref
from array import array
from collections.abc import Iterable, Sequence
from contextlib import suppress
from multiprocessing import context, reduction
from typing import Any, overload

#: Smaller blocks are copied, because a new worker can get only about 250 descriptors.
SHARED_MIN_BYTES = 8 * 1024 * 1024


class PackedPaths(Sequence[str]):
    """Paths in one block of bytes.

    Python writes to a string whenever it is used, to count the references. A forked worker would
    therefore copy each page of a list of strings that it reads from. A worker that is started
    anew, as by ``forkserver``, maps a large block from a temporary file.
    """

    def __init__(self, paths: Iterable[str]) -> None:
        text, starts = bytearray(), array("Q", [0])
        for path in paths:
            text += path.encode(errors="surrogatepass")
            starts.append(len(text))
        self._text: bytearray | memoryview = text
        self._starts: array[int] | memoryview = starts
        #: Of the file that has the starts and then the text, once they are mapped.
        self._descriptor: int | None = None

    def __getstate__(self) -> tuple[Any, ...]:
        is_for_worker = os.name == "posix" and context.get_spawning_popen() is not None
        if is_for_worker and self._descriptor is None and len(self._text) >= SHARED_MIN_BYTES:
            # Without room for the file, each worker gets a copy.
            with suppress(OSError), tempfile.TemporaryFile() as file:
                file.write(self._starts)
                file.write(self._text)
                file.flush()
                self._map(os.dup(file.fileno()), len(self._starts))
        if is_for_worker and self._descriptor is not None:
            return reduction.DupFd(self._descriptor), len(self._starts)
        return bytearray(self._text), array("Q", bytes(self._starts))

    def __setstate__(self, state: tuple[Any, ...]) -> None:
        if isinstance(state[0], bytearray):
            self._text, self._starts = state
            self._descriptor = None
        else:
            self._map(state[0].detach(), state[1])

    def _map(self, descriptor: int, start_count: int) -> None:
        weakref.finalize(self, os.close, descriptor)
        block = memoryview(mmap.mmap(descriptor, 0, access=mmap.ACCESS_READ, trackfd=False))
        self._starts = block[: 8 * start_count].cast("Q")
        self._text = block[8 * start_count :]
        self._descriptor = descriptor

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
        return str(self._text[self._starts[at] : self._starts[at + 1]], "utf-8", "surrogatepass")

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
