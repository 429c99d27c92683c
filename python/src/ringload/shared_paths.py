"""The ``paths`` of a data set: a plain list for the program, and a packed copy for its workers.

Only a plain list works everywhere: ``torch.load`` and YAML refuse subclasses, and C code reads
past their methods. So the process that made the data set gets one as soon as it asks. Every other
process counts as a worker. It reads the packed copy, which is renewed before a fork or a pickle if
the list has changed.
"""

import os
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any
from weakref import WeakValueDictionary

from ringload.packed_paths import PackedPaths

#: By the id of the list that each has given out.
_by_list: WeakValueDictionary[int, SharedPaths] = WeakValueDictionary()


class SharedPaths:
    def __init__(self, packed: PackedPaths | None, pid: int | None = None) -> None:
        #: None: the program has put something else than strings into the list.
        self._packed = packed
        self._pid = pid or os.getpid()
        self._list: list[str] | None = None
        #: What the list had when it was packed.
        self._packed_items: list[str] | None = None
        #: Of a worker that was forked: to free that list would write to all its strings.
        self._inherited: object = None

    @staticmethod
    def behind(paths: Sequence[str]) -> SharedPaths | Sequence[str]:
        """Data sets that get the list of another one share its packed copy too."""
        return _by_list.get(id(paths), paths)

    def to_read(self) -> Sequence[str]:
        """Makes no list."""
        return (self._packed or []) if self._list is None else self._list

    def as_list(self) -> list[str]:
        if self._list is None and self._packed is not None and self._pid != os.getpid():
            self._list = _PackedList(self._packed)
        elif self._list is None:
            self._list = list(self.to_read())
            self._packed_items = self._list.copy()
            _by_list[id(self._list)] = self
        return self._list

    def _pack(self) -> None:
        paths = self._list
        if paths is None or type(paths) is _PackedList:
            return
        # Python compares the addresses first, so this is fast and writes to no string.
        if paths == self._packed_items:
            return
        self._packed_items = paths.copy()
        self._packed = PackedPaths(paths) if all(type(it) is str for it in paths) else None

    def _leave_list(self) -> None:
        if self._packed is not None:
            self._inherited, self._list = self._list, None

    def __reduce__(self) -> tuple[Any, ...]:
        self._pack()
        state = {"_list": self._list} if self._packed is None else None
        return SharedPaths, (self._packed, self._pid), state


class _UnpackedList(list[str]):
    def __reduce_ex__(self, protocol: object) -> tuple[Any, ...]:
        return list, (), None, iter(self)


class _PackedList(_UnpackedList):
    """A worker's list, which gets its strings only when it is used for more than reading."""

    def __init__(self, packed: PackedPaths) -> None:
        # C code that reads past the methods fails on this item. It would accept an empty list.
        super().__init__([NotImplemented])
        self._packed = packed

    def __len__(self) -> int:
        return len(self._packed)

    def __getitem__(self, index: Any) -> Any:
        return self._packed[index]

    def __iter__(self) -> Iterator[str]:
        return iter(self._packed)

    def __reversed__(self) -> Iterator[str]:
        return reversed(self._packed)

    def __contains__(self, path: object) -> bool:
        return path in self._packed

    def __radd__(self, other: object) -> Any:
        _unpack([self])
        return NotImplemented


def _unpack(values: Iterable[Any]) -> None:
    for value in values:
        if type(value) is _PackedList:
            list.__init__(value, value._packed)
            value.__class__ = _UnpackedList  # type: ignore[assignment]


def _unpacking(method: Callable[..., object]) -> Callable[..., object]:
    def call(*values: object, **options: object) -> object:
        _unpack(values)
        return method(*values, **options)

    return call


for _name, _method in vars(list).items():
    _is_of_lists = _name not in {"__new__", "__getattribute__", "__class_getitem__", "__sizeof__"}
    if callable(_method) and _is_of_lists and _name not in vars(_PackedList):
        setattr(_PackedList, _name, _unpacking(_method))


def _before_fork() -> None:
    for shared in list(_by_list.values()):
        shared._pack()


def _in_child() -> None:
    for shared in list(_by_list.values()):
        shared._leave_list()
    _by_list.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_child=_in_child)
